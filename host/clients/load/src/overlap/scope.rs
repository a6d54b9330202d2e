//! Keeps a replacement from deleting ticks that none of its inputs stands for.
//!
//! A replacement deletes by symbol, kind and event time. That would also take the levels beside a
//! file of best prices. And the orders of a snapshot have the event times of earlier days, so the
//! file of one day would take ticks of another one.

use super::books::BookKinds;
use super::{OverlapError, grown};
use core::ops::RangeInclusive;
use std::collections::BTreeMap;
use zepto_client::ClientError;
use zepto_client::blocking::Blocking;
use zepto_client::market::{BookKind, effective_ns};
use zepto_client::scan::{Cut, Selection, Symbols};
use zepto_core::{Refusal, Tick};

/// The books that one input changes, and when.
#[derive(Default)]
pub(crate) struct InputBooks {
    /// By table and name.
    kinds: Vec<Vec<BookKinds>>,
    times: Option<(u64, u64)>,
}

impl InputBooks {
    pub fn add(&mut self, tick: &Tick) {
        grown(grown(&mut self.kinds, tick.table.into()), tick.symbol as usize).add(tick);
        self.include(effective_ns(tick));
    }

    pub fn include(&mut self, time_ns: u64) {
        let (first_ns, last_ns) = self.times.unwrap_or((time_ns, time_ns));
        self.times = Some((first_ns.min(time_ns), last_ns.max(time_ns)));
    }
}

/// What the inputs of a replacement stand for.
#[derive(Debug, Default)]
pub(super) struct Scope {
    /// By table.
    books: Vec<BTreeMap<String, BookKinds>>,
    /// For each input: when its ticks take effect.
    times: Vec<RangeInclusive<u64>>,
    deleted: Vec<Selection>,
}

impl Scope {
    /// Adds an input, with what is deleted for it.
    pub fn add(&mut self, input: InputBooks, names: &[String], deleted: Vec<Selection>) {
        for (table, all) in input.kinds.into_iter().enumerate() {
            for (name, kinds) in names.iter().zip(all) {
                grown(&mut self.books, table).entry(name.clone()).or_default().merge(kinds);
            }
        }
        self.times.extend(input.times.map(|(first_ns, last_ns)| first_ns..=last_ns));
        self.deleted.extend(deleted);
    }

    /// Looks at the ticks of a cut that would be deleted. It passes over those that a disk cannot
    /// read: a replacement also mends damage, and its deletion reports that.
    pub fn check(&self, cluster: Blocking<'_>, cut: &Cut) -> Result<(), OverlapError> {
        for all in &self.deleted {
            let Symbols::Named(names) = &all.symbols else { continue };
            let is_at_risk = |name: &&String| {
                let kinds = self.kinds(all.table, name);
                kinds.has(BookKind::Orders) || kinds.excludes(BookKind::Levels)
            };
            let names = Vec::from_iter(names.iter().filter(is_at_risk).cloned());
            let ids = cluster.persist(|| cluster.client.find_symbols(&names))?;
            let known = names.into_iter().zip(ids).filter_map(|(name, id)| id.and(Some(name)));
            self.check_symbols(cluster, (cut, all), &Vec::from_iter(known))?;
        }
        Ok(())
    }

    fn check_symbols(
        &self,
        cluster: Blocking<'_>,
        deleted @ (cut, all): (&Cut, &Selection),
        names: &[String],
    ) -> Result<(), OverlapError> {
        if names.is_empty() {
            return Ok(());
        }
        let selection = Selection { symbols: Symbols::Named(names.into()), ..all.clone() };
        let mut scan =
            cluster.persist(|| cluster.client.uncounted_scan(Some(cut), selection.clone()))?;
        loop {
            match cluster.wait(scan.next_block()) {
                Ok(Some(block)) => {
                    block.ticks().try_for_each(|(name, tick)| self.check_tick(name, &tick))?;
                }
                Ok(None) => return Ok(()),
                Err(ClientError::Refused { reason: Refusal::LimitReached, .. }) => break,
                Err(error) => return Err(error.into()),
            }
        }
        // The damage of one symbol must not hide the ticks of the others.
        let mut halves = names.chunks(names.len().div_ceil(2)).filter(|_| names.len() > 1);
        halves.try_for_each(|half| self.check_symbols(cluster, deleted, half))
    }

    fn kinds(&self, table: u16, name: &str) -> BookKinds {
        self.books.get(usize::from(table)).and_then(|it| it.get(name)).copied().unwrap_or_default()
    }

    fn check_tick(&self, name: &str, stored: &Tick) -> Result<(), OverlapError> {
        let has_time = |time_ns| self.times.iter().any(|times| times.contains(&time_ns));
        if BookKind::of(stored) == Some(BookKind::Levels)
            && self.kinds(stored.table, name).excludes(BookKind::Levels)
        {
            return Err(OverlapError::ReplacesLevels(name.into()));
        }
        // In the first edition, only the receive time may tell the day of a snapshot.
        match has_time(effective_ns(stored)) || has_time(stored.receive_time_ns) {
            true => Ok(()),
            false => Err(OverlapError::ReplacesOtherDay(name.into())),
        }
    }
}
