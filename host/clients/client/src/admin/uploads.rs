//! The snapshots that wait for their upload, on all members.

use super::{Problem, ProblemKind};
use crate::message::{Notices, PluginStatus, Status};
use core::fmt;

/// What the snapshot hooks of a cluster have left to do.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct Uploads {
    /// The hooks for which snapshots wait.
    pub waiting: Vec<Backlog>,
    /// The members that are dead or have not answered. It is empty if no other member has a hook.
    pub unknown: Vec<String>,
}

/// The snapshots that wait for one hook of one member.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct Backlog {
    /// The name of the member.
    pub node: String,
    /// The name of the hook.
    pub plugin: String,
    /// The number of snapshots that wait.
    pub snapshots: u64,
    /// The hook's error, if an upload has failed.
    pub error: Option<String>,
}

impl fmt::Display for Backlog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = PluginStatus::backlog_text(self.snapshots, self.error.as_deref());
        write!(f, "plugin {} of node {} has {text}", self.plugin, self.node)
    }
}

impl Uploads {
    /// The pending uploads of the member that sent `status`.
    pub(super) fn of_one(status: &Status) -> Self {
        Self::of([(&status.name, Some(status.plugins.clone()))])
    }

    /// The pending uploads of all members listed in `status`.
    pub(super) fn of_all(status: &Status, told: &[&Notices]) -> Self {
        let plugins = |name| told.iter().find(|it| it.node == name).map(|it| it.plugins.clone());
        Self::of(status.members.iter().map(|member| (&member.name, plugins(&*member.name))))
    }

    fn of<'a>(told: impl IntoIterator<Item = (&'a String, Option<Vec<PluginStatus>>)>) -> Self {
        let mut uploads = Self::default();
        let mut has_hook = false;
        for (node, plugins) in told {
            uploads.unknown.extend(plugins.is_none().then(|| node.clone()));
            for hook in plugins.iter().flatten().filter(|plugin| plugin.is_hook()) {
                has_hook = true;
                uploads.waiting.extend(hook.backlog().map(|(snapshots, why)| Backlog {
                    node: node.clone(),
                    plugin: hook.name.clone(),
                    snapshots,
                    error: why.map(str::to_owned),
                }));
            }
        }
        if has_hook { uploads } else { Self::default() }
    }

    /// The first failure, with the other members that have one.
    pub(super) fn problem(&self) -> Option<Problem> {
        let mut failing = self.waiting.iter().filter(|one| one.error.is_some());
        let first = failing.next()?;
        let mut others: Vec<&str> =
            failing.map(|one| one.node.as_str()).filter(|node| *node != first.node).collect();
        others.dedup();
        let elsewhere = match others.is_empty() {
            true => String::new(),
            false => format!("; uploads also fail on {}", others.join(", ")),
        };
        let step = "mend that cause, and wait: the hook tries again by itself";
        Some(ProblemKind::FailedUpload.problem(format!("{first}{elsewhere}")).step(step))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_that_wait_fail_or_do_not_answer_are_named() {
        let hook = |text: &str| {
            let name = "s3".into();
            let kinds = vec!["snapshot_hooks".into()];
            Some(vec![PluginStatus { name, kinds, last_error: text.into(), ..Default::default() }])
        };
        let fails = hook("1 snapshot not uploaded yet: PUT x: 403\nmore");
        let waits = hook("1,200 snapshots not uploaded yet");
        let names = ["a", "b", "c", "d", "e"].map(String::from);
        let all = Uploads::of(names.iter().zip([waits, fails.clone(), None, hook("7 x"), fails]));
        assert!(all.waiting.iter().map(|one| one.snapshots).eq([1200, 1, 1]), "{all:?}");
        assert_eq!(all.unknown, ["c"]);
        let first = "plugin s3 of node b has 1 snapshot not uploaded yet: PUT x: 403";
        assert_eq!(all.problem().unwrap().summary, format!("{first}; uploads also fail on e"));
        assert_eq!(Uploads::of(names.iter().zip([Some(vec![]), None])), Uploads::default());
    }
}
