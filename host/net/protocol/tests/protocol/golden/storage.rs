//! Examples of the messages about snapshots, journals, history and disks.

use super::{INCARNATION, NODE, PARTITION};
use zepto_cluster::controllers::part::{PartReport, PartStage};
use zepto_cluster::recovery::Forecast;
use zepto_cluster::recovery::disks::{DiskReport, DiskState};
use zepto_cluster::recovery::files::{Folder, Saved, Unsaved, Writer};
use zepto_cluster::recovery::losses::{Extent, InheritedLoss, Loss};
use zepto_cluster::recovery::restore::Offer;
use zepto_cluster::topology::deletions::Selector;
use zepto_core::partitions::Partitions;
use zepto_core::{Epoch, Incarnation, NodeId};
use zepto_protocol::message::{
    CutRequest, DeleteRequest, Deleted, Emptied, HistoryAnswer, HistoryRequest, HistoryStatus,
    JournalCounters, JournalState, JournalStatus, Keep, KnownDeletions, LanePurpose, LaneRequest,
    OldTicks, Operation, PartitionCut, RecoveryReport, Request, Response, RestoreReport,
    SnapshotAnswer, SnapshotList, SnapshotParts, SnapshotReport, SnapshotRequest, StoredSnapshot,
};
use zepto_store::query::TimeRange;

/// Those about snapshots.
pub fn of_snapshots() -> (Vec<Request>, Vec<Response>) {
    let id = 300;
    let name = "20261220T081500Z-l".to_owned();
    let partitions = Partitions::all(300);
    let requests = vec![
        SnapshotRequest::List,
        SnapshotRequest::Part { id },
        SnapshotRequest::Prepare { id },
        SnapshotRequest::Ends { id },
        SnapshotRequest::Write { id, cut: 301, partitions: partitions.clone() },
        SnapshotRequest::Files { id },
        SnapshotRequest::Seal { id, round: 1 << 60, manifest: vec![9; 3] },
        SnapshotRequest::MayRestore {
            name: name.clone(),
            path: "/d".into(),
            ticks: 300,
            bytes: 1 << 20,
        },
        SnapshotRequest::Delete { name: name.clone() },
    ];
    let requests = requests.into_iter().map(Request::Snapshot);
    let create = Operation::CreateSnapshot {
        label: "l".into(),
        directory: "/d".into(),
        asked_by: "o".into(),
        within_ms: 300,
    };
    let operations = [create, Operation::CancelSnapshot { asked_by: "o".into() }];
    let part = PartReport {
        folder: "f".into(),
        partitions: partitions.clone(),
        stage: PartStage::Sealed(1 << 60),
        files: 1 << 60,
        ticks: 3,
        of: 300,
        bytes: 1 << 20,
    };
    let stored = StoredSnapshot {
        name: name.clone(),
        cut_ms: 300,
        ticks: 3,
        bytes: 4,
        path: "/d/n".into(),
        is_stop: true,
    };
    let snapshot = SnapshotReport {
        id: Some(300),
        name: name.clone(),
        state: "WRITING".into(),
        error: "e".into(),
        asked_by: "o".into(),
        begun_ms: Some(1),
        cut_ms: Some(2),
        ended_ms: None,
        ticks: 3,
        of: Some(4),
        bytes: 5,
        stored: vec![("a".into(), "/d/n".into())],
    };
    let restore = RestoreReport {
        node: "a".into(),
        snapshot: name,
        cut_ms: 1,
        is_whole: true,
        begun_ms: 2,
        partitions: 300,
        state: "COMPLETE".into(),
        ticks: 3,
        error: "e".into(),
    };
    let list = SnapshotList { snapshots: vec![snapshot], restores: vec![restore] };
    let answers = vec![
        SnapshotAnswer::List(list),
        SnapshotAnswer::Part(Some(part)),
        SnapshotAnswer::Ends { ends: vec![(PARTITION, 300)], is_long: true },
        SnapshotAnswer::Files { part: vec![9; 3], ticks: vec![(PARTITION, 300)] },
        SnapshotAnswer::Parts(vec![SnapshotParts { snapshot: stored, lacking: partitions }]),
        SnapshotAnswer::MayRestore,
        SnapshotAnswer::Deleted(true),
    ];
    let requests = requests.chain(operations.map(Request::Operate)).collect();
    (requests, answers.into_iter().map(Response::Snapshot).collect())
}

pub fn of_returns() -> (Vec<Request>, Vec<Response>) {
    let requests =
        [SnapshotRequest::Folder, SnapshotRequest::CancelReturn { asked_by: "o".into() }];
    let partitions: Partitions = "3-5".parse().expect("partitions");
    let offer = Offer {
        node: NodeId(7),
        snapshot: "n".into(),
        cluster: 9,
        index: 300,
        cut_ms: 301,
        stop: Some(vec![(PARTITION, 302)]),
        partitions: partitions.clone(),
        of: 8,
    };
    let writer = Writer { node: NodeId(7), incarnation: Incarnation(2), generation: 4 };
    let absence = Some("w".into());
    let saved = vec![Saved { offer, ticks: 5, is_scheduled: true, writer: Some(writer), absence }];
    let unsaved = vec![Unsaved { index: 6, writer, partitions }];
    let folder = Folder { saves: true, error: Some("e".into()), saved, unsaved };
    let answers = [SnapshotAnswer::Folder(folder), SnapshotAnswer::Cancelled { index: 300 }];
    (requests.map(Request::Snapshot).into(), answers.map(Response::Snapshot).into())
}

pub fn of_journals() -> (Vec<Request>, Vec<Response>) {
    let range = TimeRange { from_ns: 3, to_ns: 300 };
    let symbols = vec!["a".into()];
    let delete = DeleteRequest { table: 1, all_symbols: false, symbols, range, is_dry: false };
    let selector = Selector::new(1, Some(vec![2]), 3..=300);
    let node = NODE;
    let incarnation = INCARNATION;
    let purpose = LanePurpose::SyncedProducer;
    let requests = vec![
        Request::Journal,
        Request::Sync,
        Request::SyncNode { index: 300 },
        Request::Delete(delete),
        Request::Cut(CutRequest { index: 300, selector, partitions: Partitions::all(4) }),
        Request::Operate(Operation::JournalOn),
        Request::OpenLane(LaneRequest { node, incarnation, shard: 1, slots: 64, purpose }),
    ];
    let counters = JournalCounters {
        written_bytes: 1,
        unsynced_bytes: 2,
        log_bytes: 3,
        checkpoint_bytes: 4,
        syncs: 5,
        checkpoints: 6,
        checkpoints_failed: 7,
        replayed_ticks: 8,
    };
    let status = JournalStatus {
        state: JournalState::Failed,
        dir: "d".into(),
        problem: Some("p".into()),
        damage: vec!["f".into()],
        shortened: vec![Emptied { at_ms: 300, node: "a".into(), partitions: 2, ticks: None }],
        counters,
    };
    let selected = Deleted { ticks: 300, symbols: 2 };
    let responses = vec![
        Response::Journal(Box::new(status)),
        Response::Synced { has_journal: true },
        Response::Deleted(selected),
        Response::Cut(vec![PartitionCut { partition: PARTITION, end: 301, selected }]),
    ];
    (requests, responses)
}

pub fn of_history() -> (Vec<Request>, Vec<Response>) {
    let keep = HistoryRequest::Keep { table: Some(2), age_ns: Some(3), is_dry: true };
    let asked = [
        HistoryRequest::Status { has_times: true },
        keep,
        HistoryRequest::Tables(4),
        HistoryRequest::Discard { is_dry: true },
    ];
    let status = HistoryStatus {
        is_on: true,
        has_begun: false,
        keep: Keep::default().with(Some(1), Some(2)),
        restarting: vec!["a".into()],
        now_ns: 3,
        has_retention: true,
        memory_ticks: 4,
        memory_bytes: 5,
        disk_ticks: 6,
        disk_bytes: 7,
        free_bytes: 8,
        damaged_ticks: 9,
        verified_s: Some(10),
        oldest_ns: Some(11),
        bytes_per_day: Some(12),
        days_until_full: Some(13),
    };
    let old = HistoryAnswer::Keep(vec![OldTicks { table: 1, before_ns: 2, ticks: 3 }]);
    let answers = [
        HistoryAnswer::Status(status.into()),
        old,
        HistoryAnswer::Tables(vec![1]),
        HistoryAnswer::Discard(2, Vec::new()),
    ];
    (
        asked
            .map(Request::History)
            .into_iter()
            .chain([Request::Operate(Operation::HistoryOn { after_retention: true })])
            .collect(),
        answers.map(Response::History).into(),
    )
}

pub fn of_disks() -> (Vec<Request>, Vec<Response>) {
    let nodes = "a".into();
    let partitions = Partitions::all(2);
    let inherited =
        InheritedLoss { snapshot: "s".into(), partitions: Partitions::all(2), times: 4..5 };
    let extent = Extent { symbols: Some(6), snapshot: Some("s".into()), ..Extent::default() };
    let losses = vec![Loss {
        index: 3,
        is_shortened: true,
        nodes,
        partitions,
        at_ms: 4,
        ticks: Some(5),
        extent,
    }];
    let disks =
        vec![("b".into(), DiskReport { dir: "d".into(), state: DiskState::Full, aside_ticks: 6 })];
    let forecast =
        Forecast { shortened: Partitions::all(3), ticks: 7, emptied: Partitions::all(4) };
    let report =
        Box::new(RecoveryReport { index: 9, bits: 2, losses, disks, forecast, restored: 8 });
    let list = vec![(3, Selector::new(1, None, 4..=5))];
    (
        vec![
            Request::Recovery,
            Request::Deletions,
            Request::Operate(Operation::NoteRestore),
            Request::Operate(Operation::ClearLosses { index: 9 }),
            Request::Operate(Operation::NoteFork { node: "c".into(), dir: "d".into() }),
            Request::HashAt(9),
            Request::Operate(Operation::NoteLoss(inherited)),
        ],
        vec![
            Response::Recovery(report),
            Response::Deletions(KnownDeletions { list, forgotten: 2 }),
            Response::Hash(Some(3)),
        ],
    )
}

pub fn of_verification() -> (Vec<Request>, Vec<Response>) {
    use zepto_protocol::message::{MissingTicks, Verification};
    let symbols = vec![(5, "c".into())];
    let missing = MissingTicks {
        ticks: 4,
        symbols,
        has_more_symbols: false,
        first_ns: 6,
        last_ns: 7,
        is_lost: true,
    };
    let found = Verification {
        is_running: true,
        done_bytes: 1,
        bytes: 2,
        repaired: vec!["a".into()],
        errors: vec!["b".into()],
        missing_ticks: 3,
        missing: vec![missing],
    };
    (vec![Request::Verify { begins: true }], vec![Response::Verification(Box::new(found))])
}

pub fn of_fetches() -> (Vec<Request>, Vec<Response>) {
    use zepto_core::fetch::{Fetch, NoPage, Page, Purpose, Retained};
    let purposes = [
        Purpose::Repair { base_epoch: Epoch(3), to: 9, series: ((0, 4), (1, 5)) },
        Purpose::Fill {
            attempt: (Incarnation(3), 4),
            node: NODE,
            stored: Some(5),
            has_failed: true,
        },
    ];
    let expired = vec![zepto_core::slot::Expired { table: 1, symbol: 5, below: 6 }];
    let retained = Some(Retained { unbroken: vec![(0, 4)], expired });
    let page = Page { to: 9, chunks: vec![255], deleted: 7, settled: 8, has_holes: true, retained };
    (
        purposes
            .map(|purpose| Request::Fetch(Fetch { partition: PARTITION, from: 2, purpose }))
            .into(),
        [Ok(page), Err(NoPage::Later), Err(NoPage::End)]
            .map(|page| Response::Fetched { page, holes: Vec::new() })
            .into(),
    )
}

pub fn of_space() -> (Vec<Request>, Vec<Response>) {
    use zepto_protocol::message::{HistoryAnswer, HistoryRequest, Shortfall, SpaceStatus};
    let shortfall = Some(Shortfall { node: "c".into(), bytes: 300 });
    let space = SpaceStatus { dead_bytes: 5, is_tight: true, waiting: vec!["b".into()], shortfall };
    let page = zepto_core::fetch::Page { to: 9, settled: 9, ..Default::default() };
    let hole = zepto_store::cold::Bounds {
        ticks: 2,
        digest: 3,
        series: ((0, 4), (1, 5)),
        sequences: (6, 7),
        times: (8, 300),
    };
    (
        vec![Request::History(HistoryRequest::Space)],
        vec![
            Response::History(HistoryAnswer::Space(space)),
            Response::Fetched { page: Ok(page), holes: vec![hole] },
        ],
    )
}
