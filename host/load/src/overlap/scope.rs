//! Checks the inputs of a replacement before their first row is sent.
//!
//! A replacement deletes by symbol, kind and event time. That would also take the levels beside a
//! file of best prices. And the orders of a snapshot have the event times of earlier days, so the
//! file of one day would take ticks of another one.

use super::books::BookKinds;
use super::extent::Extent;
use super::grown;
use crate::inputs::read_whole;
use crate::pump::tick_of;
use crate::route::Choices;
use crate::start::StartError;
use core::ops::RangeInclusive;
use std::collections::BTreeMap;
use zepto_client::ClientError;
use zepto_client::blocking::Blocking;
use zepto_client::market::{BookKind, effective_ns};
use zepto_client::scan::{Selection, Symbols};
use zepto_core::Tick;
use zepto_feed::{FeedError, Origin};

/// What the inputs of a replacement stand for.
#[derive(Default)]
pub struct Scope {
    books: BTreeMap<String, BookKinds>,
    /// For each input: when its ticks take effect.
    times: Vec<RangeInclusive<u64>>,
    deleted: Vec<Selection>,
}

impl Scope {
    /// Reads all of an input. A malformed one would leave half a replacement, with ticks twice.
    ///
    /// # Errors
    /// That which would end its feed.
    pub fn add(
        &mut self,
        input: &dyn Origin,
        choices: &Choices,
        is_stopped: impl Fn() -> bool,
    ) -> Result<(), FeedError> {
        let (mut extent, mut books) = (Extent::default(), Vec::<BookKinds>::new());
        let (mut first_ns, mut last_ns) = (u64::MAX, 0);
        let feed = read_whole(input, &choices.options, is_stopped, |row| {
            let tick = tick_of(row, choices.table, 0, 0);
            extent.add(&tick);
            grown(&mut books, tick.symbol as usize).add(&tick);
            let time_ns = effective_ns(&tick);
            (first_ns, last_ns) = (first_ns.min(time_ns), last_ns.max(time_ns));
        })?;
        if let Some(time_ns) = feed.last_quote_ns() {
            extent.include(choices.table, time_ns);
            last_ns = last_ns.max(time_ns);
        }
        for (name, kinds) in feed.names().iter().zip(books) {
            self.books.entry(name.clone()).or_default().merge(kinds);
        }
        self.times.push(first_ns..=last_ns);
        self.deleted.extend(extent.selections(feed.names()));
        Ok(())
    }

    /// Looks at the ticks that would be deleted. `unread` is told why some cannot be read: a
    /// replacement also mends damage.
    ///
    /// # Errors
    /// No input stands for one of them.
    pub fn check(
        &self,
        cluster: Blocking<'_>,
        unread: impl Fn(ClientError),
    ) -> Result<(), StartError> {
        for selection in &self.deleted {
            match self.check_selection(cluster, selection) {
                Err(StartError::Cluster(error)) if !cluster.gauges.is_stopped() => unread(error),
                checked => checked?,
            }
        }
        Ok(())
    }

    fn check_selection(&self, cluster: Blocking<'_>, all: &Selection) -> Result<(), StartError> {
        let Symbols::Named(names) = &all.symbols else { return Ok(()) };
        let is_at_risk = |it: &BookKinds| it.has(BookKind::Orders) || it.excludes(BookKind::Levels);
        let names = names.iter().filter(|name| self.books.get(*name).is_some_and(is_at_risk));
        let names = Vec::from_iter(names.cloned());
        if names.is_empty() {
            return Ok(());
        }
        let ids = cluster.persist(|| cluster.client.find_symbols(&names))?;
        let known = names.into_iter().zip(ids).filter_map(|(name, id)| id.and(Some(name)));
        let selection = Selection { symbols: Symbols::Named(known.collect()), ..all.clone() };
        let mut scan =
            cluster.persist(|| cluster.client.uncounted_scan(None, selection.clone()))?;
        while let Some(block) = cluster.wait(scan.next_block())? {
            block.ticks().try_for_each(|(name, tick)| self.check_tick(name, &tick))?;
        }
        Ok(())
    }

    fn check_tick(&self, name: &str, stored: &Tick) -> Result<(), StartError> {
        let has_time = |time_ns| self.times.iter().any(|times| times.contains(&time_ns));
        let lacks_levels = |kinds: &BookKinds| kinds.excludes(BookKind::Levels);
        if BookKind::of(stored) == Some(BookKind::Levels)
            && self.books.get(name).is_some_and(lacks_levels)
        {
            return Err(StartError::ReplacesLevels(name.into()));
        }
        // In the first edition, only the receive time may tell the day of a snapshot.
        match has_time(effective_ns(stored)) || has_time(stored.receive_time_ns) {
            true => Ok(()),
            false => Err(StartError::ReplacesOtherDay(name.into())),
        }
    }
}
