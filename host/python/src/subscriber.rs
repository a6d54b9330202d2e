//! Subscribers that Python polls when their descriptors are readable.
//!
//! Nothing here waits, except for the earlier ticks of a row that began before the subscription.
//! Ticks stay here until they are taken, so an interrupted or cancelled
//! wait loses none.

use crate::errors::{invalid, of_client, of_scan};
use crate::market::of_book;
use crate::position::text_of;
use crate::rows::{Joiner, batch_of};
use crate::runtime::{ProcessLocal, runtime, wait};
use crate::values::{Batch, Late, batch, late};
use pyo3::prelude::*;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::os::fd::AsRawFd as _;
use std::sync::{Mutex, MutexGuard};
use zepto_arrow::LateTimes;
use zepto_client::market::{BookState, LiveBook};
use zepto_client::scan::ColumnSet;
use zepto_client::subscriber::{Event, Gap};
use zepto_client::{ClientError, Tick};
use zepto_core::lock::Lock;

/// Ticks or gaps after which a poll ends. It holds the GIL, for about a millisecond.
const HELD_MAX: usize = 16_384;
/// Gaps of a poll that are told one by one. The loss of a node makes thousands.
const GAPS_SHOWN: usize = 5;

#[pyclass(frozen)]
pub(crate) struct Subscriber(ProcessLocal<Mutex<State>>);

/// What comes before the live ticks.
#[derive(Default)]
pub(crate) struct Past {
    /// How many subscribers have stored ticks left.
    pub behind: usize,
    /// Whether the held or next ticks may be those of a replay, whose order must stay.
    pub may_replay: bool,
    /// As in [`crate::position::Positions`].
    pub is_joined: bool,
}

#[derive(Default)]
struct State {
    /// One subscriber for all named symbols, and one for each prefix.
    subscribers: Vec<zepto_client::Subscriber>,
    past: Past,
    names: BTreeMap<u32, String>,
    /// The reverse of `names`, for live books.
    ids: BTreeMap<String, u32>,
    /// The symbols of rebuilt books. `Some` after any event that may have changed a book's state.
    rebuilt: Option<BTreeSet<String>>,
    ticks: Vec<Tick>,
    late: LateTimes,
    gaps: Vec<Gap>,
    interruption: Option<String>,
    deletions: VecDeque<String>,
    failure: Option<ClientError>,
}

impl State {
    fn learn(&mut self, names: Vec<(u32, String)>) {
        self.ids.extend(names.iter().map(|(id, name)| (name.clone(), *id)));
        self.names.extend(names);
    }

    /// Before the held ticks are taken: fails if the subscription has failed.
    fn check(&mut self) -> PyResult<()> {
        let Self { past, ticks, failure, .. } = self;
        // Other symbols may never pause, so the failure does not wait for their ticks.
        // A replay's failure does: no more ticks come, and held ones would block the position.
        let waits = past.may_replay && !ticks.is_empty();
        if let Some(error) = failure.take_if(|it| !(waits && matches!(it, ClientError::Failed(_))))
        {
            return Err(of_client(error));
        }
        past.may_replay &= past.behind > 0;
        Ok(())
    }

    fn book(&self, symbol: &str) -> Option<&LiveBook> {
        let id = *self.ids.get(symbol)?;
        self.subscribers.iter().find_map(|one| one.book(id))
    }
}

fn no_book(symbol: &str) -> PyErr {
    invalid("symbol")(format!("{symbol:?} has no live book here; symbols() lists those that do"))
}

impl Subscriber {
    pub(crate) fn new(subscribers: Vec<zepto_client::Subscriber>, past: Past) -> Self {
        let books = subscribers.iter().flat_map(|one| one.books());
        let names = books.map(|live| (live.symbol(), live.name().to_owned())).collect();
        let mut state = State { subscribers, past, ..State::default() };
        state.learn(names);
        Self(ProcessLocal::new(Mutex::new(state)))
    }

    fn state(&self) -> PyResult<MutexGuard<'_, State>> {
        Ok(self.0.get()?.locked())
    }
}

#[pymethods]
impl Subscriber {
    fn descriptors(&self) -> PyResult<Vec<i32>> {
        Ok(self.state()?.subscribers.iter().map(|one| one.descriptor().as_raw_fd()).collect())
    }

    /// Makes the descriptors readable. In a forked child, nothing waits for them.
    fn wake(&self) {
        if let Ok(state) = self.state() {
            state.subscribers.iter().for_each(|one| one.waker().wake());
        }
    }

    /// Collects what has arrived. Returns the ids whose names it must [`learn`](Self::learn).
    fn poll(&self, py: Python<'_>) -> PyResult<Vec<u32>> {
        let State {
            subscribers,
            past,
            rebuilt,
            names,
            ticks,
            late,
            gaps,
            interruption,
            deletions,
            failure,
            ..
        } = &mut *self.state()?;
        let _entered = runtime(py)?.enter();
        let held = ticks.len();
        // Rotate the subscribers, so that a busy one does not starve the others.
        subscribers.rotate_left(1);
        for subscriber in subscribers {
            loop {
                if ticks.len().max(gaps.len()) >= HELD_MAX {
                    subscriber.waker().wake();
                    break;
                }
                let event = subscriber.poll();
                if !matches!(event, None | Some(Event::Ticks)) {
                    rebuilt.get_or_insert_default();
                }
                match event {
                    Some(Event::Ticks) => ticks.extend(subscriber.ticks()),
                    Some(Event::Gap(gap)) => gaps.push(gap),
                    Some(Event::CaughtUp) => past.behind = past.behind.saturating_sub(1),
                    Some(Event::Interrupted(why)) => *interruption = Some(why),
                    Some(Event::Deleted(deletion)) => deletions.push_back(deletion.to_string()),
                    Some(Event::UnknownDeletions) => {
                        deletions.push_back(Event::UNKNOWN_DELETIONS.into())
                    }
                    Some(Event::Denied(why)) => *failure = Some(ClientError::Denied(why)),
                    Some(Event::Failed(why)) => {
                        *failure = Some(ClientError::Failed(why));
                    }
                    Some(Event::Rebuilt(id)) => {
                        let name = subscriber.book(id).map(|live| live.name().to_owned());
                        rebuilt.get_or_insert_default().extend(name);
                    }
                    Some(_) => {}
                    None => break,
                }
            }
        }
        *late += LateTimes::of_ticks(&ticks[held..]);
        // Group the ticks by symbol. The stable sort keeps the order within a symbol, and no order
        // between symbols is promised after a replay.
        if !past.may_replay {
            ticks.sort_by_key(|tick| tick.symbol);
        }
        let ids = ticks.chunk_by(|a, b| a.symbol == b.symbol).map(|same| same[0].symbol);
        let ids = ids.chain(gaps.iter().take(GAPS_SHOWN).filter_map(|gap| gap.symbol));
        let unnamed: BTreeSet<_> = ids.filter(|id| !names.contains_key(id)).collect();
        Ok(unnamed.into_iter().collect())
    }

    fn learn(&self, names: Vec<(u32, String)>) -> PyResult<()> {
        self.state()?.learn(names);
        Ok(())
    }

    fn is_caught_up(&self) -> PyResult<bool> {
        self.state().map(|state| state.past.behind == 0 && state.ticks.is_empty())
    }

    /// `None` while anything is held that the program has not taken.
    fn position(&self) -> PyResult<Option<String>> {
        let State { subscribers, past, ticks, gaps, deletions, .. } = &*self.state()?;
        let all = subscribers.iter().map(zepto_client::Subscriber::position);
        let is_taken = ticks.is_empty() && gaps.is_empty() && deletions.is_empty();
        Ok(is_taken.then(|| text_of(all, past.is_joined)))
    }

    /// The names of the live books.
    fn symbols(&self) -> PyResult<Vec<String>> {
        let state = self.state()?;
        Ok(state.ids.keys().filter(|name| state.book(name).is_some()).cloned().collect())
    }

    fn book(&self, symbol: &str, depth: Option<usize>) -> PyResult<Batch> {
        let made = self.state()?.book(symbol).map(|live| match live.state() {
            BookState::Invalid(why) => Err(why),
            _ => Ok(zepto_arrow::answers::book(live.book(), depth.unwrap_or(usize::MAX))),
        });
        // Making an exception runs Python, which may switch threads, so the lock is free by now.
        batch(made.ok_or_else(|| no_book(symbol))?.map_err(of_book)?)
    }

    fn book_state(&self, symbol: &str) -> PyResult<&'static str> {
        let word = self.state()?.book(symbol).map(|live| live.state().word());
        word.ok_or_else(|| no_book(symbol))
    }

    fn take_rebuilt(&self) -> PyResult<Option<Vec<String>>> {
        Ok(self.state()?.rebuilt.take().map(Vec::from_iter))
    }

    fn take_interruption(&self) -> PyResult<Option<String>> {
        Ok(self.state()?.interruption.take())
    }

    /// One at a time, because its warning may be raised.
    fn take_deletion(&self) -> PyResult<Option<String>> {
        Ok(self.state()?.deletions.pop_front())
    }

    fn take_late(&self) -> PyResult<Late> {
        Ok(late(core::mem::take(&mut self.state()?.late)))
    }

    fn take_gaps(&self) -> PyResult<Option<String>> {
        let State { names, gaps, .. } = &mut *self.state()?;
        let more = gaps.len().saturating_sub(GAPS_SHOWN);
        let shown = gaps.drain(..).take(GAPS_SHOWN).map(|gap| gap.describe(names));
        let all: Vec<_> = shown.chain((more > 0).then(|| format!("and {more} more"))).collect();
        Ok((!all.is_empty()).then(|| all.join("\n")))
    }

    fn take_ticks(&self) -> PyResult<Option<Batch>> {
        let state = &mut *self.state()?;
        state.check()?;
        let ticks = Some(core::mem::take(&mut state.ticks)).filter(|ticks| !ticks.is_empty());
        let name = |id| state.names[&id].clone();
        let made = ticks.map(|ticks| zepto_arrow::answers::ticks(&ticks, name, ColumnSet::ALL));
        made.map(batch).transpose()
    }

    /// As [`Self::take_ticks`], for the rows that they complete.
    fn take_rows(&self, py: Python<'_>, joiner: &Joiner) -> PyResult<Option<Batch>> {
        let (ticks, names) = {
            let state = &mut *self.state()?;
            state.check()?;
            let ids = state.ticks.chunk_by(|a, b| a.symbol == b.symbol).map(|same| same[0].symbol);
            (state.ticks.clone(), BTreeMap::from_iter(ids.map(|id| (id, state.names[&id].clone()))))
        };
        if ticks.is_empty() {
            return Ok(None);
        }
        // The ticks stay held during the wait, and the lock is free.
        let rows = wait(py, joiner.join(&ticks, |id| names[&id].clone())?)?.map_err(of_scan)?;
        self.state()?.ticks.drain(..ticks.len());
        (!rows.is_empty()).then(|| Ok(batch_of(rows, &joiner.fields)?.0)).transpose()
    }
}
