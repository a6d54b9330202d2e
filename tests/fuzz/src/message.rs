//! Messages between nodes and clients, and the first steps with them.
//!
//! A receiver checks a placement and compiles it into a view, so the target does the same.

use core::fmt::Debug;

use zepto_client::message::{
    Answer, AnswerBody, BookNotes, Bundle, CutRequest, DeleteRequest, Deleted, DeployRequest,
    Figure, JoinRequest, JournalState, JournalStatus, LanePurpose, LaneRequest, Missing,
    ModulePart, Operation, PartialResult, PartitionCut, PlacementRequest, Query, QueryKind,
    Questions, ReadAnswer, ReadRequest, Request, Response, SecondCluster, SeriesAtCut, SeriesQuery,
    SubQuery, SubscribeRequest, decode, encode, partition_of,
};
use zepto_cluster::topology::Topology;
use zepto_cluster::topology::deploys::Module;
use zepto_cluster::view::View;
use zepto_core::counting::{Counting, TradeRule};
use zepto_core::extras::Venue;
use zepto_core::partitions::Partitions;
use zepto_core::{Epoch, Incarnation, NodeId, PartitionId};
use zepto_store::query::{Aggregate, Edge, KindSet, Position, Summary, TimeRange};
use zepto_store::reading::{
    BookImage, BookQuestion, BookStart, End, Page, Question, StepError, Wanted,
};

use crate::Target;

/// The target. serde reserves up to 1 MiB for a list before the first element arrives.
pub const TARGET: Target =
    Target { name: "message", run, seeds, bytes_fixed: 16 << 20, bytes_per_byte: 4 << 10 };

/// Decodes any bytes as each message. Most inputs get a valid version first, because decoding ends
/// at a wrong one.
pub fn run(input: &[u8]) {
    let mut input = input.to_vec();
    if let Some(version) = input.first_mut().filter(|version| **version % 16 != 0) {
        *version = zepto_client::message::VERSION;
    }
    round_trip::<LaneRequest>(&input);
    if let Ok(request) = Request::decode(&input) {
        assert_eq!(decode(&input), Ok(request), "a node takes only what it understands");
    }
    if let Some(Request::SubQuery(part)) = round_trip::<Request>(&input) {
        partition_of(&part, 12);
    }
    if let Some(Response::Placement { placement, .. }) = round_trip::<Response>(&input)
        && placement.check().is_ok()
    {
        let view = View::compile(*placement);
        view.route(1, 2);
    }
}

/// Checks that a decoded message can be encoded and decoded again.
fn round_trip<M>(input: &[u8]) -> Option<M>
where
    M: Debug + PartialEq + serde::Serialize + serde::de::DeserializeOwned,
{
    let message = decode::<M>(input).ok()?;
    assert_eq!(decode::<M>(&encode(&message)).as_ref(), Ok(&message));
    Some(message)
}

fn series_queries() -> Vec<SeriesQuery> {
    let kinds = KindSet::TRADES;
    vec![
        SeriesQuery::Summary,
        SeriesQuery::Aggregate(kinds),
        SeriesQuery::Last(KindSet::ALL),
        SeriesQuery::UnconfirmedLast(KindSet::ALL),
        SeriesQuery::Bars { interval_ns: 60, kinds, limit: 10 },
        SeriesQuery::Counted {
            figure: Figure::Bars { interval_ns: 60, limit: 10 },
            kinds,
            counting: Counting { venue: Venue::numbered(7), trades: TradeRule::All },
        },
        SeriesQuery::Range { after: Some(Position { time_ns: 5, sequence: 6 }), limit: 100 },
        SeriesQuery::Since { life: Some(Epoch(3)), from: u64::MAX, limit: 1 },
    ]
}

fn requests() -> Vec<Request> {
    let node = NodeId(3);
    let incarnation = Incarnation(1 << 50);
    let range = TimeRange { from_ns: 5, to_ns: u64::MAX };
    let mut requests = vec![
        Request::Ping,
        Request::Status,
        Request::Report { with_snapshots: true },
        Request::Activity,
        Request::Placement(PlacementRequest { after: 7, wait_ms: 1000, forks: 1 }),
        Request::Intern { names: vec!["A".into(), "spot:BTCUSDT".into()] },
        Request::Query(Query { ask: QueryKind::Summary, partial: true, allows_gaps: false }),
        Request::SubQuery(SubQuery::Summary { ownership: 5, is_partial: true }),
        Request::Leader,
        Request::KeepFeedPosition(crate::entry::feed_position()),
        Request::Balance,
        Request::Consensus(vec![1, 2, 3]),
        Request::SilenceOf { node, incarnation },
        Request::OpenLane(LaneRequest {
            node,
            incarnation,
            shard: 1,
            slots: 64,
            purpose: LanePurpose::Producer { memory_only: false },
        }),
        Request::OpenLane(LaneRequest {
            node,
            incarnation,
            shard: 1,
            slots: 64,
            purpose: LanePurpose::Replica { owner: NodeId(1), incarnation },
        }),
        Request::Operate(Operation::Drain { node: "a".into() }),
        Request::Operate(Operation::Pin { table: 1, symbol: "A".into(), node: "b".into() }),
        Request::Operate(Operation::Weight { node: "a".into(), weight: 300 }),
        Request::Operate(Operation::Recover { partitions: 300 }),
        Request::Operate(Operation::CancelDrain { node: "a".into() }),
        Request::Gaps { series: Some((0, "a".into())) },
        Request::Retention,
        Request::Operate(Operation::JournalOn),
        Request::Journal,
        Request::NoteSecondCluster(Box::new(SecondCluster {
            node: "a".into(),
            address: "h:1".into(),
            first: 1,
            second: 2,
            seed: "h:2".into(),
        })),
        Request::Recovery,
        Request::Deletions,
        Request::DeleteBelow(Box::new(crate::entry::narrow_deletion())),
        Request::DeletionsAfter { after: 3, applied: 300 },
        Request::Operate(Operation::ClearLosses { index: 7 }),
        Request::Operate(Operation::NoteLoss(zepto_cluster::recovery::losses::InheritedLoss {
            snapshot: "s".into(),
            partitions: Partitions::all(2),
            times: 4..5,
        })),
        Request::Sync,
        Request::Verify { begins: true },
        Request::SyncNode { index: 300 },
        Request::Delete(DeleteRequest {
            table: 1,
            all_symbols: false,
            symbols: vec!["A".into(), "spot:BTCUSDT".into()],
            range,
            is_dry: true,
        }),
        Request::Cut(CutRequest {
            index: 300,
            selector: crate::entry::selector(),
            partitions: Partitions::all(16),
        }),
        Request::OpenLane(LaneRequest {
            node,
            incarnation,
            shard: 1,
            slots: 64,
            purpose: LanePurpose::SyncedProducer,
        }),
        Request::DecideAlone { lost: vec!["a".into(), "b".into()] },
        Request::Plugins,
        Request::Deploy(DeployRequest::Upload {
            plugin: "p".into(),
            module: Module { sha256: [7; 32] },
            part: ModulePart { offset: 300, bytes: vec![1, 2], is_last: true },
        }),
        Request::Join(JoinRequest {
            name: "c".into(),
            incarnation,
            address: "h:1".into(),
            shards: 4,
            weight: 100,
            zone: "z".into(),
            cluster: Some(1 << 100),
            voter: u64::MAX,
            knows: zepto_core::version::Version::NEWEST,
        }),
    ];
    for of in series_queries() {
        let ask = QueryKind::Series { table: 1, symbol: "A".into(), range, of: of.clone() };
        requests.push(Request::Query(Query { ask, partial: false, allows_gaps: false }));
        let part = SubQuery::Series { table: 1, symbol: 2, epoch: Epoch(3), range, of };
        requests.push(Request::SubQuery(part));
    }
    let ends = ReadRequest::Ends {
        partitions: Partitions::all(16),
        is_partial: false,
        allows_gaps: false,
    };
    requests.push(Request::ReadAt(node, ends));
    let questions =
        Questions { first: vec![image_question()], then: Some(image_question()), with_notes: true };
    requests.push(Request::Bundle(Box::new(Bundle {
        table: 1,
        symbol: "A".into(),
        allows_gaps: true,
        questions,
    })));
    requests.extend(read_requests().into_iter().map(Request::Read));
    requests
}

fn image_question() -> Question {
    let venue = Venue::numbered(1);
    let wanted = Wanted::Book(BookQuestion { format: 1, kind: 2, venue, takes_image: true });
    Question { table: Some(1), times: TimeRange::ALL, kinds: KindSet::ALL, wanted }
}

fn read_requests() -> [ReadRequest; 5] {
    let node = NodeId(3);
    let incarnation = Incarnation(1 << 50);
    let nonce = 1 << 100;
    let [_, terms] = crate::reading::requests();
    let (step, _) = crate::reading::steps().remove(1);
    let shard = 1;
    let slots = 64;
    let is_shared = true;
    let subscribe = SubscribeRequest { node, incarnation, shard, slots, nonce, is_shared, terms };
    [
        ReadRequest::Step(step),
        ReadRequest::Subscribe(subscribe),
        ReadRequest::Find(vec!["A".into(), "spot:BTCUSDT".into()]),
        ReadRequest::Names(vec![1, 300]),
        ReadRequest::List { prefix: "spot:".into(), from: 300, issued: Some(400) },
    ]
}

fn read_answers() -> [ReadAnswer; 8] {
    let end = End { partition: PartitionId(3), life: Epoch(3), sequence: 1 << 40 };
    let image = Some(BookImage { to_ns: 300, bytes: vec![1, 2] });
    let book = Some(BookStart { kind: 2, first_ns: 7, image });
    [
        ReadAnswer::Ends { index: 300, ends: vec![end; 2], lost: Partitions::all(2) },
        ReadAnswer::Step(Ok(Box::new(crate::reading::steps().remove(0).1))),
        ReadAnswer::Step(Err(StepError::Moved(end.partition))),
        ReadAnswer::Step(Ok(Box::new(Page { book, ..Page::default() }))),
        ReadAnswer::Subscribe,
        ReadAnswer::Find(vec![Some(300), None]),
        ReadAnswer::Names(vec![Some("A".into()), None]),
        ReadAnswer::List {
            symbols: vec![(300, "A".into())],
            next: 301,
            issued: 400,
            may_be_stale: true,
        },
    ]
}

fn responses() -> Vec<Response> {
    let node = NodeId(3);
    let incarnation = Incarnation(1 << 50);
    let mut aggregate = Aggregate::default();
    aggregate.add(Edge { time_ns: 1, sequence: 2, price: -3 }, 4);
    let summary = Summary { trades: aggregate.clone(), ..Summary::default() };
    let parts = [
        PartialResult::Summaries(vec![(1, 2, summary.clone())]),
        PartialResult::Summary(summary.clone()),
        PartialResult::Aggregate(aggregate),
        PartialResult::Last(Some([9; 8])),
        PartialResult::Bars { bars: Vec::new(), next_ns: Some(5) },
        PartialResult::Range { ticks: vec![[7; 8]; 3], next: None },
        PartialResult::Since { ticks: vec![[7; 8]; 3], life: Epoch(3), next: 9 },
    ];
    let missing = vec![Missing { node: "b".into(), why: "silent".into() }];
    let answer = |body| Response::Answer(Answer { body, missing: missing.clone() });
    let selected = Deleted { ticks: 300, symbols: 2 };
    let mut responses = vec![
        Response::Pong { node, incarnation },
        Response::Placement { placement: Box::new(placement()), symbols: 9 },
        Response::Placement { placement: Box::new(moving_what_nobody_owns()), symbols: 9 },
        Response::Placement {
            placement: Box::new(crate::entry::restarted().placement),
            symbols: 9,
        },
        Response::Journal(Box::new(JournalStatus {
            state: JournalState::Full,
            problem: Some("full".into()),
            damage: vec!["a".into(), "b".into()],
            ..JournalStatus::default()
        })),
        Response::Verification(Box::default()),
        Response::Synced { has_journal: true },
        Response::Deleted(selected),
        Response::Cut(vec![PartitionCut { partition: PartitionId(3), end: 1 << 40, selected }]),
        Response::Interned { ids: vec![1, 2, 300] },
        Response::OpenLane { socket: "zepto".into(), nonce: 1 << 90 },
        Response::Joined { node, cluster: 7, index: 8 },
        Response::Leader { address: Some("h:1".into()) },
        Response::FeedPositions { positions: vec![crate::entry::feed_position(); 2], index: 9 },
        Response::Consensus(vec![1, 2]),
        Response::Operated { index: 300 },
        Response::SilenceOf { silent_ms: Some(3) },
        answer(AnswerBody::Summaries(vec![(0, "A".into(), summary)])),
        answer(AnswerBody::Series(None)),
    ];
    let end = End { partition: PartitionId(3), life: Epoch(3), sequence: 301 };
    let (pages, notes) = (read_answers().into(), Some(BookNotes::default()));
    let series = SeriesAtCut { symbol: 5, index: 302, end, pages, notes };
    responses.push(Response::Bundle(Some(Box::new(series))));
    responses.push(Response::Gap { why: "lost".into() });
    responses.extend(read_answers().map(Response::Read));
    responses.extend(parts.clone().map(Response::PartialResult));
    responses.extend(parts.map(|part| answer(AnswerBody::Series(Some(part)))));
    responses
}

/// The placement of two members with sixteen partitions.
fn placement() -> zepto_cluster::topology::Placement {
    let mut topology: Topology = crate::entry::formed();
    topology.placement.members.truncate(2);
    topology.placement
}

/// A placement that the check has to refuse, although it has no first copy to skip.
fn moving_what_nobody_owns() -> zepto_cluster::topology::Placement {
    let mut placement = placement();
    let assignment = &mut placement.assignments[0];
    assignment.copies.fill(NodeId(0));
    assignment.filling.fill(NodeId(0));
    assignment.target = NodeId(1);
    placement
}

fn seeds() -> Vec<Vec<u8>> {
    let requests = requests().iter().map(encode).collect::<Vec<_>>();
    let responses = responses().iter().map(encode).collect::<Vec<_>>();
    [requests, responses].concat()
}
