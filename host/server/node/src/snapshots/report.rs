//! The snapshots of the cluster, for operators.

use super::Snapshots;
use super::part::blocking;
use core::time::Duration;
use std::collections::BTreeMap;
use std::path::Path;
use tokio::time::{Instant, sleep};
use zepto_cluster::controllers::part::PartStage as WorkStage;
use zepto_cluster::topology::auto_restores::{Part, PartStage};
use zepto_cluster::topology::restores::{RestoreEnd, RestorePart};
use zepto_cluster::topology::snapshots::{Snapshot, Stage};
use zepto_control::ControlLog;
use zepto_core::partitions::Partitions;
use zepto_core::text::counted;
use zepto_protocol::message::{
    RestoreReport, SnapshotAnswer, SnapshotParts, SnapshotReport, SnapshotRequest, StoredSnapshot,
};
use zepto_snapshot::directory;
use zepto_snapshot::manifest::Manifest;

/// Time for a node to make a sealed snapshot visible.
const PUBLISHED_WITHIN: Duration = Duration::from_secs(1);
/// Time for a node to look into its folder.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);

/// The complete snapshots in a folder.
async fn listed(base: &Path) -> Vec<SnapshotParts> {
    let from = base.to_owned();
    let list =
        move || Ok(directory::list(&from)?.into_iter().map(|it| parts_of(&from, it)).collect());
    blocking(list).await.unwrap_or_else(|error| {
        let error = error.to_string();
        tracing::warn!(error, folder = %base.display(), "a folder of snapshots cannot be read");
        Vec::new()
    })
}

fn parts_of(base: &Path, manifest: Manifest) -> SnapshotParts {
    let directory = base.join(&manifest.name);
    let lacking = manifest.lacking(&directory);
    let snapshot = StoredSnapshot {
        cut_ms: manifest.cut_ms,
        ticks: manifest.ticks,
        bytes: manifest.bytes(),
        is_stop: manifest.stop.is_some(),
        path: directory.display().to_string(),
        name: manifest.name,
    };
    SnapshotParts { snapshot, lacking }
}

impl Snapshots {
    /// The complete snapshots in this node's folders.
    pub(super) async fn stored(&self) -> Vec<SnapshotParts> {
        // Wait until a sealed part is visible: the asking node may already know it as complete.
        let until = Instant::now() + PUBLISHED_WITHIN;
        while let Some(work) = self.parts.any()
            && matches!(work.report().stage, WorkStage::Sealed(_))
            && Instant::now() < until
        {
            sleep(PUBLISHED_WITHIN / 100).await;
        }
        let mut stored = Vec::new();
        for base in self.accepted_bases() {
            stored.extend(listed(&base).await);
        }
        stored
    }

    /// All snapshots that the log remembers, and those in the folders of the nodes.
    pub(super) async fn list_snapshots(&self) -> Vec<SnapshotReport> {
        let view = self.log.state().view();
        let known = self.known();
        let mut reports: BTreeMap<String, SnapshotReport> =
            known.iter().map(|snapshot| (snapshot.name.clone(), describe(snapshot))).collect();
        // Skip suspects instead of waiting: operators need the list most when a node is silent.
        let heard = || view.placement().members.iter().filter(|it| !self.opinions.suspects(it));
        let mut lacked_by_all = BTreeMap::<String, Partitions>::new();
        let answers = self.ask_all(heard(), &SnapshotRequest::Parts, ANSWER_WITHIN);
        for (node, answer) in answers.await {
            let Ok(SnapshotAnswer::Parts(parts)) = answer else { continue };
            for SnapshotParts { snapshot, lacking } in parts {
                let StoredSnapshot { name, cut_ms, ticks, bytes, path, is_stop } = snapshot;
                let common = lacked_by_all.entry(name.clone()).or_insert_with(|| lacking.clone());
                *common = common.iter().filter(|partition| lacking.contains(*partition)).collect();
                let report = reports.entry(name.clone()).or_insert_with(|| SnapshotReport {
                    name,
                    state: if is_stop { "STOP" } else { "COMPLETE" }.into(),
                    ticks,
                    bytes,
                    ..SnapshotReport::default()
                });
                report.cut_ms.get_or_insert(cut_ms);
                report.stored.push((node.name.clone(), path));
            }
        }
        for report in reports.values_mut().filter(|report| report.is_complete()) {
            if let Some(lacked) = lacked_by_all.get(&report.name).filter(|it| !it.is_empty()) {
                report.error = format!(
                    "no node that answers has all files of {}; start any missing nodes, or make a \
                     new snapshot",
                    counted(lacked.len() as u64, "partition")
                );
            }
        }
        if let Some(running) = known.running()
            && let Some(report) = reports.get_mut(&running.name)
        {
            let part = SnapshotRequest::Part { id: running.id.0 };
            let answers = self.ask_all(heard(), &part, ANSWER_WITHIN);
            for (_, answer) in answers.await {
                let Ok(SnapshotAnswer::Part(Some(part))) = answer else { continue };
                report.ticks += part.ticks;
                report.bytes += part.bytes;
                *report.of.get_or_insert(0) += part.of;
            }
        }
        let mut reports: Vec<SnapshotReport> = reports.into_values().collect();
        reports.sort_by_key(|report| report.begun_ms.or(report.cut_ms));
        reports
    }

    /// The automatic restores, finished and running.
    pub(crate) fn list_restores(&self) -> Vec<RestoreReport> {
        let view = self.log.state().view();
        let known = self.known();
        let auto_restores = &view.placement().auto_restores;
        let describe = |begun_ms: u64, part: &RestorePart| {
            let member = view.placement().member(part.node);
            let (state, ticks, error) = match &part.end {
                None => ("RUNNING", 0, String::new()),
                Some(RestoreEnd::Complete(ticks)) => ("COMPLETE", *ticks, String::new()),
                Some(RestoreEnd::Failed(why)) => ("FAILED", 0, why.clone()),
            };
            RestoreReport {
                node: member.map(|member| member.name.clone()).unwrap_or_default(),
                snapshot: part.snapshot.clone(),
                cut_ms: part.cut_ms,
                is_whole: part.is_stop,
                begun_ms,
                partitions: part.partitions.len() as u32,
                state: state.to_owned(),
                ticks,
                error,
            }
        };
        let ended = known
            .restores
            .iter()
            .flat_map(|restore| restore.parts.iter().map(|part| describe(restore.at_ms, part)));
        let begun_ms =
            if auto_restores.begun_ms == 0 { self.env.wall_ms() } else { auto_restores.begun_ms };
        let waits =
            |why: &str| if why.is_empty() { String::new() } else { format!("waits for {why}") };
        let running = |part: &Part| {
            let report = describe(begun_ms, &part.record());
            match &part.stage {
                PartStage::Open(why) => RestoreReport { error: waits(why), ..report },
                _ => report,
            }
        };
        let mut reports: Vec<RestoreReport> =
            ended.chain(auto_restores.parts.iter().map(running)).collect();
        let is_unassigned =
            |partition: &_| auto_restores.parts_of(*partition).all(Part::has_failed);
        let partitions = auto_restores.closed().filter(is_unassigned).count() as u32;
        // An automatic restore is complete only when it has ended.
        let is_ending =
            !auto_restores.parts.is_empty() && !auto_restores.parts.iter().any(Part::is_open);
        if is_ending
            || !auto_restores.waits_for.is_empty()
            || (partitions > 0 && self.may_auto_restore())
        {
            let state = "RUNNING".to_owned();
            let error = waits(&auto_restores.waits_for);
            let rest = RestoreReport { state, error, partitions, begun_ms, ..Default::default() };
            reports.push(RestoreReport { is_whole: true, ..rest });
        }
        reports
    }
}

fn describe(snapshot: &Snapshot) -> SnapshotReport {
    let mut report = SnapshotReport {
        id: Some(snapshot.id.0),
        name: snapshot.name.clone(),
        asked_by: snapshot.asked_by.clone(),
        begun_ms: Some(snapshot.begun_ms),
        ..SnapshotReport::default()
    };
    let state = match &snapshot.stage {
        Stage::Preparing => "PREPARING",
        Stage::Writing(cut) => {
            report.cut_ms = Some(cut.at_ms);
            "WRITING"
        }
        Stage::Complete { at_ms, cut_ms, ticks, bytes } => {
            report.cut_ms = Some(*cut_ms);
            report.ended_ms = Some(*at_ms);
            report.ticks = *ticks;
            report.bytes = *bytes;
            "COMPLETE"
        }
        Stage::Aborted { at_ms, why } => {
            report.ended_ms = Some(*at_ms);
            report.error = why.clone();
            "ABORTED"
        }
    };
    report.state = state.to_owned();
    report
}
