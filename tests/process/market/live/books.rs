//! At rest, a live book equals the stored one.

use super::{Program, level, names};
use core::time::Duration;
use rustix::process::Signal;
use serde_json::Value;
use zepto_client::market::word::{self, mark, side};
use zepto_client::market::{BookError, BookKind, BookState, LiveBook};
use zepto_client::scan::Symbols;
use zepto_client::subscriber::Event;
use zepto_client::{Client, Kind, Subscriber, SubscriberOptions, Tick};
use zepto_core::hash::mix;
use zepto_tests::harness::{LONG, SOON, eventually};

/// An event of one of a few orders. A cancellation that counts twice changes the book.
fn order(row: u64) -> Tick {
    let random = mix(!row);
    let (action, size) = if random & 1 == 0 { (mark::ADD, 9) } else { (mark::CANCEL, 1) };
    let user = [row, word::of(action, side::BUY, 1 + (random >> 8) % 60)];
    Tick { kind: Kind::OTHER, size, user, ..level(row) }
}

fn best_price(row: u64) -> Tick {
    Tick { user: [row, word::of(mark::BEST, 0, 0)], ..level(row) }
}

impl Program {
    fn live_books(&self, kind: Option<BookKind>) -> Subscriber {
        let options = SubscriberOptions::of(Symbols::Prefix("fx:".into()));
        self.runtime.block_on(self.client.live_books(options, kind)).expect("live books")
    }

    /// Takes events until there are `count` books that equal the stored ones, and returns them.
    #[track_caller]
    fn wait_equal(&self, subscriber: &mut Subscriber, count: usize) -> Vec<Event> {
        let is_equal = |live: &LiveBook| {
            let read =
                |client: &Client| self.runtime.block_on(client.book(live.name(), ..u64::MAX, None));
            read(&self.client.allowing_gaps()).is_ok_and(|stored| {
                let is_whole = read(&self.client).is_ok();
                let state = if is_whole { BookState::Complete } else { BookState::LacksBeginning };
                let book = live.book();
                live.state() == state
                    && book.bids().eq(stored.bids())
                    && book.asks().eq(stored.asks())
            })
        };
        let mut events = Vec::new();
        eventually("equal books", LONG, || {
            events.extend(core::iter::from_fn(|| subscriber.wait(Duration::from_millis(50))));
            (subscriber.books().count() == count && subscriber.books().all(is_equal)).then_some(())
        });
        events
    }
}

#[test]
fn live_books_equal_stored_ones_after_late_ticks_deletions_kills_and_moves() {
    let mut program = Program::with_nodes(3);
    let send = |program: &mut Program, round: u64, groups: u32| {
        for (group, tick) in (0..groups).zip([level, order, best_price]) {
            let rows = 900 * round..900 * (round + 1);
            program.send_ticks(&names(3 * group..3 * group + 3), rows.map(tick));
        }
    };
    send(&mut program, 1, 2);
    let mut live = program.live_books(None);

    send(&mut program, 3, 2);
    let events = program.wait_equal(&mut live, 6);
    assert!(
        !events.iter().any(|it| matches!(it, Event::Rebuilt(_))),
        "ticks in order need no read"
    );

    for round in [4, 2, 5, 0] {
        send(&mut program, round, 3);
        while live.poll().is_some() {}
    }
    program.wait_equal(&mut live, 9);

    program.site.run(0, &["delete", "fx:1", "fx:4", "fx:7", "--yes"]).code(0);
    program.wait_equal(&mut live, 9);

    program.site.end([2], Signal::KILL);
    send(&mut program, 7, 3);
    program.wait_equal(&mut live, 9);

    program.site.start([2]);
    send(&mut program, 6, 3);
    program.site.wait_calm();
    send(&mut program, 8, 3);
    program.wait_equal(&mut live, 9);
}

#[test]
fn live_book_tells_an_interruption_and_forgets_lost_ticks() {
    let mut program = Program::with_nodes(1);
    program.send(&names(0..1), 0..20);
    program.site.end([0], Signal::TERM);
    program.site.back_up(0, "journal");
    program.site.start([0]);
    program.site.wait_calm();
    program.send(&names(0..1), 20..500);
    let mut live = program.live_books(None);

    program.site.end([0], Signal::TERM);
    assert!(matches!(live.wait(SOON), Some(Event::Interrupted(_))));
    assert_eq!(live.books().next().unwrap().state(), BookState::Interrupted);
    program.site.put_back(0, "journal");
    program.site.start([0]);

    let events = program.wait_equal(&mut live, 1);
    assert!(events.iter().any(|event| matches!(event, Event::Gap(_))), "{events:?}");
}

#[test]
fn unmarked_ticks_give_a_live_book_only_with_a_kind() {
    let mut program = Program::with_nodes(1);
    program.send(&names(0..1), 0..0);
    let both = [None, Some(BookKind::Top)].map(|kind| program.live_books(kind));

    program.send_ticks(&names(0..1), (0..99).map(|row| Tick { user: [0; 2], ..level(row) }));

    let states = [BookState::Invalid(BookError::TopOrLevels), BookState::Complete];
    for (mut live, state) in both.into_iter().zip(states) {
        while live.books().any(|book| book.state() != state) {
            live.wait(SOON).expect("an event");
        }
    }
    program.site.run(0, &["watch", "fx:0", "--book"]).code(1).reports(&["--book takes top"]);
}

#[test]
fn watch_prints_the_book_of_the_query() {
    let mut program = Program::with_nodes(1);
    program.send(&names(0..1), 100..200);
    let at = &program.site.nodes[0].address;
    let watching = program.site.spawn(&["watch", "fx:0", "--book", "--json", "--at", at]);
    watching.wait_for("watching", SOON);

    program.send(&names(0..1), 0..100);

    let mut stored = program
        .site
        .run(0, &["query", "book", "fx:0", "--json", "--depth=10", "--allow-gaps"])
        .json();
    stored["state"] = "lacks_beginning".into();
    eventually("the stored book", SOON, || {
        let last = serde_json::from_str::<Value>(watching.stdout().lines().last()?).ok();
        last.filter(|last| *last == stored)
    });
    watching.signal(Signal::INT);
    watching.wait(SOON).code(0);
}
