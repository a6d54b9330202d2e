//! Examples of the messages about queries, members, jobs, plugins and roles.

use super::{INCARNATION, NODE, PARTITION, POSITION};
use zepto_cluster::topology::deploys::{Module, Stage};
use zepto_cluster::topology::jobs::{PlannedMove, Role};
use zepto_cluster::topology::{Balancing, Command, MemberState, Topology, deploys};
use zepto_core::copying::{Contents, ContentsOf, CopyProgress, CopyStage};
use zepto_core::version::Version;
use zepto_core::{Epoch, Incarnation, NodeId, PartitionId};
use zepto_protocol::message::{
    Answer, AnswerBody, DeployAnswer, DeployNode, DeployReport, DeployRequest, FoundingState,
    JobReport, JobsReport, JoinRequest, LanePurpose, LaneRequest, ListedPlugin, ModulePart,
    MoveReport, NamedMove, NamedPlan, NodeLoad, Operation, Outlook, PartialResult, PartitionLoad,
    PlacementRequest, PluginList, PluginRequest, PluginStatus, Query, QueryKind, Request, Response,
    SenderReport, SeriesQuery, SubQuery, SymbolLoad, Waiting,
};
use zepto_store::query::{KindSet, TimeRange};
use zepto_store::reading::{Question, Step, Wanted};

pub fn requests() -> Vec<Request> {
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
        Request::Placement(PlacementRequest { after: 47, wait_ms: 30_000, forks: 2 }),
        Request::Intern { names: vec!["A".into(), "ä".into()] },
        Request::Query(Query { ask: QueryKind::Summary, partial: true, allows_gaps: false }),
        Request::Query(Query {
            ask: series(SeriesQuery::Range { after: None, limit: 10 }),
            partial: false,
            allows_gaps: false,
        }),
        Request::Query(Query {
            ask: series(SeriesQuery::Since { life: Some(Epoch(9)), from: 7, limit: 10 }),
            partial: false,
            allows_gaps: false,
        }),
        Request::SubQuery(SubQuery::Summary { ownership: 1 << 40, is_partial: false }),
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
            knows: Version(27),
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
        Request::OpenLane(lane(replica)),
    ]
}

pub fn responses() -> Vec<Response> {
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
    ]
}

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

pub fn of_feeds() -> (Vec<Request>, Vec<Response>) {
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

pub fn of_jobs() -> (Vec<Request>, Vec<Response>) {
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

pub fn of_plugins() -> (Vec<Request>, Vec<Response>) {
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

pub fn of_roles() -> (Vec<Request>, Vec<Response>) {
    use zepto_protocol::message::{Restriction, Role, Whoami};
    let restriction = Restriction { symbols: Some(vec!["a".into()]), tables: Some(vec![2]) };
    let times = TimeRange { from_ns: 1, to_ns: 2 };
    let question = Question {
        table: None,
        times,
        kinds: KindSet::NONE,
        wanted: Wanted::Last(Default::default()),
    };
    let step = Step {
        question,
        index: 3,
        parts: Vec::new(),
        cursor: None,
        rows_max: 4,
        allows_gaps: false,
    };
    let step = zepto_protocol::message::ReadRequest::Step(step);
    let step = Request::RestrictedRead(Box::new((restriction.clone(), step)));
    let name = "b".into();
    let expires = Some("c".into());
    let problems = vec!["d".into()];
    let whoami = Whoami { name, role: Role::Node, restriction, expires, digest: None, problems };
    (vec![Request::Whoami(Role::Reader), step], vec![Response::Whoami(Box::new(whoami))])
}

pub fn of_activity() -> (Vec<Request>, Vec<Response>) {
    use zepto_protocol::message::{Activity, ActivitySample};
    let activity = Activity {
        samples: vec![ActivitySample { age_ms: 1, appended: 2, refused: 3 }],
        refusals: [("a".into(), 4)].into(),
        grants: [("b".into(), vec!["c".into()])].into(),
        commit: Some("d".into()),
    };
    (vec![Request::Activity], vec![Response::Activity(Box::new(activity))])
}

pub fn of_links() -> (Vec<Request>, Vec<Response>) {
    use zepto_cluster::links::{BrokenLink, Links, WaitingLane};
    use zepto_protocol::message::{AccessFiles, Expiring, Expiry, Notices};
    let links = Links {
        working: vec![NodeId(1)],
        broken: vec![BrokenLink { to: NodeId(2), incarnation: Incarnation(3), why: "a".into() }],
        held_up: vec![WaitingLane { peer: NodeId(4), shard: 5, settled: 6 }],
    };
    let kinds = [Expiring::NodeCertificate, Expiring::ClientCertificate, Expiring::Identity];
    let expiries = kinds.map(|kind| Expiry { at_s: 1, kind, name: "b".into() }).into();
    let notices = Box::new(Notices {
        node: "a".into(),
        expiries,
        forked_logs: vec!["c".into()],
        waiting_producers: 300,
        links: links.clone(),
        plugins: vec![PluginStatus::default()],
        access: Some(AccessFiles { digest: Some("d".into()), problems: vec!["e".into()] }),
    });
    (
        vec![Request::Links, Request::Notices],
        vec![Response::Links(links), Response::Notices(notices)],
    )
}

pub fn of_clients() -> (Vec<Request>, Vec<Response>) {
    use zepto_protocol::message::{
        AccessEnd, ClientGroup, ClientKey, ClientWork, Clients, Expiring, Expiry,
    };
    let group = |work| ClientGroup {
        key: ClientKey {
            program: "a".into(),
            identity: Some("b".into()),
            machine: "c".into(),
            work,
        },
        count: 1,
        rate: 2,
        lag: 3,
    };
    let works =
        [ClientWork::Producer { name: Some("d".into()) }, ClientWork::Subscriber { table: 4 }];
    let expiry = Expiry { at_s: 6, kind: Expiring::Identity, name: "e".into() };
    let ends = vec![AccessEnd { expiry, is_soon: true }];
    let clients = Clients { groups: works.map(group).into(), left_out: 5, ends };
    (vec![Request::Clients], vec![Response::Clients(clients)])
}
