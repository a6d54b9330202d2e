//! Makes the entries of the log, of what a subscriber delivers and of the time that passes.

use super::{RunError, Setting};
use crate::clock::Clock;
use crate::folder::Start;
use crate::machine::{Entry, Machine, Progress};
use crate::names::Symbol;
use crate::stage::{BATCH_TICKS, StageError};
use core::time::Duration;
use zepto_client::real::Real;
use zepto_client::rows::RowJoiner;
use zepto_client::subscriber::{Event, Position};
use zepto_client::{ClientError, Subscriber, SubscriberOptions, Tick};
use zepto_core::env::Env;
use zepto_core::limits::TRANSFORM_HELD_TICKS_MAX;
use zepto_core::time::Nanos;
use zepto_rows::{encode, is_part, is_wide_head};

/// The ticks from which an entry is logged, although more have arrived.
const ENTRY_TICKS: usize = 1 << 15;
/// The longest wait for input, after which the runner looks for a signal and at its producer.
const IDLE_WAIT: Duration = Duration::from_millis(50);
/// The same while output is on its way.
const BUSY_WAIT: Duration = Duration::from_millis(2);
/// The most time that one round counts for. Ticks that have queued during a stall are not late.
const ROUND_MAX: Duration = IDLE_WAIT.saturating_mul(2);

/// A tick that is further ahead of the wall clock does not move event time. It would make all
/// others late, and ring all alarms up to it.
const AHEAD_NS_MAX: u64 = 60_000_000_000;

pub(super) fn options_of(start: &Start) -> SubscriberOptions {
    SubscriberOptions {
        table: start.definition.table,
        kinds: start.definition.kinds,
        from_ns: start.from_ns,
        ticks_max: BATCH_TICKS,
        ..SubscriberOptions::of(start.symbols.clone())
    }
}

pub(super) struct Input<'a> {
    setting: Setting<'a>,
    subscriber: Subscriber,
    /// Set if the table has rows.
    joiner: Option<RowJoiner>,
    clock: Clock,
    wall: Real,
    /// When the last round ended.
    looked: Nanos,
    has_caught_up: bool,
    is_interrupted: bool,
    has_warned_of_future: bool,
}

impl<'a> Input<'a> {
    /// Continues after the last entry that a machine has had.
    pub fn open(setting: Setting<'a>, start: &Start, machine: &Machine) -> Result<Self, RunError> {
        let Setting { cluster, plan, .. } = setting;
        let position: Position = machine.progress.subscriber.parse()?;
        let subscriber = cluster
            .persist(async || cluster.client.subscriber_from(options_of(start), &position).await)?;
        let table = cluster.persist(async || cluster.client.table_with_fields(plan.table).await)?;
        let mut clock = Clock::new(plan.wait);
        let Progress { counts, reached_ns, .. } = machine.progress;
        let wall = Real::new();
        let times = machine.held.iter().map(|tick| tick.event_time_ns);
        let times = times.chain([counts.last_ns, reached_ns]);
        let plausible = 1..=wall.wall_ns() + AHEAD_NS_MAX;
        times.filter(|time_ns| plausible.contains(time_ns)).for_each(|it| clock.arrive(it));
        Ok(Self {
            setting,
            subscriber,
            joiner: table.map(|table| RowJoiner::new(cluster.client, table)),
            clock,
            looked: wall.now(),
            wall,
            has_caught_up: false,
            is_interrupted: false,
            has_warned_of_future: false,
        })
    }

    /// Whether ticks come as they are stored. Otherwise earlier ones may be on their way for any
    /// time, so none passes.
    pub fn is_live(&self) -> bool {
        self.has_caught_up && !self.is_interrupted
    }

    /// Waits a moment, and returns an entry if a machine has something to do. `is_idle` says that
    /// the caller has nothing else to look after.
    pub fn next(&mut self, machine: &Machine, is_idle: bool) -> Result<Option<Entry>, RunError> {
        let due = self.clock.until_next(machine.alarm_ns()).filter(|_| self.is_live());
        let longest = if is_idle { IDLE_WAIT } else { BUSY_WAIT };
        let was_live = self.is_live();
        let mut entry = Entry { is_in_order: true, ..Entry::default() };
        let mut event = self.subscriber.wait(due.map_or(longest, |due| due.min(longest)));
        while let Some(taken) = event {
            self.take(taken, &mut entry, machine)?;
            if entry.ticks.len() >= ENTRY_TICKS {
                break;
            }
            event = self.subscriber.poll();
        }
        let passed = self.wall.now().since(core::mem::replace(&mut self.looked, self.wall.now()));
        if was_live && self.is_live() && entry.ticks.len() < ENTRY_TICKS {
            self.clock.pass(passed.min(ROUND_MAX));
        }
        entry.symbols = new_symbols(self.setting, &entry.ticks, machine)?;
        if !self.decide(&mut entry, machine) {
            return Ok(None);
        }
        entry.subscriber = self.subscriber.position().to_string();
        Ok(Some(entry))
    }

    /// Sets which ticks go on, and which time is reached. Returns whether the entry does anything.
    fn decide(&mut self, entry: &mut Entry, machine: &Machine) -> bool {
        let plan = self.setting.plan;
        let time_of = |tick: &Tick| tick.event_time_ns;
        let future_ns = self.wall.wall_ns() + AHEAD_NS_MAX;
        let newest_ns = entry.ticks.iter().map(time_of).filter(|it| *it <= future_ns).max();
        if let Some(ahead) = entry.ticks.iter().find(|tick| time_of(tick) > future_ns) {
            self.warn_of_future(ahead, &entry.symbols, machine);
            entry.is_in_order &= plan.is_sorted;
        }
        newest_ns.into_iter().for_each(|time_ns| self.clock.arrive(time_ns));
        let waited_ns = if self.is_live() { self.clock.end_waits() } else { None };
        let mut reached_ns = if self.is_live() { self.clock.reached_ns() } else { 0 };
        let mut releases = false;
        if plan.is_sorted {
            // The ticks that follow a replay may be as much earlier as live ones.
            let replayed_ns = newest_ns.filter(|_| entry.is_in_order);
            let replayed_ns =
                replayed_ns.map(|it| it.saturating_sub(plan.wait.as_nanos() as u64 + 1));
            let excess = machine.held.len().checked_sub(TRANSFORM_HELD_TICKS_MAX);
            let crowded_ns = excess.map(|excess| time_of(&machine.held[excess]));
            let release_ns = waited_ns.max(replayed_ns).max(crowded_ns).unwrap_or(0);
            let due = machine.held.partition_point(|tick| time_of(tick) <= release_ns);
            let staying = machine.held.get(due).into_iter().chain(&entry.ticks).map(time_of);
            reached_ns = staying.filter(|it| *it > release_ns).fold(reached_ns, u64::min);
            releases = due > 0;
            entry.release_ns = Some(release_ns);
            entry.is_in_order = true;
        }
        if machine.alarm_ns().is_some_and(|alarm_ns| alarm_ns <= reached_ns) {
            entry.reached_ns = reached_ns;
        }
        !entry.ticks.is_empty() || releases || entry.reached_ns > 0
    }

    #[cold]
    fn warn_of_future(&mut self, tick: &Tick, new: &[Symbol], machine: &Machine) {
        if !core::mem::replace(&mut self.has_warned_of_future, true) {
            let symbol = name_of(tick.symbol, new, machine);
            let meanwhile = if self.setting.plan.is_sorted { ", and holds it back" } else { "" };
            (self.setting.say)(format!(
                "warning: a tick of {symbol:?} has the time {}, in the future; the runner does not \
                 let such a tick move event time{meanwhile}",
                zepto_core::text::time(tick.event_time_ns)
            ));
        }
    }

    fn take(&mut self, event: Event, entry: &mut Entry, machine: &Machine) -> Result<(), RunError> {
        let say = self.setting.say;
        match event {
            Event::Ticks => {
                entry.is_in_order &= self.subscriber.is_replaying();
                self.take_ticks(&mut entry.ticks, machine)?;
            }
            Event::CaughtUp => {
                self.has_caught_up = true;
                say("live: all stored ticks are read, and new ones follow; Ctrl-C ends it".into());
            }
            Event::Interrupted(why) => {
                self.is_interrupted = true;
                self.setting.warn_of_error(format!("waiting for input: {why}"));
            }
            Event::Resumed => {
                self.is_interrupted = false;
                say("ticks arrive again".into());
            }
            Event::Deleted(deletion) => {
                say(format!("warning: {}; {STAYS}", deletion.describe(zepto_core::text::time)))
            }
            Event::UnknownDeletions => {
                say(format!("warning: {}; {STAYS}", Event::UNKNOWN_DELETIONS))
            }
            Event::Gap(gap) => {
                let name = |id| (id, machine.stage.names.name(id).to_owned());
                let known = gap.symbol.map(name).filter(|(_, name)| !name.is_empty());
                return Err(RunError::Gap(gap.describe(&known.into_iter().collect())));
            }
            Event::Denied(why) => return Err(ClientError::Denied(why).into()),
            Event::Failed(why) => return Err(RunError::Input(why)),
            _ => {}
        }
        Ok(())
    }

    /// Appends the subscriber's ticks. Those of wide rows come when the row is whole, and together.
    fn take_ticks(&mut self, out: &mut Vec<Tick>, machine: &Machine) -> Result<(), RunError> {
        let ticks = self.subscriber.ticks();
        let is_wide = |tick: &Tick| is_part(tick) || is_wide_head(tick);
        let Some(joiner) = self.joiner.as_mut().filter(|_| ticks.iter().any(is_wide)) else {
            out.extend_from_slice(ticks);
            return Ok(());
        };
        let new = new_symbols(self.setting, ticks, machine)?;
        let name = |id| name_of(id, &new, machine).to_owned();
        let rows = self.setting.cluster.wait(joiner.join(ticks, usize::MAX, name))?.rows;
        let symbols =
            rows.series.iter().flat_map(|it| core::iter::repeat_n(it.symbol, it.rows as usize));
        let mut words = Vec::new();
        for (row, (symbol, &event_time_ns)) in symbols.zip(&rows.times_ns).enumerate() {
            words.clear();
            words.extend(rows.fields.iter().map(|it| it.is_present[row].then_some(it.words[row])));
            encode(&Tick { symbol, event_time_ns, ..ticks[0] }, &words, |tick| out.push(tick));
        }
        Ok(())
    }
}

/// Ends the warning about a deletion in the input.
const STAYS: &str =
    "their output stays, and ticks that replace them add to it; --rebuild-from mends that";

/// The name of a symbol that a machine knows, or that is among the [`new_symbols`].
fn name_of<'a>(id: u32, new: &'a [Symbol], machine: &'a Machine) -> &'a str {
    let place = new.binary_search_by_key(&id, |symbol| symbol.id);
    place.map_or_else(|_| machine.stage.names.name(id), |place| &new[place].name)
}

/// The symbols of some ticks that a machine does not know, sorted by id.
fn new_symbols(
    Setting { cluster, .. }: Setting<'_>,
    ticks: &[Tick],
    machine: &Machine,
) -> Result<Vec<Symbol>, RunError> {
    let ids = ticks.iter().map(|tick| tick.symbol);
    let mut ids = Vec::from_iter(ids.filter(|id| machine.stage.names.place(*id).is_none()));
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    ids.sort_unstable();
    ids.dedup();
    let names = cluster.persist(async || cluster.client.symbol_names(&ids).await)?;
    let symbol = |(id, name): (u32, Option<String>)| {
        Ok(Symbol { id, name: name.ok_or(StageError::Unnamed(id))?, index: None })
    };
    ids.iter().copied().zip(names).map(symbol).collect()
}
