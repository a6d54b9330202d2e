//! Deploys of a plugin that run into the operations. Whatever these do to the nodes, all have the
//! same version afterwards, and one that a deploy has reported as done stays.

use super::operator::Operator;
use crate::plugins::versions::{Version, running};
use zepto_sim::rng::Rng;
use zepto_tests::harness::{LONG, Process};

/// The deploys of a seed.
pub struct Deploys {
    /// Its own numbers, so that the operations are the same without deploys.
    rng: Rng,
    configured: String,
    /// The path of a version that needs a grant.
    needy: String,
    /// The hashes that the nodes may agree on.
    possible: Vec<String>,
    /// The command that runs, and the hash that it brings unless the nodes have to refuse it.
    begun: Option<(Process, Option<String>)>,
}

impl Deploys {
    /// Gives the plugin to the nodes, which do not run yet.
    pub fn new(o: &mut Operator, seed: u64) -> Self {
        let Version { path, sha256 } = Version::new(&o.site, "configured");
        for node in &mut o.site.nodes {
            node.config += &format!("[[plugins]]\nfile = {path:?}\ndeploy = true\n");
        }
        let needy = Version::with(&o.site, "CAPS", r"\01").path;
        let rng = Rng::new(!seed);
        let possible = vec![sha256.clone()];
        Self { rng, configured: sha256, needy, possible, begun: None }
    }

    /// Perhaps begins a deploy, and does not wait for it.
    pub fn begin(&mut self, o: &mut Operator) {
        let (what, sha256) = match self.rng.below(6) {
            0 => ("--undo=own".to_owned(), Some(self.configured.clone())),
            1 => (self.needy.clone(), None),
            2 | 3 => {
                let Version { path, sha256 } = Version::new(&o.site, &self.rng.bits().to_string());
                (path, Some(sha256))
            }
            _ => return,
        };
        o.note(format!("plugin deploy {what}"));
        let at = &o.site.nodes[self.rng.below(o.site.nodes.len() as u64) as usize].address;
        self.begun = Some((o.site.spawn(&["plugin", "deploy", &what, "--at", at]), sha256));
    }

    /// Waits for the deploy, and until the nodes agree.
    #[track_caller]
    pub fn check(&mut self, o: &mut Operator) {
        if let Some((process, sha256)) = self.begun.take() {
            let ended = process.wait(LONG);
            o.note(format!("the deploy has ended: {}", ended.stderr.lines().last().unwrap_or("")));
            if ended.status.success() {
                assert!(sha256.is_some(), "a version without its grant is deployed");
                self.possible.clear();
            }
            self.possible.extend(sha256);
        }
        o.site.until(&format!("all nodes run the same one of {:?}", self.possible), |site| {
            // A node cannot tell kills by the operator from those by a module on probation.
            if site.nodes.iter().any(|node| node.log().contains("times while it loaded this")) {
                return Some(());
            }
            let all = running(site);
            let is_common = |sha256: &String| all.iter().all(|one| one == sha256);
            self.possible.iter().any(is_common).then_some(())
        });
    }
}
