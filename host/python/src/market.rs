//! Books, quotes, trades, bars, the last ticks and replays.

use crate::connection::Connection;
use crate::each_symbol::{Gathered, gather};
use crate::errors::{InputError, invalid, of_argument, of_scan};
use crate::position::{Positions, text_of};
use crate::room::check_intervals;
use crate::rows::{Joiner, batch_of};
use crate::runtime::{ProcessLocal, wait};
use crate::timeout::Watchdog;
use crate::values::{Batch, Filter, Late, batch, late};
use core::num::NonZeroUsize;
use core::time::Duration;
use pyo3::prelude::*;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::{Mutex, Notify};
use zepto_arrow::{LateTimes, answers};
use zepto_client::Client;
use zepto_client::market::{
    self, BarOptions, BookError, BookKind, DepthOptions, Fill, Flaws, JoinOptions, MarketError,
    QuoteOptions, QuotePrice, Speed, TradeOptions, TradePage,
};
use zepto_client::query::{Calendar, CalendarError, Series, Session};
use zepto_client::scan::{ColumnSet, Selection};
use zepto_client::subscriber::TickSource;
use zepto_console::argument::{parse_offset, parse_wait, parse_zone, show_time};

/// The most ticks in a batch of a replay. Python pays for each batch, and Arrow for its names.
const REPLAY_BATCH_TICKS: NonZeroUsize = NonZeroUsize::new(1 << 16).expect("it is not zero");

/// Where intervals begin: `zepto_client._arguments.Intervals`.
#[derive(FromPyObject)]
pub(crate) struct Intervals {
    length: String,
    offset: Option<String>,
    session: Option<String>,
    zone: String,
}

/// From Python: the tolerance of a join, the times of later quotes, and the kind of book.
type Join = (Option<String>, Vec<String>, Option<String>);
/// For Python: the rows, the counts of times that Arrow cannot hold, and the warnings about the
/// book.
pub(crate) type Answer = (Vec<Batch>, Late, Vec<String>);

pub(crate) fn warnings(flaws: Flaws) -> Vec<String> {
    flaws.warnings(show_time)
}

/// The calendar, and the name of its zone as Arrow needs it.
fn calendar(
    Intervals { length, offset, session, zone }: &Intervals,
) -> PyResult<(Calendar, String)> {
    let length = length.parse().map_err(invalid::<CalendarError>("interval"))?;
    let session = session.as_deref().map(str::parse::<Session>).transpose();
    let session = session.map_err(invalid("session"))?;
    let offset = offset.as_deref().map(parse_offset).transpose().map_err(invalid("offset"))?;
    let zone = parse_zone(zone).map_err(invalid("timezone"))?;
    let zone = zone.iana_name().unwrap_or("UTC");
    let calendar = Calendar::of(length, Duration::from_nanos(offset.unwrap_or(0)), zone);
    let calendar = calendar.map_err(invalid("offset"))?;
    Ok((session.into_iter().fold(calendar, Calendar::during), zone.to_owned()))
}

/// The value that an argument names.
fn named<T: Copy>(argument: &str, name: Option<&str>, all: &[(&str, T)]) -> PyResult<Option<T>> {
    let Some(name) = name else { return Ok(None) };
    let found = all.iter().find(|(other, _)| *other == name).map(|(_, value)| Some(*value));
    found.ok_or_else(|| {
        let names = Vec::from_iter(all.iter().map(|(name, _)| name));
        of_argument(argument, format!("{argument}={name:?}: give one of {names:?}"))
    })
}

pub(crate) fn speed_of(factor: Option<f64>) -> PyResult<Option<Speed>> {
    let wrong = || invalid("speed")("give a number above zero, or None");
    factor.map(|factor| Speed::new(factor).ok_or_else(wrong)).transpose()
}

pub(crate) fn book_kind(name: Option<&str>) -> PyResult<Option<BookKind>> {
    use BookKind::{Levels, Orders, Top};
    named("book", name, &[("top", Top), ("levels", Levels), ("orders", Orders)])
}

/// As [`Connection::ask`], for a call that needs a book, or that has a venue.
fn ask<T: Send, F: Future<Output = Result<T, MarketError>> + Send>(
    py: Python<'_>,
    connection: &Connection,
    filter: &Filter,
    question: impl Fn(Client) -> F + Sync,
) -> PyResult<T> {
    let answer = connection.ask(py, |client| {
        let asked = question(filter.counting(client));
        async move {
            match asked.await {
                Ok(answer) => Ok(Ok(answer)),
                Err(MarketError::Book(why)) => Ok(Err(why)),
                Err(MarketError::Client(error)) => Err(error),
            }
        }
    });
    answer?.map_err(of_book)
}

/// Why ticks give no book, with the argument that helps.
pub(crate) fn of_book(why: BookError) -> PyErr {
    of_book_in(None, &why)
}

/// As [`of_book`], for one of many symbols.
pub(crate) fn of_book_in(symbol: Option<&String>, why: &BookError) -> PyErr {
    let text = symbol.map_or_else(|| why.to_string(), |symbol| format!("{symbol}: {why}"));
    match why {
        BookError::TopOrLevels => {
            of_argument("book", format!("{text}; give book=\"top\" or \"levels\""))
        }
        BookError::Mixed => {
            of_argument("book", format!("{text}; give book=\"orders\", \"top\" or \"levels\""))
        }
        BookError::Markouts => of_argument("after", format!("after: {why}")),
        _ => InputError::new_err(text),
    }
}

/// The book, and the position of the read.
#[pyfunction]
pub(crate) fn book(
    py: Python<'_>,
    connection: &Connection,
    filter: Filter,
    depth: Option<usize>,
    book: Option<&str>,
) -> PyResult<(Answer, String)> {
    let series = filter.series()?;
    let kind = book_kind(book)?;
    let to_ns = filter.times().end;
    let series = &series;
    let (book, position) = ask(py, connection, &filter, |client| async move {
        client.book_with_position(series.clone(), ..to_ns, kind).await
    })?;
    let rows = batch(answers::book(&book, depth.unwrap_or(usize::MAX)))?;
    Ok(((vec![rows], (0, 0), warnings(book.flaws())), position.to_string()))
}

#[pyfunction]
pub(crate) fn quotes(
    py: Python<'_>,
    connection: &Connection,
    filter: Filter,
    intervals: Option<Intervals>,
    book: Option<&str>,
) -> PyResult<Answer> {
    let (every, zone) = intervals.as_ref().map(calendar).transpose()?.unzip();
    every.iter().try_for_each(|it| check_intervals(filter.times(), it)).map_err(of_scan)?;
    let book = book_kind(book)?;
    let open = |client: Client, series: Series| {
        let options = QuoteOptions { book, every: every.clone(), limit: None };
        let times = filter.times();
        async move { client.quotes(series, times, options).await }
    };
    let zone = zone.as_deref().unwrap_or("UTC");
    Ok(gather(py, connection, &filter, open, |rows| answers::quotes("", rows, zone))?.answer)
}

#[pyfunction]
pub(crate) fn depths(
    py: Python<'_>,
    connection: &Connection,
    filter: Filter,
    intervals: Intervals,
    levels: Option<usize>,
    book: Option<&str>,
) -> PyResult<Answer> {
    let (every, zone) = calendar(&intervals)?;
    check_intervals(filter.times(), &every).map_err(of_scan)?;
    let options = DepthOptions { book: book_kind(book)?, levels, limit: None };
    let open = |client: Client, series: Series| {
        let times = filter.times();
        let every = every.clone();
        async move { client.depths(series, times, every, options).await }
    };
    Ok(gather(py, connection, &filter, open, |rows| answers::depths("", rows, &zone))?.answer)
}

/// No quotes, for their columns.
#[pyfunction]
pub(crate) fn no_quotes() -> PyResult<Batch> {
    batch(answers::quotes("", &[], "UTC"))
}

/// The trades, and the position of the read.
#[pyfunction]
pub(crate) fn trades(
    py: Python<'_>,
    connection: &Connection,
    filter: Filter,
    join: Option<Join>,
    with_conditions: bool,
) -> PyResult<(Answer, String)> {
    let options = |(tolerance, after, book): Join| {
        let tolerance = tolerance.as_deref().map(parse_wait).transpose();
        let after = after.iter().map(|text| parse_wait(text)).collect::<Result<_, _>>();
        PyResult::Ok(JoinOptions {
            book: book_kind(book.as_deref())?,
            tolerance: tolerance.map_err(invalid("tolerance"))?,
            after: after.map_err(invalid("after"))?,
        })
    };
    let quotes = join.map(options).transpose()?;
    // Even if no symbol is selected, they name the columns.
    quotes.iter().try_for_each(JoinOptions::check).map_err(of_book)?;
    let open = |client: Client, series: Series| {
        let options = TradeOptions { quotes: quotes.clone(), limit: None };
        let times = filter.times();
        async move { client.trades(series, times, options).await }
    };
    let endings = quotes.as_ref().map(JoinOptions::endings).unwrap_or_default();
    // Without a symbol, the page has no lists of quotes, but the batch needs their columns.
    let empty = TradePage { trades: Vec::new(), quotes: vec![Vec::new(); endings.len()] };
    let convert = |page: &TradePage| {
        let page = if page.trades.is_empty() { &empty } else { page };
        answers::trades("", page, &endings, with_conditions)
    };
    let Gathered { answer, position } = gather(py, connection, &filter, open, convert)?;
    Ok((answer, position.unwrap_or_default()))
}

#[pyfunction]
pub(crate) fn bars(
    py: Python<'_>,
    connection: &Connection,
    filter: Filter,
    intervals: Intervals,
    fill: Option<&str>,
    price: Option<&str>,
    book: Option<&str>,
) -> PyResult<Answer> {
    use QuotePrice::{Ask, Bid, Mid};
    let options = BarOptions {
        fill: named("fill", fill, &[("previous", Fill::Previous), ("empty", Fill::Empty)])?,
        price: named("price", price, &[("bid", Bid), ("ask", Ask), ("mid", Mid)])?,
        book: book_kind(book)?,
        limit: None,
    };
    let (calendar, zone) = calendar(&intervals)?;
    if fill.is_some() {
        check_intervals(filter.times(), &calendar).map_err(of_scan)?;
    }
    let open = |client: Client, series: Series| {
        let times = filter.times();
        let calendar = calendar.clone();
        async move { client.bars_with(series, times, calendar, options).await }
    };
    Ok(gather(py, connection, &filter, open, |rows| answers::bars("", rows, &zone))?.answer)
}

#[pyfunction]
pub(crate) fn last_n(
    py: Python<'_>,
    connection: &Connection,
    filter: Filter,
    count: usize,
) -> PyResult<(Batch, Late)> {
    let series = filter.series()?;
    let client = filter.counting(connection.client()?);
    let ticks = connection.ask(py, |_| client.last_n(series.clone(), filter.times(), count))?;
    let made = answers::ticks(&ticks, |_| &series.symbol, ColumnSet::ALL);
    Ok((batch(made)?, late(LateTimes::of_ticks(&ticks))))
}

/// Ends one wait of a replay, also before it has begun.
#[pyclass(frozen)]
pub(crate) struct Stop(Notify);

#[pymethods]
impl Stop {
    #[new]
    fn new() -> Self {
        Self(Notify::new())
    }

    fn set(&self) {
        self.0.notify_one();
    }
}

#[pyclass(frozen)]
pub(crate) struct Replay(ProcessLocal<ReplayState>);

struct ReplayState {
    replay: Mutex<market::Replay>,
    watchdog: Watchdog,
    /// Notified by [`Replay::wake`].
    woken: Notify,
    is_joined: bool,
    columns: ColumnSet,
    /// Whether the last ticks of the replay still have to become rows, after an interruption.
    is_held: AtomicBool,
}

#[pymethods]
impl Replay {
    #[new]
    fn new(
        py: Python<'_>,
        connection: &Connection,
        filter: Filter,
        speed: Option<f64>,
        position: Option<&str>,
        columns: Vec<String>,
    ) -> PyResult<Self> {
        let speed = speed_of(speed)?;
        let saved = position.map(Positions::parse).transpose()?.unwrap_or_default();
        let (selection, is_joined) = filter.joined(py, connection)?;
        let columns = zepto_arrow::columns_named(&columns);
        // A position needs the sequences.
        let selection = Selection { columns: columns | ColumnSet::SEQUENCE, ..selection };
        let replay = match &saved.all[..] {
            [] => connection.ask(py, |client| client.replay(selection.clone()))?,
            [one] => connection.ask(py, |client| client.replay_from(selection.clone(), one))?,
            _ => return Err(invalid("position")("it is of a subscription; give it to subscribe")),
        };
        let replay = speed.into_iter().fold(replay, market::Replay::at_speed);
        Ok(Self(ProcessLocal::new(ReplayState {
            replay: Mutex::new(replay.in_batches_of(REPLAY_BATCH_TICKS)),
            watchdog: connection.watchdog()?.clone(),
            woken: Notify::new(),
            is_joined,
            columns,
            is_held: AtomicBool::new(false),
        })))
    }

    /// Waits until ticks are due. Returns false at the end, after `stop`, and after [`Self::wake`].
    fn wait(&self, py: Python<'_>, stop: &Stop) -> PyResult<bool> {
        let ReplayState { replay, watchdog, woken, is_held, .. } = self.0.get()?;
        if is_held.load(Ordering::Relaxed) {
            return Ok(true);
        }
        let due = async {
            tokio::select! {
                biased;
                () = woken.notified() => Ok(false),
                () = stop.0.notified() => Ok(false),
                due = async { replay.lock().await.wait().await } => due,
            }
        };
        wait(py, watchdog.guard(due))?.map_err(of_scan)
    }

    fn position(&self, py: Python<'_>) -> PyResult<String> {
        let ReplayState { replay, is_joined, is_held, .. } = self.0.get()?;
        let taken = if is_held.load(Ordering::Relaxed) { 0 } else { usize::MAX };
        let position = wait(py, async { replay.lock().await.position_after(taken) })?;
        let position = position.map_err(of_scan)?;
        Ok(text_of([position], *is_joined))
    }

    /// Ends a wait. In a forked child, there is none.
    fn wake(&self) {
        if let Ok(ReplayState { woken, .. }) = self.0.get() {
            woken.notify_one();
        }
    }

    /// The ticks that are due, after a wait.
    fn take(&self, py: Python<'_>) -> PyResult<(Batch, Late)> {
        let ReplayState { replay, columns, .. } = self.0.get()?;
        let take = async {
            let mut replay = replay.lock().await;
            replay.next_ticks().await?;
            let made = answers::ticks(replay.ticks(), |id| &replay.names()[&id], *columns);
            Ok((made, LateTimes::of_ticks(replay.ticks())))
        };
        let (made, times) = wait(py, take)?.map_err(of_scan)?;
        Ok((batch(made)?, late(times)))
    }

    /// As [`Self::take`], for the rows that those ticks complete. There may be none.
    fn take_rows(&self, py: Python<'_>, joiner: &Joiner) -> PyResult<(Batch, Late)> {
        let ReplayState { replay, is_held, .. } = self.0.get()?;
        let take = async {
            let mut replay = replay.lock().await;
            if !is_held.load(Ordering::Relaxed) {
                replay.next_ticks().await.map_err(of_scan)?;
                is_held.store(true, Ordering::Relaxed);
            }
            let names = replay.names();
            let rows = joiner.join(replay.ticks(), |id| names[&id].clone())?.await;
            is_held.store(rows.is_err(), Ordering::Relaxed);
            rows.map_err(of_scan)
        };
        batch_of(wait(py, take)??, &joiner.fields)
    }
}
