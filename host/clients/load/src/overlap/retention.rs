//! Keeps old ticks from pushing out newer ones.
//!
//! Retention drops the ticks of a series in the order in which they were stored. So missing ticks
//! are buffered until the input ends. Ticks older than the stored data are then admitted, newest
//! first, only while the retention limits leave room. A wide row is admitted as a whole.

use super::compare::summaries_of;
use super::sorter::{Sorted, Sorter};
use super::{Names, OverlapError, grown};
use crate::retention::{TICK_BYTES_MIN, limits_of};
use std::collections::BTreeMap;
use zepto_client::ClientError;
use zepto_client::blocking::Blocking;
use zepto_client::message::Retention;
use zepto_client::query::Series;
use zepto_client::sending::STALLED_AFTER;
use zepto_cluster::topology::Member;
use zepto_core::slot::{slot_of, tick_of};
use zepto_core::{NodeId, Tick};
use zepto_rows::{TickCount, is_later_in_row, is_wide_head, ticks_of_row};

/// One part in this many of a byte limit stays unused, because memory comes and goes in entire
/// segments.
const SPARE_PART: u64 = 16;
/// The result of [`bytes_of`] for a tick with all its words.
const TICK_BYTES_MAX: u64 = TICK_BYTES_MIN + 3 * 8;
/// How many of the first stored ticks of a series [`front_of`] samples.
const FRONT_TICKS: u32 = 9;

/// What the cluster has of one series.
struct StoredSeries {
    /// Its earliest event time.
    first_ns: Option<u64>,
    /// Its ticks, with the held ones that were found to fit.
    ticks: u64,
    /// The result of [`front_of`], which is asked for only once the series is full.
    front_ns: Option<u64>,
}

/// The missing ticks of one input, until it is known which of them fit.
pub(crate) struct Room<'a> {
    cluster: Blocking<'a>,
    /// The nodes that limit ticks or bytes.
    limits: Vec<(Retention, Member)>,
    /// The held ticks, each after its inverted time and row, so that the newest sorts first.
    held: Sorter<10>,
}

impl<'a> Room<'a> {
    pub fn new(cluster: Blocking<'a>) -> Result<Self, ClientError> {
        let mut limits =
            cluster.wait(async { Ok::<_, ClientError>(limits_of(cluster.client).await) })?;
        limits.retain(|(it, _)| it.bytes_max.or(it.rows_per_series_max).is_some());
        Ok(Self { cluster, limits, held: Sorter::default() })
    }

    pub fn is_limited(&self) -> bool {
        !self.limits.is_empty()
    }

    pub fn hold(&mut self, tick: &Tick) -> Result<(), OverlapError> {
        let mut record = [!tick.event_time_ns; _];
        record[1] = !tick.sequence;
        record[2..].copy_from_slice(&slot_of(tick));
        Ok(self.held.push(record)?)
    }

    /// Gives the held ticks that fit, in the order of their rows, and counts the others. The rest
    /// of the input must be stored by now.
    pub fn finish<E: From<OverlapError>>(
        self,
        names: Names<'_>,
        mut give: impl FnMut(&Tick) -> Result<(), E>,
    ) -> Result<TickCount, E> {
        let (mut fitting, others) = self.choose(names)?;
        while let Some(slot) = fitting.pop().map_err(OverlapError::from)? {
            give(&tick_of(&slot))?;
        }
        Ok(others)
    }

    /// Returns the held ticks that fit, and the number of the others.
    fn choose(self, names: Names<'_>) -> Result<(Sorted<8>, TickCount), OverlapError> {
        let view = self.cluster.client.view();
        let mut bytes = self.bytes_left()?;
        let ticks_max = self.limits.iter().filter_map(|(it, _)| it.rows_per_series_max).min();
        let mut held = self.held.finish()?;
        let mut tables = Vec::<Vec<_>>::new();
        let mut fitting = Sorter::default();
        let mut others = TickCount::default();
        // The head of a wide row comes before its parts here, and decides for them.
        let mut last_head: Option<(Tick, bool)> = None;
        while let Some([_, _, slot @ ..]) = held.pop()? {
            self.cluster.check()?;
            let tick = tick_of(&slot);
            let stored = grown(&mut tables, tick.table.into());
            if stored.is_empty() {
                let all = summaries_of(self.cluster, tick.table, names.texts)?;
                stored.extend(all.map(|it| StoredSeries {
                    first_ns: it.first_time_ns,
                    ticks: it.ticks,
                    front_ns: None,
                }));
            }
            let StoredSeries { first_ns, ticks, front_ns } = &mut stored[tick.symbol as usize];
            let size = bytes_of(&tick);
            let width = ticks_of_row(&tick) as u64;
            // An empty field makes a tick smaller, so the head does not tell the size of a part.
            let needed = size + width.saturating_sub(1) * TICK_BYTES_MAX;
            let copies = view.placement().assignments[names.partition(&tick, &view).0 as usize];
            let is_full = ticks_max.is_some_and(|most| *ticks + width > most)
                || copies.in_sync().any(|node| bytes.get(&node).is_some_and(|left| *left < needed));
            if is_full && front_ns.is_none() && first_ns.is_some_and(|it| it < tick.event_time_ns) {
                *front_ns = Some(front_of(self.cluster, names, &tick)?);
            }
            let fits = match last_head {
                Some((head, fits)) if is_later_in_row(&head, &tick) => fits,
                _ => !is_full || Some(tick.event_time_ns) > (*first_ns).max(*front_ns),
            };
            if is_wide_head(&tick) {
                last_head = Some((tick, fits));
            }
            if !fits {
                others.count(&tick);
                continue;
            }
            *ticks += 1;
            for node in copies.in_sync() {
                bytes.entry(node).and_modify(|left| *left = left.saturating_sub(size));
            }
            fitting.push(slot)?;
        }
        Ok((fitting.finish()?, others))
    }

    /// The free bytes of each running node that has a limit in bytes.
    fn bytes_left(&self) -> Result<BTreeMap<NodeId, u64>, ClientError> {
        let client = self.cluster.client;
        self.cluster.persist(async || {
            let view = client.view();
            let mut left = BTreeMap::new();
            for (limits, Member { id, .. }) in &self.limits {
                let member = view.placement().member(*id).filter(|it| it.can_hold());
                if let Some((most, member)) = limits.bytes_max.zip(member) {
                    let status = client.status_at(&member.address, STALLED_AFTER).await?;
                    left.insert(*id, (most - most / SPARE_PART).saturating_sub(status.store.bytes));
                }
            }
            Ok(left)
        })
    }
}

/// The median event time of the ticks that retention drops next from the series of `tick`. The
/// earliest time of the series would mislead, because it may belong to a tick that arrived late.
fn front_of(cluster: Blocking<'_>, names: Names<'_>, tick: &Tick) -> Result<u64, ClientError> {
    let series =
        || Series { table: tick.table, ..Series::from(&*names.texts[tick.symbol as usize]) };
    let ticks =
        cluster.persist(async || cluster.client.first_stored(series(), FRONT_TICKS).await)?;
    let mut times = Vec::from_iter(ticks.iter().map(|tick| tick.event_time_ns));
    times.sort_unstable();
    Ok(times.get(times.len().saturating_sub(1) / 2).copied().unwrap_or(0))
}

/// About what a tick takes in a store.
fn bytes_of(tick: &Tick) -> u64 {
    let optional = [tick.receive_time_ns, tick.user[0], tick.user[1]];
    TICK_BYTES_MIN + 8 * optional.iter().filter(|word| **word != 0).count() as u64
}
