//! Subscribers that begin where a read or a replay has ended.

use super::{Program, level, names};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::process::Signal;
use zepto_client::market::{Speed, TradeOptions};
use zepto_client::scan::{Selection, Symbols};
use zepto_client::subscriber::{Event, Position, TickSource};
use zepto_client::{Kind, Subscriber, SubscriberOptions, Tick};
use zepto_tests::harness::SOON;
use zepto_tests::harness::data::START_NS;

fn rows_of(ticks: &[Tick]) -> impl Iterator<Item = u64> {
    ticks.iter().map(|tick| tick.user[0])
}

#[track_caller]
fn assert_each_once(mut rows: Vec<u64>, wanted: impl Iterator<Item = u64>) {
    rows.sort_unstable();
    assert_eq!(rows, Vec::from_iter(wanted));
}

impl Program {
    fn resume(&self, options: &SubscriberOptions, position: &Position) -> Subscriber {
        let saved = position.to_string().parse().expect("a position");
        let begun = self.client.subscriber_from(options.clone(), &saved);
        self.runtime.block_on(begun).expect("a subscriber")
    }

    /// The rows after a position, for a program that is started again after each 37 ticks.
    fn rows_after(&self, options: &SubscriberOptions, mut position: Position) -> Vec<u64> {
        let mut rows = Vec::new();
        loop {
            let mut subscriber = self.resume(options, &position);
            let end = rows.len() + 37;
            while rows.len() < end {
                match subscriber.wait(SOON) {
                    Some(Event::CaughtUp) => return rows,
                    event => assert_eq!(event, Some(Event::Ticks)),
                }
                let handled = end - rows.len();
                rows.extend(rows_of(subscriber.ticks()).take(handled));
                position = subscriber.position_after(handled);
            }
        }
    }
}

#[test]
fn subscriber_after_a_scan_gets_exactly_the_other_ticks() {
    let mut program = Program::with_nodes(1);
    let prefix = Symbols::Prefix("fx:".into());
    let position_of = |program: &Program, selection| {
        program.runtime.block_on(program.client.scan(selection)).unwrap().position()
    };
    let of_nothing = position_of(&program, Selection::of(prefix.clone()));
    program.send(&names(0..3), 100..400);
    let of_all = position_of(&program, Selection::of(prefix.clone()));
    let of_early = position_of(&program, Selection::of(prefix.clone()).during(..START_NS + 4));

    program.send(&names(0..30), 0..100);

    let options = SubscriberOptions::of(prefix);
    assert_each_once(program.rows_after(&options, of_nothing), 0..400);
    assert_each_once(program.rows_after(&options, of_all), 0..100);
    assert_each_once(program.rows_after(&options, of_early), (0..100).chain(200..400));
}

#[test]
fn subscriber_continues_after_a_book_and_after_limited_trades() {
    let mut program = Program::with_nodes(1);
    let trades = (100..200).map(|row| Tick { kind: Kind::TRADE, size: 1, ..level(row) });
    program.send_ticks(&names(0..1), trades);
    let (of_book, of_trades) = program.runtime.block_on(async {
        let options = TradeOptions { quotes: None, limit: Some(70) };
        let mut trades = program.client.trades("fx:0", .., options).await.unwrap();
        trades.all().await.unwrap();
        let book = program.client.book_with_position("fx:0", ..u64::MAX, None).await;
        (book.unwrap().1, trades.position())
    });

    program.send(&names(0..1), 0..10);

    let options = SubscriberOptions::of("fx:0");
    assert_each_once(program.rows_after(&options, of_book), 0..10);
    assert_each_once(program.rows_after(&options, of_trades), (0..10).chain(170..200));
}

#[test]
fn position_holds_when_symbols_are_added() {
    let mut program = Program::with_nodes(1);
    program.send(&names(0..40), 0..200);
    program.send(&names(40..80), 200..400);
    let options =
        |from_ns, count| SubscriberOptions { from_ns, ..SubscriberOptions::of(names(0..count)) };
    let [of_past, of_now] = [Some(0), None].map(|from_ns| {
        let begun = program.client.subscriber(options(from_ns, 40));
        let mut subscriber = program.runtime.block_on(begun).unwrap();
        while from_ns.is_some() && subscriber.wait(SOON).unwrap() != Event::CaughtUp {}
        subscriber.position()
    });

    program.send(&names(0..40), 400..500);
    program.send(&names(40..80), 500..600);

    assert_each_once(program.rows_after(&options(Some(0), 80), of_past), 200..600);
    assert_each_once(program.rows_after(&options(None, 80), of_now), 400..500);
}

#[test]
fn replay_goes_on_live_in_its_order_across_restarts_and_a_failover() {
    let mut program = Program::with_nodes(3);
    program.send(&names(0..12), 100..600);
    let options = SubscriberOptions::of(names(0..12));
    let mut stored = Vec::new();
    let position = program.runtime.block_on(async {
        let mut replay = program.client.replay(Selection::of(names(0..12))).await.unwrap();
        while let Some(ticks) = replay.next_ticks().await.unwrap() {
            stored.extend(rows_of(ticks));
        }
        program.client.replay_and_follow(options.clone()).await.unwrap().position()
    });

    program.site.end([2], Signal::KILL);
    program.send(&names(0..12), 0..100);

    let rows = program.rows_after(&options, position);
    assert_eq!(rows[..500], stored);
    assert_each_once(rows, 0..600);
}

#[test]
fn paced_replay_wakes_its_descriptor_and_continues_its_cut() {
    let mut program = Program::with_nodes(1);
    program.send(&names(0..3), 0..300);
    let selection = Selection::of(names(0..3));
    let mut first = program.runtime.block_on(program.client.replay(selection.clone())).unwrap();
    program.runtime.block_on(first.next());
    let mut rows = Vec::from_iter(rows_of(first.ticks()).take(70));
    let position = first.position_after(70).unwrap();
    program.send(&names(0..3), 300..400);

    let rest = program.runtime.block_on(program.client.replay_from(selection.clone(), &position));
    let mut rest = rest.unwrap().at_speed(Speed::new(1e-7).unwrap());
    loop {
        let watched = PollFd::from_borrowed_fd(rest.descriptor().unwrap(), PollFlags::IN);
        assert_eq!(poll(&mut [watched], Some(&SOON.try_into().unwrap())), Ok(1));
        match rest.poll() {
            Some(Event::Ticks) => rows.extend(rows_of(rest.ticks())),
            None => {}
            Some(end) => break assert_eq!(end, Event::Ended),
        }
    }

    assert_each_once(rows, 0..300);
    let end = rest.position().unwrap();
    let mut none = program.runtime.block_on(program.client.replay_from(selection, &end)).unwrap();
    assert_eq!(program.runtime.block_on(none.next()), Event::Ended);
}

#[test]
fn continued_replay_tells_that_ticks_are_gone() {
    let mut program = Program::with_nodes(1);
    program.send(&names(0..3), 0..300);
    let selection = Selection::of(names(0..3));
    let replay = program.runtime.block_on(program.client.replay(selection.clone())).unwrap();
    let position = replay.position().unwrap();

    program.site.run(0, &["delete", "fx:1", "--yes"]).code(0);

    let continued = program.runtime.block_on(program.client.replay_from(selection, &position));
    assert!(continued.unwrap_err().to_string().contains("were deleted"));
    let mut subscriber = program.resume(&SubscriberOptions::of(names(0..3)), &position);
    assert!(matches!(subscriber.wait(SOON), Some(Event::Deleted(_))));
    assert!(matches!(subscriber.wait(SOON), Some(Event::Gap(_))));
    let mut ticks = 0;
    while subscriber.wait(SOON).unwrap() != Event::CaughtUp {
        ticks += subscriber.ticks().len();
    }
    assert_eq!(ticks, 200);
}

#[test]
fn replay_command_follows_new_ticks_and_symbols() {
    let mut program = Program::with_nodes(1);
    program.send(&names(0..3), 100..400);
    let stored = program.site.run(0, &["replay", "fx:*", "--csv"]).code(0).stdout;
    let at = &program.site.nodes[0].address;
    let following =
        program.site.spawn(&["replay", "fx:*", "--csv", "--follow", "--limit=400", "--at", at]);
    following.wait_for("new ones follow", SOON);

    program.send(&names(0..9), 0..100);

    let output = following.wait(SOON).code(0).stdout;
    assert_eq!(output.strip_prefix(&stored).unwrap().lines().count(), 100);
}
