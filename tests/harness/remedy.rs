//! Follows the steps of a problem in `status` to the letter.

use super::{Ended, LONG, Process, Site};
use std::process::Command;

/// Makes `zepto-host` the program of the test.
const SHELL: &str = r#"zepto-host() { "$PROGRAM" "$@"; }; "#;

/// The steps of a problem, as `status` prints them.
#[derive(Debug)]
pub struct Remedy {
    node: usize,
    steps: Vec<String>,
}

impl Site {
    /// Waits until the status of a node has a problem with these words in its first line.
    #[track_caller]
    pub fn remedy(&mut self, node: usize, words: &str) -> Remedy {
        self.until(&format!("the problem {words:?}"), |site| {
            let status = site.run(node, &["status"]).stdout;
            let mut lines = status.lines();
            lines.find(|line| line.starts_with("problem ") && line.contains(words))?;
            let numbered = (1..).zip(lines).map_while(|(number, line)| {
                line.trim_start().strip_prefix(&format!("{number}. ")).map(str::to_owned)
            });
            Some(Remedy { node, steps: numbered.collect() })
        })
    }
}

impl Remedy {
    /// The step with these words, which the caller then does by hand.
    #[track_caller]
    pub fn step(&self, words: &str) -> &str {
        let step = self.steps.iter().find(|step| step.contains(words));
        step.unwrap_or_else(|| panic!("no step has {words:?}: {:#?}", self.steps))
    }

    /// Gives the command with these words to a shell. It must succeed.
    #[track_caller]
    pub fn run(&self, site: &Site, words: &str) -> Ended {
        self.run_with(site, words, "", "")
    }

    /// The same for a command that may fail.
    #[track_caller]
    pub fn try_run(&self, site: &Site, words: &str) -> Ended {
        self.shell(site, self.command(words))
    }

    /// The same, with a value in place of a word such as `FILE`.
    #[track_caller]
    pub fn run_with(&self, site: &Site, words: &str, placeholder: &str, value: &str) -> Ended {
        let line = self.command(words);
        assert!(line.contains(placeholder), "{line}");
        self.shell(site, &line.replace(placeholder, value)).code(0)
    }

    #[track_caller]
    fn command(&self, words: &str) -> &str {
        let mut quoted = self.steps.iter().flat_map(|step| step.split('`').skip(1).step_by(2));
        let line = quoted.find(|command| command.contains(words));
        line.unwrap_or_else(|| panic!("no command has {words:?}: {:#?}", self.steps))
    }

    #[track_caller]
    fn shell(&self, site: &Site, line: &str) -> Ended {
        let mut command = Command::new("bash");
        command.arg("-c").arg(SHELL.to_owned() + line);
        command.env("PROGRAM", &site.program).env("ZEPTO_AT", &site.nodes[self.node].address);
        command.current_dir(site.path());
        Process::spawn(command).wait(LONG)
    }
}
