//! Reads the ticks that a replacement may delete.

use super::coverage::{Coverage, names_of};
use crate::overlap::OverlapError;
use zepto_client::ClientError;
use zepto_client::blocking::Blocking;
use zepto_client::scan::{Cut, Selection, Symbols, TimeRange};
use zepto_core::time_unit::is_nanoseconds;
use zepto_core::{Refusal, Tick};

/// Takes a tick with the name of its symbol.
type Give<'a> = &'a mut dyn FnMut(&str, &Tick) -> Result<(), OverlapError>;

/// The ticks of a cluster below a cut.
#[derive(Clone, Copy)]
pub(super) struct Stored<'a> {
    pub cluster: Blocking<'a>,
    pub cut: &'a Cut,
}

impl Stored<'_> {
    /// Calls `give` for each selected tick, and returns whether all were readable. A replacement
    /// also repairs damage, so unreadable ticks are skipped. `give` may then see some ticks twice.
    pub fn scan(self, selection: &Selection, give: Give<'_>) -> Result<bool, OverlapError> {
        self.scan_with_values(selection, &mut |name, tick| {
            give(name, &zepto_rows::without_values(*tick))
        })
    }

    /// As [`Self::scan`], but the ticks of rows keep the values of their fields.
    pub fn scan_with_values(
        self,
        selection: &Selection,
        give: Give<'_>,
    ) -> Result<bool, OverlapError> {
        let names = names_of(selection);
        let ids = self.cluster.persist(|| self.cluster.client.find_symbols(names))?;
        let known = names.iter().zip(ids).filter_map(|(name, id)| id.map(|_| name.clone()));
        self.scan_symbols(selection, &Vec::from_iter(known), give)
    }

    /// Counts the ticks or rows that some selections have; `None` if a disk cannot read some.
    pub fn count(self, all: &Coverage) -> Result<Option<u64>, OverlapError> {
        let mut ticks = 0;
        let mut is_complete = true;
        for (index, selection) in all.selections().iter().enumerate() {
            is_complete &= self.scan(selection, &mut |name, tick| {
                let counts = !zepto_rows::is_part(tick);
                ticks += u64::from(counts && all.find(name, tick) == Some(index));
                Ok(())
            })?;
        }
        Ok(is_complete.then_some(ticks))
    }

    fn scan_symbols(
        self,
        all: &Selection,
        names: &[String],
        give: Give<'_>,
    ) -> Result<bool, OverlapError> {
        if names.is_empty() {
            return Ok(true);
        }
        let Self { cluster, cut } = self;
        // Owners may refuse a start time this small as being in the wrong unit, but simulated data
        // has such times. In that case scan all times, and filter below.
        let times = if is_nanoseconds(all.times.from_ns) { all.times } else { TimeRange::ALL };
        let selection = Selection { symbols: Symbols::Named(names.into()), times, ..*all };
        let mut scan =
            cluster.persist(|| cluster.client.scan_what_is_left(Some(cut), selection.clone()))?;
        loop {
            match cluster.wait(scan.next_block()) {
                Ok(Some(block)) => block
                    .ticks()
                    .filter(|(_, tick)| all.times.contains(tick.event_time_ns))
                    .try_for_each(|(name, tick)| give(name, &tick))?,
                Ok(None) => return Ok(true),
                Err(ClientError::Refused { reason: Refusal::LimitReached, .. }) => break,
                Err(error) => return Err(error.into()),
            }
        }
        // The damage of one symbol must not hide the ticks of the others.
        for half in names.chunks(names.len().div_ceil(2)).filter(|_| names.len() > 1) {
            self.scan_symbols(all, half, give)?;
        }
        Ok(false)
    }
}
