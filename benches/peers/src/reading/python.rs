//! The process that runs `peers.py`: the peers that are libraries, and the client of PostgreSQL.

use crate::failure::{Context as _, Result, fail};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

/// Answers one line of JSON with another. It ends with its input, or when dropped.
pub struct Python {
    child: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl Python {
    /// Starts the process, which keeps its files in `dir`.
    pub fn start(program: &Path, dir: &Path) -> Result<Self> {
        let mut command = Command::new(program);
        command.args(["-c", include_str!("peers.py")]).arg(dir);
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = child.doing(&program.display().to_string())?;
        match (child.stdin.take(), child.stdout.take()) {
            (Some(input), Some(output)) => {
                Ok(Self { child, input, output: BufReader::new(output) })
            }
            _ => fail("Python has no pipes"),
        }
    }

    /// Calls a method of `Peers` with a list of arguments.
    pub fn call<T: DeserializeOwned>(&mut self, method: &str, arguments: Value) -> Result<T> {
        writeln!(self.input, "{}", json!([method, arguments])).doing("Python")?;
        let mut line = String::new();
        if self.output.read_line(&mut line).doing("Python")? == 0 {
            return fail("Python has ended; `reading --help` lists the packages that it needs");
        }
        serde_json::from_str(&line).doing("the answer of Python")
    }
}

impl Drop for Python {
    fn drop(&mut self) {
        // It may have ended by itself.
        self.child.kill().ok();
        self.child.wait().ok();
    }
}
