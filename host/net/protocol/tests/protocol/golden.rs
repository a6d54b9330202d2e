//! The bytes of messages. Releases of one protocol communicate, so a released line of `golden.txt`
//! changes only by a new field of an answer. It has one line for each message.

mod cluster;
mod storage;
mod ticks;

use std::fmt::Write;
use zepto_cluster::topology::FeedPosition;
use zepto_core::{Epoch, Incarnation, NodeId, PartitionId, ProducerId};
use zepto_protocol::message::{
    Emptied, Gaps, MessageError, Request, Response, Retention, SecondCluster, SnapshotList, encode,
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
fn add<M>(text: &mut String, messages: Vec<M>, decode: fn(&[u8]) -> Result<M, MessageError>)
where
    M: serde::Serialize + PartialEq + core::fmt::Debug,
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
        vec![Response::Gaps(Gaps { lost: vec![emptied], returning: 303, generation: 304 })],
    );
    let of_recovery = (vec![Request::DecideAlone { lost: vec!["a".into()] }], Vec::new());
    let of_report = (
        vec![Request::Report { with_snapshots: true }],
        vec![
            Response::Report { report: vec![1, 2], snapshots: SnapshotList::default() },
            Response::Unsupported { why: "a".into() },
        ],
    );
    let of_news = (Vec::new(), vec![Response::SamePlacement { cluster: 303, symbols: 302 }]);
    let retention =
        Retention { rows_per_series_max: Some(300), bytes_max: Some(301), age_max_ns: Some(302) };
    let of_retention = (vec![Request::Retention], vec![Response::Retention(retention)]);
    let [node, address, seed] = ["a", "b", "c"].map(String::from);
    let second = Box::new(SecondCluster { node, address, first: 1, second: 2, seed });
    let of_second = (vec![Request::NoteSecondCluster(second)], vec![Response::Noted]);
    let later = [
        cluster::of_feeds(),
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
            of_report,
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
        add(&mut text, requests, Request::decode);
        add(&mut text, responses, Response::decode);
    }
    let found = concat!(env!("CARGO_TARGET_TMPDIR"), "/golden.txt");
    std::fs::write(found, &text).expect("a writable folder");
    assert!(text == include_str!("golden.txt"), "the messages now have the bytes in {found}");
}
