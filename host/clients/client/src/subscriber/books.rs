//! Keeps the [`LiveBook`] of each symbol of a subscriber, and reads stale ones in the background.

use super::{Event, Gap, GapReason, Subscriber, SubscriberOptions};
use crate::connection::ask::{TRY_PAUSES, impossible};
use crate::market::live::StoredBook;
use crate::market::{BookKind, LiveBook};
use crate::query::Series;
use crate::scan::Symbols;
use crate::task::{Task, spawn};
use crate::{Client, ClientError, Tick};
use core::time::Duration;
use futures_util::future::try_join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use tokio::time::{Instant, sleep};
use zepto_core::symbols::{for_cluster, for_programs};
use zepto_transport::waiting::Poller;

/// The most books that are read at once.
const READS_MAX: usize = 8;
/// After a read, its symbol rests for as long as the read took, within these bounds. So a
/// feed with many late ticks does not keep an owner busy.
const REST_MIN: Duration = Duration::from_millis(20);
const REST_MAX: Duration = Duration::from_secs(1);

/// What the task of a symbol tells the subscriber.
enum Report {
    Read(Box<StoredBook>),
    /// The symbol may be read again.
    Rested,
}

/// The task that reads one book. Dropping it also drops a result that is on its way.
struct Read {
    reports: Receiver<Report>,
    _task: Task,
}

/// How stored books are read.
#[derive(Clone)]
struct Reader {
    client: Client,
    table: u16,
    kind: Option<BookKind>,
    /// Owners must have applied the log up to this index, and so all reported deletions.
    index: u64,
}

pub(super) struct Books {
    /// By the ids that programs use.
    all: BTreeMap<u32, LiveBook>,
    stale: BTreeSet<u32>,
    /// The symbol of the newest task. The next one follows it, so that no symbol starves.
    last_begun: u32,
    tasks: BTreeMap<u32, Read>,
    reader: Reader,
    poller: Arc<Poller>,
    is_interrupted: bool,
}

impl Client {
    /// Subscribes, and keeps the book of each symbol: [`Subscriber::book`] has the stored ticks and
    /// all delivered ones. The kinds that change books are delivered beside those of the options.
    ///
    /// ```no_run
    /// use zepto_client::SubscriberOptions;
    /// use zepto_client::market::BookState;
    ///
    /// # async fn example(client: zepto_client::Client) -> Result<(), zepto_client::ClientError> {
    /// let mut subscriber = client.live_books(SubscriberOptions::of(["ES", "NQ"]), None).await?;
    /// loop {
    ///     for live in subscriber.books().filter(|live| live.state() == BookState::Complete) {
    ///         println!("{}: {:?}", live.name(), live.book().quote());
    ///     }
    ///     subscriber.next().await;
    /// }
    /// # }
    /// ```
    ///
    /// # Errors
    /// Those of [`Client::subscriber`] and [`Client::scan`]. The options must have no start time.
    pub async fn live_books(
        &self,
        mut options: SubscriberOptions,
        kind: Option<BookKind>,
    ) -> Result<Subscriber, ClientError> {
        if options.from_ns.is_some() {
            let text = "a live book begins with all stored ticks; give no start time";
            return Err(impossible(text.into()));
        }
        options.kinds = options.kinds.union(BookKind::needs(None));
        // The books are read after this, so they reach the first sequences of the subscriber.
        let mut subscriber = self.subscriber(options.clone()).await?;
        let symbols = match options.symbols {
            Symbols::All => self.list_symbols("").await?,
            Symbols::Prefix(prefix) => self.list_symbols(&prefix).await?,
            Symbols::Named(names) => {
                self.known_ids(&names).await?.into_iter().map(for_programs).zip(names).collect()
            }
        };
        let index = subscriber.deletions.delivered_index();
        let reader = Reader { client: self.for_subscriber(), table: options.table, kind, index };
        let mut books = Books::new(reader, Arc::clone(&subscriber.poller));
        for some in symbols.chunks(READS_MAX) {
            let mut reads = Vec::new();
            for (_, name) in some {
                reads.push(books.reader.read(name, 0));
            }
            for ((symbol, _), stored) in some.iter().zip(try_join_all(reads).await?) {
                let mut live = LiveBook::new(*symbol, false);
                live.begin_read();
                live.end_read(stored);
                books.all.insert(*symbol, live);
            }
        }
        subscriber.books = Some(Box::new(books));
        Ok(subscriber)
    }
}

impl Subscriber {
    /// The book of a symbol after all events so far, for a subscriber of [`Client::live_books`].
    pub fn book(&self, symbol: u32) -> Option<&LiveBook> {
        self.books.as_ref()?.all.get(&symbol)
    }

    /// All such books, in the order of their symbols' ids.
    pub fn books(&self) -> impl Iterator<Item = &LiveBook> {
        self.books.iter().flat_map(|books| books.all.values())
    }
}

impl Reader {
    /// Reads a book that has at least the ticks below the sequence `end`. An owner may deliver a
    /// tick shortly before its reads include it.
    async fn read(&self, name: &str, end: u64) -> Result<StoredBook, ClientError> {
        let series = Series { table: self.table, ..name.into() };
        let until = Instant::now() + self.client.timeout;
        while Instant::now() < until {
            match self.client.stored_book(&series, self.kind, self.index, end).await? {
                Some(stored) => return Ok(stored),
                None => sleep(REST_MIN).await,
            }
        }
        Err(ClientError::NotReady(format!("the owner of {name:?} is behind its subscriber")))
    }

    async fn read_patiently(&self, symbol: u32, end: u64) -> StoredBook {
        loop {
            let read = async {
                let name = self.client.symbol_names(&[symbol]).await?.pop().flatten();
                self.read(&name.unwrap_or_default(), end).await
            };
            match read.await {
                Ok(stored) => return stored,
                Err(error) => tracing::warn!(symbol, %error, "a live book is read again"),
            }
            sleep(TRY_PAUSES.longest).await;
        }
    }
}

impl Books {
    fn new(reader: Reader, poller: Arc<Poller>) -> Self {
        Self {
            all: BTreeMap::new(),
            stale: BTreeSet::new(),
            last_begun: 0,
            tasks: BTreeMap::new(),
            reader,
            poller,
            is_interrupted: false,
        }
    }

    /// Installs a book that a task has read.
    pub fn poll(&mut self) -> Option<Event> {
        loop {
            let mut tasks = self.tasks.iter();
            let (symbol, report) =
                tasks.find_map(|(id, read)| Some((*id, read.reports.try_recv().ok()?)))?;
            match report {
                Report::Read(stored) => {
                    if let Some(live) = self.all.get_mut(&symbol)
                        && live.end_read(*stored)
                    {
                        self.stale.extend(live.is_stale().then_some(symbol));
                        return Some(Event::Rebuilt(symbol));
                    }
                }
                Report::Rested => {
                    self.tasks.remove(&symbol);
                    self.begin_reads();
                }
            }
        }
    }

    /// Applies an event before the program gets it.
    pub fn follow(&mut self, event: &Event, ticks: &[Tick]) {
        match event {
            Event::Ticks => self.add(ticks),
            Event::Gap(gap) => self.follow_gap(gap),
            Event::Deleted(deletion) => {
                self.outdate(|symbol| deletion.changes_book_of(symbol), LiveBook::outdate);
            }
            Event::UnknownDeletions => self.outdate(|_| true, LiveBook::outdate),
            Event::Interrupted(_) | Event::Denied(_) | Event::Failed(_) | Event::Resumed => {
                self.is_interrupted = *event != Event::Resumed;
                self.all.values_mut().for_each(|live| live.is_interrupted = self.is_interrupted);
            }
            Event::CaughtUp | Event::Ended | Event::Rebuilt(_) => {}
        }
        self.begin_reads();
    }

    fn add(&mut self, ticks: &[Tick]) {
        for run in ticks.chunk_by(|a, b| a.symbol == b.symbol) {
            let symbol = run[0].symbol;
            let new = || LiveBook::new(symbol, self.is_interrupted);
            let live = self.all.entry(symbol).or_insert_with(new);
            live.add(run);
            if live.is_stale() {
                self.stale.insert(symbol);
            }
        }
    }

    fn follow_gap(&mut self, gap: &Gap) {
        let view = self.reader.client.view();
        let table = self.reader.table;
        let is_hit = |symbol| match gap.symbol {
            Some(named) => symbol == named,
            None => view.partition(table, for_cluster(symbol)).0 == gap.partition,
        };
        match gap.reason {
            GapReason::Dropped => self.outdate(is_hit, LiveBook::outdate),
            GapReason::Lost => self.outdate(is_hit, LiveBook::restart),
        }
    }

    fn outdate(&mut self, is_hit: impl Fn(u32) -> bool, mark: fn(&mut LiveBook)) {
        self.reader.index = self.reader.client.view().index();
        for live in self.all.values_mut().filter(|live| is_hit(live.symbol())) {
            mark(live);
            self.stale.insert(live.symbol());
            self.tasks.remove(&live.symbol());
        }
    }

    fn begin_reads(&mut self) {
        while !self.stale.is_empty() && self.tasks.len() < READS_MAX {
            let mut in_turn =
                self.stale.range(self.last_begun.saturating_add(1)..).chain(&self.stale);
            let Some(&symbol) = in_turn.find(|it| !self.tasks.contains_key(it)) else { return };
            self.stale.remove(&symbol);
            self.last_begun = symbol;
            let end = self.all.get_mut(&symbol).map_or(0, LiveBook::begin_read);
            self.tasks.insert(symbol, self.spawn_read(symbol, end));
        }
    }

    fn spawn_read(&self, symbol: u32, end: u64) -> Read {
        let reader = self.reader.clone();
        let poller = Arc::clone(&self.poller);
        let (sender, reports) = channel();
        let task = spawn(&self.reader.client.inner.runtime, async move {
            let report = |report| {
                if sender.send(report).is_ok() {
                    poller.wake();
                }
            };
            let began = Instant::now();
            let stored = reader.read_patiently(symbol, end).await;
            report(Report::Read(Box::new(stored)));
            sleep(began.elapsed().clamp(REST_MIN, REST_MAX)).await;
            report(Report::Rested);
        });
        Read { reports, _task: Task(task) }
    }
}
