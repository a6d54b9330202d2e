//! The record of losses, and the disks of the members.

use super::{Operation, Problem, ProblemKind};
use crate::connection::ask::answer;
use crate::message::{KnownDeletions, RecoveryReport, Request, Response};
use crate::{Client, ClientError};
use zepto_cluster::recovery::disks::{DiskReport, DiskState};
use zepto_core::hash::partition_of;
use zepto_core::partitions::Partitions;
use zepto_core::symbols::for_cluster;
use zepto_core::text;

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

    /// The sorted names of the symbols whose ticks in a table are in some of 2^`bits` partitions.
    pub async fn symbols_in(
        &self,
        table: u16,
        (partitions, bits): (&Partitions, u8),
    ) -> Result<Vec<String>, ClientError> {
        let is_in = |id| partitions.contains(partition_of(table, id, bits));
        let all = self.list_symbols("").await?.into_iter();
        Ok(all.filter(|(id, _)| is_in(for_cluster(*id))).map(|it| it.1).collect())
    }
}

impl Problem {
    /// Why the disk of a member takes no ticks, if so.
    pub(super) fn of_reported((node, disk): &(String, DiskReport)) -> Option<Self> {
        let (kind, what) = match disk.state {
            DiskState::Sound => return None,
            DiskState::Forked => return Some(Self::of_fork(node, &disk.dir)),
            DiskState::Full => (ProblemKind::FullDisk, "is full, or at `max_bytes`; free space in"),
            DiskState::Failed => {
                (ProblemKind::FailedJournal, "has failed; check its free space, or repair that of")
            }
        };
        let text = format!(
            "the disk of node {node} {what} {}; meanwhile the other nodes take its ticks, if they \
             have room and are enough for all copies",
            disk.dir
        );
        Some(Self { kind, text })
    }

    fn of_fork(node: &str, dir: &str) -> Self {
        let text = format!(
            "node {node} has decisions and perhaps ticks that the cluster lacks, as when another \
             node was put back from a backup; move only {dir}/control.redb away, start the node \
             with --seed, and run `zepto-host journal restore {}` on its machine; deletions since \
             that backup are undone, so repeat them, but not the feeds",
            text::shell_word(dir)
        );
        Self { kind: ProblemKind::LostTicks, text }
    }

    /// The ticks that a member has set aside, if any.
    pub fn of_aside((node, disk): &(String, DiskReport)) -> Option<Self> {
        let text = format!(
            "node {node} has set aside {} that the cluster may lack; to bring them back, run \
             `zepto-host journal restore {}` on its machine",
            text::counted(disk.aside_ticks, "tick"),
            text::shell_word(&disk.dir)
        );
        (disk.aside_ticks > 0).then_some(Self { kind: ProblemKind::LostTicks, text })
    }
}
