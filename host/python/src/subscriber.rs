//! Subscribers that Python polls when their descriptors are readable.
//!
//! Only the constructor waits. Ticks stay here until they are taken, so an interrupted or cancelled
//! wait loses none.

use crate::connection::Connection;
use crate::errors::of_client;
use crate::runtime::{ProcessLocal, runtime};
use crate::values::{Batch, Filter, Late, batch, late};
use pyo3::prelude::*;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::os::fd::AsRawFd as _;
use std::sync::{Mutex, MutexGuard};
use zepto_arrow::LateTimes;
use zepto_client::query::KindSet;
use zepto_client::scan::ColumnSet;
use zepto_client::subscriber::{Event, Gap, Position};
use zepto_client::{ClientError, SubscriberOptions, Tick};
use zepto_core::lock::Lock;

/// Ticks or gaps after which a poll ends. It holds the GIL, for about a millisecond.
const HELD_MAX: usize = 16_384;
/// Gaps of a poll that are told one by one. The loss of a node makes thousands.
const GAPS_SHOWN: usize = 5;

#[pyclass(frozen)]
pub(crate) struct Subscriber(ProcessLocal<Mutex<State>>);

#[derive(Default)]
struct State {
    /// One subscriber for all named symbols, and one for each prefix.
    subscribers: Vec<zepto_client::Subscriber>,
    /// How many of them have stored ticks left.
    behind: usize,
    names: BTreeMap<u32, String>,
    ticks: Vec<Tick>,
    late: LateTimes,
    gaps: Vec<Gap>,
    interruption: Option<String>,
    deletions: VecDeque<String>,
    failure: Option<ClientError>,
}

impl Subscriber {
    fn state(&self) -> PyResult<MutexGuard<'_, State>> {
        Ok(self.0.get()?.locked())
    }
}

#[pymethods]
impl Subscriber {
    #[new]
    fn new(
        py: Python<'_>,
        connection: &Connection,
        filter: Filter,
        issues_symbols: bool,
        position: Option<&str>,
    ) -> PyResult<Self> {
        let Filter { start_ns: from_ns, kinds, table, .. } = filter;
        let mut wanted = Vec::new();
        for symbols in filter.parts(py, connection)? {
            let all = SubscriberOptions::of(symbols);
            let kinds = kinds.unwrap_or(KindSet::ALL);
            let options = SubscriberOptions { table, kinds, from_ns, issues_symbols, ..all };
            wanted.push(options);
        }
        let texts = position.into_iter().flat_map(|all| all.trim().split(' '));
        let saved: Vec<Position> =
            texts.map(str::parse).collect::<Result<_, _>>().map_err(of_client)?;
        let subscribers = connection
            .answer(py, |client| client.subscribers(wanted.clone(), &saved))?
            .map_err(of_client)?;
        let behind = if from_ns.is_some() || position.is_some() { subscribers.len() } else { 0 };
        Ok(Self(ProcessLocal::new(Mutex::new(State { subscribers, behind, ..State::default() }))))
    }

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
            behind,
            names,
            ticks,
            late,
            gaps,
            interruption,
            deletions,
            failure,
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
                match subscriber.poll() {
                    Some(Event::Ticks) => ticks.extend(subscriber.ticks()),
                    Some(Event::Gap(gap)) => gaps.push(gap),
                    Some(Event::CaughtUp) => *behind = behind.saturating_sub(1),
                    Some(Event::Interrupted(why)) => *interruption = Some(why),
                    Some(Event::Deleted(deletion)) => deletions.push_back(deletion.to_string()),
                    Some(Event::UnknownDeletions) => {
                        deletions.push_back(Event::UNKNOWN_DELETIONS.into())
                    }
                    Some(Event::Denied(why)) => *failure = Some(ClientError::Denied(why)),
                    Some(Event::Failed(why)) => *failure = Some(ClientError::Failed(why)),
                    Some(_) => {}
                    None => break,
                }
            }
        }
        *late += LateTimes::of_ticks(&ticks[held..]);
        // Group the ticks by symbol. The stable sort keeps the order within a symbol, and no order
        // between symbols is promised.
        ticks.sort_by_key(|tick| tick.symbol);
        let ids = ticks.chunk_by(|a, b| a.symbol == b.symbol).map(|same| same[0].symbol);
        let ids = ids.chain(gaps.iter().take(GAPS_SHOWN).filter_map(|gap| gap.symbol));
        let unnamed: BTreeSet<_> = ids.filter(|id| !names.contains_key(id)).collect();
        Ok(unnamed.into_iter().collect())
    }

    fn learn(&self, names: Vec<(u32, String)>) -> PyResult<()> {
        self.state()?.names.extend(names);
        Ok(())
    }

    fn is_caught_up(&self) -> PyResult<bool> {
        self.state().map(|state| state.behind == 0 && state.ticks.is_empty())
    }

    /// `None` while anything is held that the program has not taken.
    fn position(&self) -> PyResult<Option<String>> {
        let State { subscribers, ticks, gaps, deletions, .. } = &*self.state()?;
        let texts = subscribers.iter().map(|one| one.position().to_string());
        let is_taken = ticks.is_empty() && gaps.is_empty() && deletions.is_empty();
        Ok(is_taken.then(|| Vec::from_iter(texts).join(" ")))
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
        let State { names, ticks, failure, .. } = &mut *self.state()?;
        // Other symbols may never pause, so the failure does not wait for their ticks.
        if let Some(error) = failure.take() {
            return Err(of_client(error));
        }
        let ticks = Some(core::mem::take(ticks)).filter(|ticks| !ticks.is_empty());
        let name = |id| names[&id].clone();
        let made = ticks.map(|ticks| zepto_arrow::answers::ticks(&ticks, name, ColumnSet::ALL));
        made.map(batch).transpose()
    }
}
