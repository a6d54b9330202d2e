//! Two commands feed the same file. One stands still while the other runs.

use crate::access::options;
use crate::lanes::{connect, trade};
use std::path::{Path, PathBuf};
use std::sync::Once;
use tokio::runtime::Runtime;
use zepto_client::blocking::Blocking;
use zepto_client::sending::{Gauges, SendError, Sending};
use zepto_client::{Client, FeedPosition, ProducerOptions, Tick};
use zepto_core::limits::FEED_POSITIONS_MAX;
use zepto_feed::{Feed, FeedError, Options, Origin};
use zepto_load::inputs::Rows;
use zepto_load::pump::{PumpError, Sent, Target, pump};
use zepto_load::route::{Choices, Route};
use zepto_load::start::StartError;
use zepto_tests::harness::data::{HEADER, START_NS};
use zepto_tests::harness::{LONG, Site, run};

/// No multiple of the rows in a batch.
const OLD_ROWS: u64 = 5_000;
const ALL_ROWS: u64 = OLD_ROWS + 20;

/// A node, and a client that takes the steps of a feed one by one.
struct Desk {
    client: Client,
    gauges: Gauges,
    runtime: Runtime,
    site: Site,
}

impl Desk {
    fn new() -> Self {
        let site = Site::small(1).started();
        let (runtime, client) = connect(options(&site, ""));
        Self { client, gauges: Gauges::default(), runtime, site }
    }

    /// Writes the file of a symbol, with a trade at each of these prices.
    fn write(&self, symbol: &str, prices: impl Iterator<Item = u64>) -> PathBuf {
        let file = self.site.path().join(format!("{symbol}.csv"));
        let rows = (START_NS..).zip(prices);
        let rows = rows.map(|(time_ns, price)| format!("{time_ns},{symbol},trade,{price},1\n"));
        std::fs::write(&file, HEADER.to_owned() + &String::from_iter(rows)).expect("a file");
        file
    }

    /// A file that was fed with these flags, and has grown since.
    fn grown(&self, symbol: &str, flags: &[&str]) -> PathBuf {
        self.feed(&self.write(symbol, 1..=OLD_ROWS), flags);
        self.write(symbol, 1..=ALL_ROWS)
    }

    #[track_caller]
    fn feed(&self, file: &Path, flags: &[&str]) {
        self.site.feed_with(file, flags).wait(LONG).code(0);
    }

    fn plan(&self, file: &Path) -> Route<'_> {
        self.try_to_plan(file.to_owned()).expect("a route")
    }

    fn try_to_plan(&self, file: impl Origin + 'static) -> Result<Route<'_>, StartError> {
        let cluster = Blocking { client: &self.client, gauges: &self.gauges };
        Route::find(cluster, Rows::Remembered(Box::new(file)), &Choices::default())
    }

    fn send(&self, route: Route<'_>, mut sent: impl FnMut(Sent<'_>)) -> Result<(), PumpError> {
        let Route { mut feed, mut gate, from, .. } = route;
        let producer = self.client.producer(ProducerOptions { feed: from, ..Default::default() });
        let target = Target { from, ..Target::default() };
        pump(producer, &mut *feed, target, &mut gate, &self.gauges, &mut sent).pumped.end
    }

    fn keep(&self, position: &FeedPosition) {
        self.runtime.block_on(self.client.keep_feed_position(position, LONG)).expect("a position");
    }

    /// Keeps the positions of so many other files.
    fn crowd(&self, files: usize) {
        (0..files).for_each(|_| self.keep(&self.client.new_feed(0, 1)));
    }

    fn stored(&self) -> u64 {
        self.site.summary(0).expect("a summary")["total_ticks"].as_u64().expect("a number")
    }
}

#[test]
fn grown_file_is_stored_once_however_both_commands_feed_it() {
    let desk = Desk::new();
    let mut rows = 0;
    for earlier in ["append", "skip", "replace"] {
        for rival in ["append", "skip"] {
            let file = desk.grown(&format!("{earlier}-{rival}"), &["--overlap", earlier]);
            let suspended = desk.plan(&file);
            desk.feed(&file, &["--overlap", rival]);
            let end = desk.send(suspended, |_| ());
            desk.feed(&file, &[]);
            rows += ALL_ROWS;
            assert_eq!(desk.stored(), rows, "{earlier}, then {rival}");
            assert!(matches!(end, Err(PumpError::Send(SendError::Replaced { .. }))), "{end:?}");
        }
    }
}

#[test]
fn file_is_stored_once_although_its_position_was_pushed_out_meanwhile() {
    let desk = Desk::new();
    let files = [desk.write("new", 1..=ALL_ROWS), desk.grown("grown", &["--overlap", "skip"])];
    let forgotten = desk.grown("forgotten", &[]);
    let suspended = files.each_ref().map(|file| desk.plan(file));
    files.iter().for_each(|file| desk.feed(file, &[]));
    desk.crowd(FEED_POSITIONS_MAX);
    let ends = suspended.map(|route| desk.send(route, |_| ()));
    files.iter().for_each(|file| desk.feed(file, &[]));
    // Its rows have the numbers of a later file in a command.
    desk.feed(&forgotten, &["--rows-from", "7"]);
    assert_eq!(desk.stored(), 3 * ALL_ROWS);
    for end in ends {
        assert!(matches!(end, Err(PumpError::Send(SendError::Forgotten { .. }))), "{end:?}");
    }

    let alone = desk.plan(&desk.write("alone", 1..=ALL_ROWS));
    desk.crowd(10);
    desk.send(alone, |_| ()).expect("a few other files disturb no feed");
    assert_eq!(desk.stored(), 4 * ALL_ROWS);
}

/// The owner knows the number of the edited row, and would take it for a duplicate.
#[test]
fn new_row_that_is_edited_after_a_kill_is_stored() {
    let desk = Desk::new();
    let route = desk.plan(&desk.grown("ES", &[]));
    let mut before_the_end = Vec::new();
    let positions = || desk.runtime.block_on(desk.client.feed_positions(LONG)).expect("positions");
    desk.send(route, |_| before_the_end = positions()).expect("a feed");
    // This is what a kill leaves between the last acknowledgement and the last position.
    before_the_end.iter().for_each(|position| desk.keep(position));
    desk.feed(&desk.write("ES", (1..ALL_ROWS).chain([7])), &[]);
    assert_eq!(desk.stored(), ALL_ROWS + 1);
}

/// A file that another command feeds when it is first opened: after the positions were read.
struct Contested {
    file: PathBuf,
    address: String,
    rival: Once,
}

impl Origin for Contested {
    fn open(&self, options: &Options) -> Result<Box<dyn Feed>, FeedError> {
        let command = ["feed", &self.file.to_string_lossy(), "--to", &self.address];
        self.rival.call_once(|| drop(run(command, LONG).code(0)));
        self.file.open(options)
    }

    fn path(&self) -> Option<&Path> {
        Some(&self.file)
    }
}

/// In a crowded cluster, a feed compares a file whose first rows are stored.
#[test]
fn feed_does_not_compare_a_file_that_another_has_begun_to_append() {
    let desk = Desk::new();
    desk.crowd(FEED_POSITIONS_MAX / 2);
    let file = desk.write("ES", 1..=ALL_ROWS);
    let address = desk.site.nodes[0].address.clone();
    let refused =
        desk.try_to_plan(Contested { file: file.clone(), address, rival: Once::new() }).err();
    assert!(matches!(refused, Some(StartError::Overtaken)), "{refused:?}");
    desk.feed(&file, &[]);
    assert_eq!(desk.stored(), ALL_ROWS);
}

#[test]
fn feed_that_compares_an_edited_file_ends_the_feed_of_its_old_version() {
    let desk = Desk::new();
    for (done, overlap) in (0..).zip(["append", "skip", "replace"]) {
        let from = desk.plan(&desk.write(overlap, 1..=10)).from.expect("a position");
        let producer =
            desk.client.producer(ProducerOptions { feed: Some(from), ..Default::default() });
        let mut old = Sending::new(producer, Some(from), (0, 0), &desk.gauges);
        let symbol = old.symbols(&[overlap.into()], LONG).expect("an id")[0];
        let mut send = |row: u64| {
            let price = (row as i64 + 1) * 1_000_000_000;
            old.take(&Tick { price, size: 1_000_000_000, ..trade(symbol, START_NS + row) })?;
            old.settle(LONG).map(|()| old.producer.account().settled)
        };
        // The position fits no version of the file.
        desk.keep(&FeedPosition { bytes: 1, ..from });
        assert_eq!(send(0).expect("an acknowledgement"), 1);
        desk.feed(&desk.write(overlap, 1..=11), &["--overlap", overlap]);
        assert!(!matches!(send(1), Ok(2)), "{overlap}");
        assert_eq!(desk.stored(), 11 * (done + 1), "{overlap}");
    }
}
