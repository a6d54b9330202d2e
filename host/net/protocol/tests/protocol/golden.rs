//! The bytes of messages. Programs of several releases communicate, so these bytes never change.
//! `golden.txt` has one line for each message. `eb433a1` made the first ones; new messages follow
//! at the end.

use std::fmt::Write;
use zepto_cluster::controllers::part::{PartReport, PartStage};
use zepto_cluster::recovery::Forecast;
use zepto_cluster::recovery::disks::{DiskReport, DiskState};
use zepto_cluster::recovery::files::{Folder, Saved, Unsaved, Writer};
use zepto_cluster::recovery::losses::Loss;
use zepto_cluster::recovery::restore::Offer;
use zepto_cluster::topology::deletions::{Deletion, Selector};
use zepto_cluster::topology::deploys::{self, Module, Stage};
use zepto_cluster::topology::jobs::{PlannedMove, Role};
use zepto_cluster::topology::{Balancing, Command, FeedPosition, MemberState, Topology};
use zepto_core::copying::{Contents, ContentsOf, CopyProgress, CopyStage};
use zepto_core::partitions::Partitions;
use zepto_core::version::Version;
use zepto_core::{Epoch, Incarnation, NodeId, PartitionId, ProducerId};
use zepto_protocol::message::{
    Access, Answer, AnswerBody, CutRequest, DeleteRequest, Deleted, DeployAnswer, DeployNode,
    DeployReport, DeployRequest, Emptied, FoundingState, Gaps, HistoryAnswer, HistoryRequest,
    HistoryStatus, JobReport, JobsReport, JoinRequest, JournalCounters, JournalState,
    JournalStatus, Keep, KnownDeletions, LaneOffer, LanePurpose, LaneRequest, ListedPlugin,
    ModulePart, MoveReport, NamedMove, NamedPlan, NodeLoad, OldTicks, Operation, Outlook,
    PartialResult, PartitionCut, PartitionLoad, PluginList, PluginRequest, PluginStatus, Query,
    QueryKind, ReadAnswer, ReadRequest, RecoveryReport, Request, Response, RestoreReport,
    Retention, SecondCluster, SenderReport, SeriesQuery, SnapshotAnswer, SnapshotList,
    SnapshotReport, SnapshotRequest, StoredSnapshot, SubQuery, SubscribeRequest, SymbolLoad,
    Waiting, decode, encode,
};
use zepto_store::query::{KindSet, Position, Summary, TimeRange};
use zepto_store::reading::{
    Block, BlockSeries, ColumnSet, Count, Cursor, End, Page, Part, Question, Step, StepError,
    StoredChunk, Wanted,
};
use zepto_store::subscription::{self, Interest, ShardRequest};

const NODE: NodeId = NodeId(300);
const INCARNATION: Incarnation = Incarnation(1_797_559_474_164);

fn requests() -> Vec<Request> {
    let range = TimeRange { from_ns: 1_700_000_000_000_000_000, to_ns: u64::MAX };
    let lane = |purpose| LaneRequest {
        node: NODE,
        incarnation: INCARNATION,
        shard: 3,
        slots: 65_536,
        purpose,
    };
    let series = |of| QueryKind::Series { table: 1, symbol: "spot:BTCUSDT".into(), range, of };
    let replica = LanePurpose::Replica { owner: NodeId(2), incarnation: INCARNATION };
    vec![
        Request::Ping,
        Request::Status,
        Request::Placement { after: 47, wait_ms: 30_000 },
        Request::Intern { names: vec!["A".into(), "ä".into()] },
        Request::Query(Query { ask: QueryKind::Summary, partial: true }),
        Request::Query(Query {
            ask: series(SeriesQuery::Range { after: None, limit: 10 }),
            partial: false,
        }),
        Request::Query(Query {
            ask: series(SeriesQuery::Since { life: Some(Epoch(9)), from: 7, limit: 10 }),
            partial: false,
        }),
        Request::SubQuery(SubQuery::Summary { ownership: 1 << 40 }),
        Request::SubQuery(SubQuery::Series {
            table: 1,
            symbol: 5,
            epoch: Epoch(9),
            range,
            of: SeriesQuery::Bars { interval_ns: 60, kinds: KindSet::TRADES, limit: 10 },
        }),
        Request::OpenLane(lane(LanePurpose::Producer { memory_only: true })),
        Request::Join(JoinRequest {
            name: "a".into(),
            incarnation: INCARNATION,
            address: "h:9000".into(),
            shards: 4,
            weight: 100,
            zone: "z".into(),
            cluster: Some(1 << 100),
            voter: 77,
        }),
        Request::Leader,
        Request::Consensus(vec![1, 2, 3]),
        Request::SilenceOf { node: NODE, incarnation: INCARNATION },
        Request::Operate(Operation::Drain { node: "a".into() }),
        Request::Operate(Operation::Pin { table: 1, symbol: "A".into(), node: "a".into() }),
        Request::Operate(Operation::Recover { partitions: 300 }),
        Request::Bootstrap { name: "a".into(), claims: true },
        Request::Plugin(PluginRequest::Reload { name: "k8s".into(), path: "k8s.wasm".into() }),
        Request::Plugin(PluginRequest::Confirm),
        Request::OfferLane(LaneOffer { lane: lane(replica), nonce: 1 << 90, address: vec![9; 3] }),
    ]
}

fn responses() -> Vec<Response> {
    let mut topology = Topology::empty();
    let name = "a".into();
    let join = Command::Join {
        name,
        incarnation: INCARNATION,
        address: "h:1".into(),
        shards: 1,
        weight: 100,
        zone: String::new(),
    };
    let activate = Command::Activate { node: NodeId(1), incarnation: INCARNATION };
    let commands = [Command::Bootstrap { cluster: 1, bits: 1, copies: 2 }, join, activate];
    for (index, command) in (1..).zip(&commands) {
        topology.apply(index, index, command);
    }
    let part = PartialResult::Range { ticks: vec![[1, 2, 3, 4, 5, 6, 7, 1 << 60]], next: None };
    vec![
        Response::Pong { node: NODE, incarnation: INCARNATION },
        Response::Placement { placement: Box::new(topology.placement), symbols: 3 },
        Response::Interned { ids: vec![0, 300] },
        Response::Answer(Answer { body: AnswerBody::Series(Some(part)), missing: Vec::new() }),
        Response::PartialResult(PartialResult::Since {
            ticks: Vec::new(),
            life: Epoch(9),
            next: 7,
        }),
        Response::OpenLane { socket: "zepto-1".into(), nonce: 1 << 90 },
        Response::Joined { node: NODE, cluster: 1 << 100, index: 47 },
        Response::Leader { address: Some("h:9000".into()) },
        Response::Consensus(vec![1, 2, 3]),
        Response::SilenceOf { silent_ms: Some(929) },
        Response::Operated { index: 47 },
        Response::FoundingState(FoundingState::Promised { to: "b".into() }),
        Response::Plugin("done".into()),
        Response::OfferLane { address: vec![9; 3] },
    ]
}

const POSITION: FeedPosition = FeedPosition {
    feed: ProducerId(1 << 60),
    table: 1,
    first_row: 5,
    bytes: 300,
    checksum: 1 << 50,
    rows: 10,
    since: Epoch(47),
};

const PARTITION: PartitionId = PartitionId(4095);

fn plan() -> NamedPlan {
    NamedPlan {
        index: 300,
        asked_by: "o".into(),
        why: "w".into(),
        leave: vec!["c".into()],
        parallel: 2,
        moves: vec![NamedMove {
            partition: 4095,
            from: "a".into(),
            to: "b".into(),
            role: "owner".into(),
            priority: 1,
            group: 2,
            not_before_ms: 300,
        }],
    }
}

fn report() -> JobsReport {
    JobsReport {
        paused: true,
        limit_bytes_per_s: Some(300),
        jobs: vec![JobReport {
            id: 300,
            kind: "k".into(),
            purpose: "p".into(),
            reason: "r".into(),
            asked_by: "o".into(),
            state: "DONE".into(),
            total: 300,
            done: 299,
            failed: 1,
            error: "e".into(),
            begun_ms: Some(1),
            ended_ms: None,
            left_s: Some(2),
        }],
        moves: vec![MoveReport {
            job: None,
            partition: 4095,
            from: "a".into(),
            to: "b".into(),
            stage: "COPYING".into(),
            ticks: 1,
            of: 300,
            failures: 1,
            error: "e".into(),
        }],
        senders: vec![SenderReport { node: "a".into(), bytes_per_s: 300 }],
    }
}

/// Messages since versions 2 and 3.
fn newer() -> (Vec<Request>, Vec<Response>) {
    let requests = vec![
        Request::Version,
        Request::FeedPositions,
        Request::KeepFeedPosition(POSITION),
        Request::Balance,
        Request::Operate(Operation::CancelDrain { node: "a".into() }),
        Request::Operate(Operation::Balance { balancing: Balancing::Paused }),
    ];
    let responses = vec![
        Response::Version { cluster: Version(1), program: Version(2) },
        Response::FeedPositions { positions: vec![POSITION], index: 300 },
        Response::FeedPositionKept,
        Response::Balance {
            balancing: Balancing::Paused,
            placement: Box::new(Topology::empty().placement),
        },
    ];
    (requests, responses)
}

/// Messages since version 4.
fn of_jobs() -> (Vec<Request>, Vec<Response>) {
    let requests = vec![
        Request::Jobs { history: true },
        Request::Copies,
        Request::Contents(vec![ContentsOf {
            partition: PARTITION,
            range: Some((1, 9)),
            newest: 7,
        }]),
        Request::Loads { window_ms: 300, symbols: 3 },
        Request::MakePlan { strategy: Some("s".into()), leave: vec!["a".into()] },
        Request::Operate(Operation::Apply(Box::new(plan()))),
        Request::Operate(Operation::CancelJob { job: 300 }),
        Request::Operate(Operation::UndoJob { job: 300, asked_by: "o".into() }),
        Request::Operate(Operation::LimitBalancing { bytes_per_s: 1 << 20 }),
    ];
    let responses = vec![
        Response::Jobs(Box::new(report())),
        Response::Copies {
            copies: vec![CopyProgress {
                partition: PARTITION,
                to: NODE,
                stage: CopyStage::Copying,
                ticks: 3,
                of: 300,
            }],
            bytes_per_s: 300,
        },
        Response::Contents(vec![
            Some(Contents { from: 1, to: 9, ticks: 8, checksum: 1 << 60 }),
            None,
        ]),
        Response::Loads(Box::new(NodeLoad {
            used_bytes: 300,
            capacity_bytes: 1 << 30,
            partitions: vec![PartitionLoad {
                partition: PARTITION,
                ticks_per_s: 5,
                ticks: 300,
                bytes: 1 << 20,
                symbols: vec![SymbolLoad { table: 1, symbol: "A".into(), ticks_per_s: 4 }],
            }],
        })),
        Response::Plan(Box::new(plan())),
    ];
    (requests, responses)
}

/// Those about snapshots.
fn of_snapshots() -> (Vec<Request>, Vec<Response>) {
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
        SnapshotRequest::Stored,
        SnapshotRequest::Offers,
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
    let offer = Offer {
        node: NODE,
        snapshot: name.clone(),
        cluster: 1 << 100,
        index: 300,
        cut_ms: 301,
        stop: Some(vec![(PARTITION, 302)]),
        partitions,
        of: 4096,
        feeds: vec![POSITION],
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
        SnapshotAnswer::Stored(vec![stored]),
        SnapshotAnswer::MayRestore,
        SnapshotAnswer::Offers(vec![offer]),
        SnapshotAnswer::Deleted(true),
    ];
    let requests = requests.chain(operations.map(Request::Operate)).collect();
    (requests, answers.into_iter().map(Response::Snapshot).collect())
}

fn of_returns() -> (Vec<Request>, Vec<Response>) {
    let requests =
        [SnapshotRequest::Folder, SnapshotRequest::CancelReturn { asked_by: "o".into() }];
    let partitions: Partitions = "3-5".parse().expect("partitions");
    let offer = Offer {
        node: NodeId(7),
        snapshot: "n".into(),
        cluster: 9,
        index: 300,
        cut_ms: 301,
        stop: None,
        partitions: partitions.clone(),
        of: 8,
        feeds: Vec::new(),
    };
    let writer = Writer { node: NodeId(7), incarnation: Incarnation(2), generation: 4 };
    let absence = Some("w".into());
    let saved = vec![Saved { offer, ticks: 5, is_scheduled: true, writer: Some(writer), absence }];
    let unsaved = vec![Unsaved { index: 6, writer, partitions }];
    let folder = Folder { saves: true, error: Some("e".into()), saved, unsaved };
    let answers = [SnapshotAnswer::Folder(folder), SnapshotAnswer::Cancelled { index: 300 }];
    (requests.map(Request::Snapshot).into(), answers.map(Response::Snapshot).into())
}

fn of_journals() -> (Vec<Request>, Vec<Response>) {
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

/// Adds a line for each message.
fn add<M>(text: &mut String, messages: Vec<M>)
where
    M: serde::Serialize + serde::de::DeserializeOwned + PartialEq + core::fmt::Debug,
{
    for message in messages {
        let bytes = encode(&message);
        bytes.iter().for_each(|byte| write!(text, "{byte:02x}").expect("a string takes it"));
        text.push('\n');
        assert_eq!(decode(&bytes), Ok(message));
    }
}

fn of_plugins() -> (Vec<Request>, Vec<Response>) {
    let plugin = || "p".to_owned();
    let module = Module { sha256: [0xab; 32] };
    let part = ModulePart { offset: 300, bytes: vec![1, 2], is_last: true };
    let deploys = [
        DeployRequest::Upload { plugin: plugin(), module, part: part.clone() },
        DeployRequest::Begin { plugin: plugin(), module: Some(module), asked_by: "o".into() },
        DeployRequest::Report { plugin: plugin(), after: 300, wait_ms: 301 },
        DeployRequest::Fetch { module, offset: 300 },
    ];
    let outlook = Outlook {
        moves: Some(vec![PlannedMove::new(PartitionId(3), NODE, NodeId(2), Role::Owner)]),
        waiting: vec![Waiting { job: 4, moves: 5, until_ms: 6 }],
        suspended: "s".into(),
        undecided: "u".into(),
    };
    let listed = ListedPlugin {
        status: PluginStatus { name: plugin(), ..PluginStatus::default() },
        allows_deploy: true,
        is_deployed: false,
        deploy_error: Some("e".into()),
    };
    let state = MemberState::Active;
    let answer = Some(deploys::Answer::Refused);
    let report = DeployReport {
        id: 300,
        index: 301,
        module: Some(module),
        previous: None,
        asked_by: "o".into(),
        stage: Stage::RolledBack { node: "a".into(), why: "w".into() },
        nodes: vec![DeployNode { name: "a".into(), state, has_turn: false, answer }],
    };
    let responses = vec![
        Response::Outlook(Box::new(outlook)),
        Response::Plugins(PluginList { node: "a".into(), plugins: vec![listed] }),
        Response::Deploy(DeployAnswer::Uploaded),
        Response::Deploy(DeployAnswer::Report(Box::new(report))),
        Response::Deploy(DeployAnswer::Part(part)),
    ];
    let requests = [Request::Outlook, Request::Plugins].into_iter();
    (requests.chain(deploys.map(Request::Deploy)).collect(), responses)
}

fn of_scans() -> (Vec<Request>, Vec<Response>) {
    let times = TimeRange { from_ns: 300, to_ns: 301 };
    let kinds = KindSet::TRADES;
    let end = End { partition: PARTITION, life: Epoch(302), sequence: 303 };
    let within = Some((Position { time_ns: 304, sequence: 305 }, 306));
    let cursor = Some(Cursor { series: (2, 307), within });
    let step = |wanted| {
        let question = Question { table: Some(2), times, kinds, wanted };
        let parts = vec![Part { end, symbols: Some(vec![308]) }];
        ReadRequest::Step(Step { question, index: 309, parts, cursor, rows_max: 310 })
    };
    let interest = Interest { table: 2, kinds, from_ns: 300, symbols_from: Some(301) };
    let base_epoch = end.life;
    let past_end = Some(304);
    let symbols = vec![305];
    let cursors = vec![subscription::Cursor {
        partition: PARTITION,
        base_epoch,
        next: 303,
        past_end,
        symbols,
    }];
    let node = NodeId(1);
    let incarnation = Incarnation(2);
    let terms = ShardRequest { interest, cursors };
    let subscribe = SubscribeRequest {
        node,
        incarnation,
        shard: 3,
        slots: 64,
        nonce: 5,
        is_shared: true,
        terms,
    };
    let wanted = [Wanted::Ticks(ColumnSet::PRICE), Wanted::Last, Wanted::Summaries, Wanted::Count];
    let requests = wanted.map(step).into_iter().chain([
        ReadRequest::Ends([PARTITION].into_iter().collect()),
        ReadRequest::Subscribe(subscribe),
        ReadRequest::Find(vec!["A".into()]),
        ReadRequest::List { prefix: "A".into(), from: 300, issued: Some(301) },
    ]);
    let block = Block {
        series: vec![BlockSeries { symbol: 300, name: "A".into(), rows: 1 }],
        table: 2,
        sequences: vec![1],
        event_times_ns: vec![2],
        kinds: vec![3],
        prices: vec![-4],
        sizes: vec![5],
        flags: vec![6],
        receive_times_ns: vec![7],
        user: [vec![8], Vec::new()],
    };
    let summaries = vec![(2, 300, "A".into(), Summary::default())];
    let counts = [(2, Count { symbols: 300, ticks: 301 })].into();
    let errors = [
        StepError::Moved(PARTITION),
        StepError::BeganAgain(PARTITION),
        StepError::Deleted,
        StepError::Overtaken,
        StepError::WrongUnit("u".into()),
    ];
    let answers = errors.map(|error| ReadAnswer::Step(Err(error))).into_iter().chain([
        ReadAnswer::Step(Ok(Box::new(Page {
            block,
            summaries,
            counts,
            done: 302,
            cursor,
            chunks: Vec::new(),
        }))),
        ReadAnswer::Ends { index: 300, ends: vec![end] },
        ReadAnswer::Subscribe,
        ReadAnswer::Find(vec![Some(300), None]),
        ReadAnswer::Names(vec![Some("A".into()), None]),
        ReadAnswer::List { symbols: vec![(300, "A".into())], next: 301, issued: 302 },
    ]);
    let forwarded = Request::ReadAt(node, ReadRequest::Names(vec![300]));
    (
        requests.map(Request::Read).chain([forwarded]).collect(),
        answers.map(Response::Read).collect(),
    )
}

/// The examples, in the order of `golden.txt`.
fn examples() -> Vec<(Vec<Request>, Vec<Response>)> {
    let emptied = Emptied { at_ms: 300, node: "a".into(), partitions: 301, ticks: Some(302) };
    let of_gaps = (
        vec![Request::Gaps { series: Some((2, "a".into())) }],
        vec![Response::Gaps(Gaps { lost: vec![emptied.clone()], returning: 303, generation: 304 })],
    );
    let of_recovery = (
        vec![Request::DecideAlone { lost: vec!["a".into()] }, Request::Emptied],
        vec![Response::Emptied(vec![emptied])],
    );
    let of_news = (
        vec![Request::PlacementNews { after: 300, wait_ms: 301 }],
        vec![Response::SamePlacement { cluster: 303, symbols: 302 }],
    );
    let retention =
        Retention { rows_per_series_max: Some(300), bytes_max: Some(301), age_max_ns: Some(302) };
    let of_retention = (vec![Request::Retention], vec![Response::Retention(retention)]);
    let commit = Response::Commit { node: NodeId(1), commit: Some("a".into()) };
    let of_commit = (vec![Request::Commit], vec![commit]);
    let [node, address, seed] = ["a", "b", "c"].map(String::from);
    let second = Box::new(SecondCluster { node, address, first: 1, second: 2, seed });
    let asked = vec![Request::SecondCluster, Request::NoteSecondCluster(second.clone())];
    let of_second = (asked, vec![Response::SecondCluster(Some(second))]);
    let later = [newer(), of_jobs(), of_snapshots(), of_recovery, of_gaps, of_news, of_retention];
    [(requests(), responses())]
        .into_iter()
        .chain(later)
        .chain([
            of_returns(),
            of_journals(),
            of_plugins(),
            of_scans(),
            of_commit,
            of_second,
            of_disks(),
            of_corrections(),
            of_writers(),
            of_verification(),
            of_fetches(),
            of_history(),
            of_chunks(),
            of_roles(),
            of_activity(),
            of_checks(),
            of_sessions(),
            of_counting(),
            of_mixtures(),
            of_space(),
        ])
        .collect()
}

fn of_history() -> (Vec<Request>, Vec<Response>) {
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

fn of_chunks() -> (Vec<Request>, Vec<Response>) {
    let times = TimeRange { from_ns: 1, to_ns: 2 };
    let wanted = Wanted::Chunks(ColumnSet::PRICE);
    let question = Question { table: None, times, kinds: KindSet::TRADES, wanted };
    let step = Step { question, index: 3, parts: Vec::new(), cursor: None, rows_max: 4 };
    let answer = ReadAnswer::Chunks(Box::default(), vec![StoredChunk { after: 5, bytes: vec![6] }]);
    (vec![Request::Read(ReadRequest::Step(step))], vec![Response::Read(answer)])
}

fn of_disks() -> (Vec<Request>, Vec<Response>) {
    let nodes = "a".into();
    let partitions = Partitions::all(2);
    let losses =
        vec![Loss { index: 3, is_shortened: true, nodes, partitions, at_ms: 4, ticks: Some(5) }];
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
        ],
        vec![
            Response::Recovery(report),
            Response::Deletions(KnownDeletions { list, forgotten: 2 }),
            Response::Hash(Some(3)),
        ],
    )
}

fn of_corrections() -> (Vec<Request>, Vec<Response>) {
    let tick = zepto_core::Tick { sequence: 5, symbol: 2, kind: 1, price: 9, ..Default::default() };
    let deletion = Deletion {
        selector: Selector::of_tick(&tick),
        cut: vec![(PARTITION, 6)],
        seen: 7,
        ticks: 1,
    };
    (
        vec![
            Request::DeleteBelow(Box::new(deletion.clone())),
            Request::DeletionsAfter { after: 3, applied: 4 },
            Request::SubQuery(SubQuery::PartialSummary { ownership: 8 }),
            Request::Read(ReadRequest::PartialEnds([PARTITION].into_iter().collect())),
        ],
        vec![Response::DeletionsAfter(vec![(4, deletion)])],
    )
}

fn of_verification() -> (Vec<Request>, Vec<Response>) {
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

fn of_fetches() -> (Vec<Request>, Vec<Response>) {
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
        [Ok(page), Err(NoPage::Later), Err(NoPage::End)].map(Response::Fetched).into(),
    )
}

fn of_roles() -> (Vec<Request>, Vec<Response>) {
    use zepto_protocol::message::{Restriction, Role, Whoami};
    let restriction = Restriction { symbols: Some(vec!["a".into()]), tables: Some(vec![2]) };
    let times = TimeRange { from_ns: 1, to_ns: 2 };
    let question = Question { table: None, times, kinds: KindSet::NONE, wanted: Wanted::Last };
    let step = Step { question, index: 3, parts: Vec::new(), cursor: None, rows_max: 4 };
    let step = Request::RestrictedStep(Box::new((restriction.clone(), step)));
    let name = "b".into();
    let expires = Some("c".into());
    let problems = vec!["d".into()];
    let whoami = Whoami { name, role: Role::Node, restriction, expires, digest: None, problems };
    (vec![Request::Whoami(Role::Reader), step], vec![Response::Whoami(Box::new(whoami))])
}

fn of_activity() -> (Vec<Request>, Vec<Response>) {
    use zepto_protocol::message::{Activity, ActivitySample};
    let activity = Activity {
        samples: vec![ActivitySample { age_ms: 1, appended: 2, refused: 3 }],
        refusals: [("a".into(), 4)].into(),
        grants: [("b".into(), vec!["c".into()])].into(),
        commit: Some("d".into()),
    };
    (vec![Request::Activity], vec![Response::Activity(Box::new(activity))])
}

fn of_checks() -> (Vec<Request>, Vec<Response>) {
    use zepto_cluster::recovery::fork::Fork;
    use zepto_protocol::message::{Forks, NewsRequest};
    let parts = SnapshotAnswer::Parts(vec![zepto_protocol::message::SnapshotParts::default()]);
    (
        vec![
            Request::ProducerNumbers(ProducerId(9)),
            Request::Snapshot(SnapshotRequest::Parts),
            Request::News(NewsRequest { after: 300, wait_ms: 301, forks: 2 }),
        ],
        vec![
            Response::ProducerNumbers([(PARTITION, 6)].into()),
            Response::Snapshot(parts),
            Response::Forks(Forks { cluster: 303, all: vec![Fork { index: 300, symbols: 7 }] }),
        ],
    )
}

fn of_sessions() -> (Vec<Request>, Vec<Response>) {
    use zepto_cluster::topology::writers::{NamedWriter, Scope, Writer, WriterStep};
    let scope = Scope::Name("a".into());
    let take = WriterStep::TakeInSession { scope: scope.clone(), seen: Epoch(3), session: 300 };
    let producer = ProducerId(9);
    let writer =
        Writer { scope, holder: 7, token: Epoch(3), renewed: Epoch(4), producer, position: 5 };
    let named = NamedWriter { writer, session: 300, identity: Some("b".into()) };
    (
        vec![
            Request::Writer(7, take),
            Request::Writer(7, WriterStep::HandOver { identity: "b".into() }),
            Request::ProducerNames,
            Request::WaitingProducers,
        ],
        vec![Response::ProducerNames(vec![named]), Response::WaitingProducers(300)],
    )
}

fn of_counting() -> (Vec<Request>, Vec<Response>) {
    use zepto_core::counting::{Counting, TradeRule};
    use zepto_protocol::message::Figure;
    let counting = |trades| Counting { venue: "N".parse().ok(), trades };
    let range = TimeRange { from_ns: 1, to_ns: 2 };
    let query = |figure| {
        let counting = counting(TradeRule::ExtendedHours);
        let of = SeriesQuery::Counted { figure, kinds: KindSet::TRADES, counting };
        let ask = QueryKind::Series { table: 3, symbol: "a".into(), range, of };
        Request::Query(Query { ask, partial: false })
    };
    let step = |wanted| {
        let question = Question { table: None, times: range, kinds: KindSet::NONE, wanted };
        let step = Step { question, index: 3, parts: Vec::new(), cursor: None, rows_max: 4 };
        Request::Read(ReadRequest::Step(step))
    };
    let bars = Figure::Bars { interval_ns: 60, limit: 10 };
    let queries = [Figure::Summary, Figure::Aggregate, Figure::Last, bars].map(query);
    let last = Wanted::CountedLast(counting(TradeRule::Eligible));
    let steps =
        [last, Wanted::CountedSummaries(counting(TradeRule::All)), Wanted::PresentSummaries]
            .map(step);
    (queries.into_iter().chain(steps).collect(), Vec::new())
}

fn of_mixtures() -> (Vec<Request>, Vec<Response>) {
    use zepto_cluster::topology::mixtures::Mixture;
    let all = vec![Mixture { table: 1, symbol: 2, first_ns: 3, last_ns: 300 }];
    let asked = Request::Mixtures { table: 1, symbol: 2, applied: 300 };
    (vec![Request::NoteMixtures(all.clone()), asked], vec![Response::Mixtures(all)])
}

fn of_space() -> (Vec<Request>, Vec<Response>) {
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
            Response::FetchedWithHoles(Box::new(page), vec![hole]),
        ],
    )
}

fn of_writers() -> (Vec<Request>, Vec<Response>) {
    use zepto_cluster::topology::writers::{Scope, Writer, WriterStep};
    let numbers = || [(PARTITION, 6)].into();
    let take = WriterStep::Take { scope: Scope::Lease(Some(2)), seen: Epoch(3) };
    let keep = WriterStep::Keep { position: 5, numbers: numbers() };
    let steps = [take, WriterStep::Renew, keep, WriterStep::End].map(|it| Request::Writer(7, it));
    let scope = Scope::Name("a".into());
    let producer = ProducerId(9);
    let writer =
        Writer { scope, holder: 7, token: Epoch(3), renewed: Epoch(4), producer, position: 5 };
    (
        [Request::Writers].into_iter().chain(steps).collect(),
        vec![Response::Writers(vec![writer.clone()]), Response::Writer(Some((writer, numbers())))],
    )
}

#[test]
fn released_messages_keep_their_bytes() {
    let mut text = String::new();
    for (requests, responses) in examples() {
        add(&mut text, requests);
        add(&mut text, responses);
    }
    assert_eq!(text, include_str!("golden.txt"));
}

/// A request that moves to a wider group gives more callers access, so each group is pinned.
#[test]
fn requests_keep_their_access() {
    let name = |request: &Request| {
        let (prefix, text) = match request {
            Request::Snapshot(inner) => ("Snapshot", format!("{inner:?}")),
            Request::Deploy(inner) => ("Deploy", format!("{inner:?}")),
            Request::History(inner) => ("History", format!("{inner:?}")),
            Request::OpenLane(lane) => ("Lane", format!("{:?}", lane.purpose)),
            other => ("", format!("{other:?}")),
        };
        prefix.chars().chain(text.chars().take_while(char::is_ascii_alphabetic)).collect::<String>()
    };
    let mut all: Vec<Request> = examples().into_iter().flat_map(|(requests, _)| requests).collect();
    let node = NodeId(1);
    let incarnation = Incarnation(1);
    let lane = |purpose| {
        Request::OpenLane(LaneRequest { node, incarnation, shard: 0, slots: 64, purpose })
    };
    all.push(lane(LanePurpose::Producer { memory_only: false }));
    all.push(lane(LanePurpose::Replica { owner: node, incarnation }));
    let group = |access| {
        let names = all.iter().filter(|request| request.access() == access).map(name);
        Vec::from_iter(names.collect::<std::collections::BTreeSet<_>>()).join(" ")
    };
    assert_eq!(
        group(Access::Read),
        "Activity Balance Commit Deletions DeletionsAfter DeployReport Emptied FeedPositions Gaps \
         HashAt HistorySpace HistoryStatus Jobs Journal Leader Loads Mixtures News Outlook Ping Placement \
         PlacementNews Plugins ProducerNames Query Read ReadAt \
         Recovery Retention SecondCluster SnapshotList Status Version WaitingProducers Whoami Writers"
    );
    assert_eq!(
        group(Access::Write),
        "Intern KeepFeedPosition LaneProducer LaneSyncedProducer NoteMixtures Sync Writer"
    );
    assert_eq!(
        group(Access::Operate),
        "DecideAlone Delete DeleteBelow DeployBegin DeployUpload HistoryDiscard HistoryKeep \
         MakePlan Operate Plugin SnapshotCancelReturn SnapshotDelete SnapshotMayRestore Verify"
    );
}
