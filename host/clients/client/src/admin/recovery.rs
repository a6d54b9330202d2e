//! The record of losses, and the disks of the members.

use super::{Operation, Problem, ProblemKind};
use crate::connection::ask::answer;
use crate::message::{KnownDeletions, RecoveryReport, Request, Response};
use crate::{Client, ClientError};
use zepto_cluster::recovery::disks::{DiskReport, DiskState};
use zepto_core::hash::partition_of;
use zepto_core::partitions::Partitions;
use zepto_core::text;

const FORKED: &str = "decisions that the cluster lacks, as after a backup was put back or the \
                      cluster went on without its majority";
const REPEAT_DELETIONS: &str =
    "repeat the deletions since then, and feeds only with --overlap skip";

impl Client {
    /// The losses on record, the disks that need an operator, and what
    /// [`Operation::Recover`] would do.
    pub async fn recovery(&self) -> Result<RecoveryReport, ClientError> {
        answer!(self.ask(Request::Recovery).await?, Response::Recovery(report) => *report)
    }

    /// Clears the losses of a report. Later ones stay on record.
    pub async fn clear_losses(&self, seen: &RecoveryReport) -> Result<u64, ClientError> {
        self.operate(Operation::ClearLosses { index: seen.index }, self.timeout).await
    }

    /// The deletions that the control log remembers.
    pub async fn deletions(&self) -> Result<KnownDeletions, ClientError> {
        answer!(self.ask(Request::Deletions).await?, Response::Deletions(known) => known)
    }

    /// The sorted names of the symbols whose ticks in a table are in some of 2^`bits` partitions,
    /// among the `first` ones that the cluster has had. It needs no majority.
    pub async fn symbols_in(
        &self,
        table: u16,
        (partitions, bits): (&Partitions, u8),
        first: u32,
    ) -> Result<Vec<String>, ClientError> {
        let is_in = |id| id < first && partitions.contains(partition_of(table, id, bits));
        let mut all = Vec::new();
        self.each_symbol("", 0, None, |id, name| all.extend(is_in(id).then_some(name))).await?;
        all.sort_unstable();
        Ok(all)
    }
}

impl Problem {
    /// Why the disk of a member takes no ticks, if so.
    pub(super) fn of_reported((node, disk): &(String, DiskReport)) -> Option<Self> {
        let DiskReport { dir, state, .. } = disk;
        let meanwhile =
            "the others take its ticks, if they have room and are enough for all copies";
        match state {
            DiskState::Sound => None,
            DiskState::Forked => Some(Self::of_fork(node, dir)),
            DiskState::Full => Some(
                ProblemKind::FullDisk
                    .problem(format!("the disk of node {node} is full, or at `max_bytes`"))
                    .step(format!("free space in {dir}; meanwhile {meanwhile}")),
            ),
            DiskState::Failed => Some(
                ProblemKind::FailedJournal
                    .problem(format!("the disk of node {node} has failed"))
                    .step(format!("check the free space of {dir}, or repair its disk"))
                    .step(format!("start {node} again; until then {meanwhile}")),
            ),
        }
    }

    /// A node that cannot join on its data directory `dir`, because that has another history.
    #[doc(hidden)]
    pub fn of_fork(node: &str, dir: &str) -> Self {
        let old = text::shell_word(&format!("{dir}.old"));
        ProblemKind::LostTicks.problem(format!("node {node} has {FORKED}")).steps([
            format!(
                "on its machine, move its files away with `mv -T {} {old}`; if its journal is \
                 elsewhere, configure another, empty folder for it",
                text::shell_word(dir)
            ),
            format!("bring its ticks back with `zepto-host journal restore --all {old}`"),
            REPEAT_DELETIONS.into(),
            // The last step, because it ends the problem.
            format!("start {node} with the --seed of another node"),
        ])
    }

    /// A node that has put its control log aside in `file`, because that has another history.
    pub(super) fn of_forked_log(node: &str, file: &str) -> Self {
        ProblemKind::LostTicks.problem(format!("node {node} had {FORKED}")).steps([
            "restore the ticks that it has set aside, if another problem names any".to_owned(),
            REPEAT_DELETIONS.into(),
            format!("on its machine, end this warning with `rm {}`", text::shell_word(file)),
        ])
    }

    /// The ticks that a member has set aside, if any.
    pub fn of_aside((node, disk): &(String, DiskReport)) -> Option<Self> {
        (disk.aside_ticks > 0).then(|| {
            let ticks = text::counted(disk.aside_ticks, "tick");
            let summary = format!("node {node} has set aside {ticks} that the cluster may lack");
            ProblemKind::LostTicks.problem(summary).steps([
                format!(
                    "on its machine, bring them back with `zepto-host journal restore {}`",
                    text::shell_word(&disk.dir)
                ),
                "if that leaves ticks in the files, it says which flag sends them, too".into(),
            ])
        })
    }
}
