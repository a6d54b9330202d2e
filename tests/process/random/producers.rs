//! Programs that write beside the feeds, into a table of their own: one with a name and sessions,
//! and many that write once and close.

use super::operator::Operator;
use crate::access;
use crate::lanes::{connect, trade};
use std::ops::Range;
use zepto_client::scan::{Selection, Symbols};
use zepto_client::{Durability, ProducerOptions, Tick, TickProducer};
use zepto_core::limits::PRODUCERS_PER_SHARD_MAX;
use zepto_tests::harness::LONG;
use zepto_tests::harness::data::START_NS;

const TABLE: u16 = 1;
const SYMBOLS: u64 = 4;
/// The ticks of each session.
const SESSION_TICKS: u64 = 300;

/// Sends the ticks with these numbers, and waits for them. A number is the time of its tick.
#[track_caller]
fn send(producer: &mut TickProducer, symbols: &[u32], numbers: Range<u64>) {
    for number in numbers {
        let tick = trade(symbols[(number % SYMBOLS) as usize], START_NS + number);
        producer.ingest_wait(&Tick { table: TABLE, ..tick }, LONG).expect("room");
    }
    let account = producer.flush(LONG);
    assert_eq!(account.settled, account.accepted, "{account:?}");
}

/// A named producer ends with ticks after its position. Others come and go while a node is killed,
/// perhaps more than a shard remembers. Then the named one continues, and begins its next session.
pub fn come_and_go(o: &mut Operator) {
    let (runtime, client) = connect(access::options(&o.site, "root"));
    let client = client.within(LONG);
    let names = Vec::from_iter((0..SYMBOLS).map(|number| format!("P{number}")));
    let symbols = runtime.block_on(client.intern(&names, LONG)).expect("ids");
    let options = ProducerOptions { lane_slots: 64, ..ProducerOptions::default() };
    let open = |session| {
        let level = Durability::Replicated;
        let opening = client.named_producer_in_session("itch", session, level, options);
        runtime.block_on(opening).expect("a producer")
    };
    let commit = |producer: &mut TickProducer, first: u64, position: u64| {
        send(producer, &symbols, first + producer.position()..first + position);
        producer.mark(position).expect("a mark");
        producer.commit(LONG).expect("a commit");
    };

    let mut named = open(1);
    commit(&mut named, 0, SESSION_TICKS / 3);
    send(&mut named, &symbols, SESSION_TICKS / 3..SESSION_TICKS / 2);
    drop(named);

    let guests = *o.rng.pick(&[50, 50, PRODUCERS_PER_SHARD_MAX as u64 + 100]);
    let end = 2 * SESSION_TICKS + guests * SYMBOLS;
    o.note(format!("{guests} producers come and go"));
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for first in (2 * SESSION_TICKS..end).step_by(SYMBOLS as usize) {
                send(&mut client.producer(options), &symbols, first..first + SYMBOLS);
            }
        });
        let node = o.any_node();
        o.dawdle(10 * guests);
        o.kill(&[node]);
        o.start(&[node]);
    });
    o.settle();
    commit(&mut open(1), 0, SESSION_TICKS);
    commit(&mut open(2), SESSION_TICKS, SESSION_TICKS);

    let mut numbers = runtime.block_on(async {
        let all = Selection { table: TABLE, ..Selection::of(Symbols::All) };
        let mut scan = client.scan(all).await.expect("a scan");
        let mut numbers = Vec::new();
        while let Some(block) = scan.next_block().await.expect("a block") {
            numbers.extend(block.ticks().map(|(_, tick)| tick.event_time_ns - START_NS));
        }
        numbers
    });
    numbers.sort_unstable();
    let wrong = numbers.iter().zip(0..).find(|(found, due)| *found != due);
    assert_eq!((wrong, numbers.len() as u64), (None, end), "the producers' ticks are wrong");
    // The other operations count the ticks of all tables.
    let table = TABLE.to_string();
    o.site.run(0, &["delete", "--all-symbols", "--table", &table, "--yes"]).code(0);
}
