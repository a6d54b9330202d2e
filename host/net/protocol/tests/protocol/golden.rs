//! The bytes of messages. Programs of several releases communicate, so these bytes never change.
//! `golden.txt` has one line for each message. `eb433a1` made the first ones; new messages follow
//! at the end.

mod cluster;
mod storage;
mod ticks;

use std::fmt::Write;
use zepto_cluster::topology::FeedPosition;
use zepto_core::{Epoch, Incarnation, NodeId, PartitionId, ProducerId};
use zepto_protocol::message::{
    Access, Emptied, Gaps, LanePurpose, LaneRequest, Request, Response, Retention, SecondCluster,
    decode, encode,
};

const NODE: NodeId = NodeId(300);
const INCARNATION: Incarnation = Incarnation(1_797_559_474_164);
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
    let later = [
        cluster::newer(),
        cluster::of_jobs(),
        storage::of_snapshots(),
        of_recovery,
        of_gaps,
        of_news,
        of_retention,
    ];
    [(cluster::requests(), cluster::responses())]
        .into_iter()
        .chain(later)
        .chain([
            storage::of_returns(),
            storage::of_journals(),
            cluster::of_plugins(),
            ticks::of_scans(),
            of_commit,
            of_second,
            storage::of_disks(),
            ticks::of_corrections(),
            ticks::of_writers(),
            storage::of_verification(),
            storage::of_fetches(),
            storage::of_history(),
            ticks::of_chunks(),
            cluster::of_roles(),
            cluster::of_activity(),
            ticks::of_checks(),
            ticks::of_sessions(),
            ticks::of_counting(),
            ticks::of_mixtures(),
            storage::of_space(),
            cluster::of_links(),
            ticks::of_many_bars(),
            ticks::of_bundles(),
            ticks::of_tables(),
            cluster::of_clients(),
        ])
        .collect()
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
        "Activity Balance Bundle Clients Commit Deletions DeletionsAfter DeployReport Emptied \
         FeedPositions Gaps HashAt HistorySpace HistoryStatus Jobs Journal Leader Links Loads \
         Mixtures News Notices Outlook Ping Placement PlacementNews Plugins ProducerNames Query \
         Read ReadAt Recovery Retention SecondCluster SnapshotList Status Tables Version \
         WaitingProducers Whoami Writers"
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
