//! Tells the output of a transform from what others have written into its table. No I/O.
//!
//! Ticks do not name their producer. So the runner sums up a digest of each tick that it emits, by
//! symbol and day. Stored ticks with the same sums are its own.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use zepto_core::Tick;
use zepto_core::hash::{digest, mix};
use zepto_core::time::DAY_NS;

/// The days of a symbol that have a sum of their own. Earlier ones share one.
const DAYS_MAX: usize = 64;

/// What a transform has written. This is a stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Authorship {
    /// The table of the output.
    pub table: u16,
    /// The session of the start to which `position` belongs.
    pub session: u64,
    /// The sums have the output of all entries up to this position.
    pub position: u64,
    /// Whether the operator has said that this rebuild replaces the rows of any writer.
    pub replaces_all: bool,
    /// The digests of ticks that earlier starts have emitted after their last checkpoint. They are
    /// in no sum, and may or may not be stored.
    pub unsure: BTreeSet<u64>,
    symbols: BTreeMap<String, Sums>,
}

/// The sums of one symbol's digests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Sums {
    /// All days before this one count as day 0.
    first_day: u64,
    days: BTreeMap<u64, u64>,
}

impl Sums {
    fn day_of(&self, time_ns: u64) -> u64 {
        Some(time_ns / DAY_NS).filter(|day| *day >= self.first_day).unwrap_or(0)
    }

    fn add(&mut self, time_ns: u64, digest: u64) {
        let sum = self.days.entry(self.day_of(time_ns)).or_default();
        *sum = sum.wrapping_add(digest);
    }

    fn shorten(&mut self) {
        while self.days.len() > DAYS_MAX {
            let Some((&day, &sum)) = self.days.range(1..).next() else { return };
            self.days.remove(&day);
            self.first_day = day + 1;
            self.add(0, sum);
        }
    }
}

/// The digest of a tick, whose symbol has this name. It is stored, and must not change.
pub(crate) fn digest_of(name: &str, tick: &Tick) -> u64 {
    let &Tick { kind, flags, event_time_ns, receive_time_ns, price, size, user, .. } = tick;
    let head = u64::from(kind) << 8 | u64::from(flags);
    let words = [head, event_time_ns, receive_time_ns, price.cast_unsigned(), size];
    words.into_iter().chain(user).fold(digest(name.as_bytes()), |state, word| mix(state ^ word))
}

impl Authorship {
    /// Notes an emitted tick, and returns its digest.
    pub fn add(&mut self, name: &str, tick: &Tick) -> u64 {
        let digest = digest_of(name, tick);
        self.unsure.remove(&digest);
        let sums = match self.symbols.get_mut(name) {
            Some(sums) => sums,
            None => self.symbols.entry(name.into()).or_default(),
        };
        sums.add(tick.event_time_ns, digest);
        sums.shorten();
        digest
    }

    pub fn has_symbol(&self, name: &str) -> bool {
        self.symbols.contains_key(name)
    }

    /// Begins to look at the stored ticks of a symbol, of which those from a time on are to go.
    pub fn audit(&self, name: &str, from_ns: u64) -> Audit {
        let first_day = self.symbols.get(name).map_or(0, |sums| sums.first_day);
        let empty = Sums { first_day, days: BTreeMap::new() };
        Audit {
            name: name.into(),
            from_ns,
            first_ns: empty.day_of(from_ns) * DAY_NS,
            sure: empty.clone(),
            staying: empty,
            going_days: BTreeSet::new(),
            settled: Vec::new(),
            rows: 0,
        }
    }

    /// Whether the ticks that are to go are all output of this transform.
    pub fn owns(&self, audit: &Audit) -> bool {
        let own = self.symbols.get(&audit.name);
        let has_its_sum = |day| {
            audit
                .sure
                .days
                .get(day)
                .is_none_or(|sum| own.and_then(|own| own.days.get(day)) == Some(sum))
        };
        audit.going_days.iter().all(has_its_sum)
    }

    /// Notes that these ticks are gone. The others of the audit count as its own only if they did.
    pub fn forget(&mut self, audit: Audit) {
        let sums = self.symbols.entry(audit.name).or_default();
        let day = sums.day_of(audit.first_ns);
        let was_own = audit.sure.days.get(&day) == sums.days.get(&day);
        let kept = sums.days.split_off(&day).remove(&day);
        let kept = if was_own { audit.staying.days.get(&day).copied() } else { kept };
        sums.days.extend(kept.map(|sum| (day, sum)));
        for digest in &audit.settled {
            self.unsure.remove(digest);
        }
    }
}

/// The stored ticks of one symbol.
#[derive(Clone)]
pub(crate) struct Audit {
    name: String,
    from_ns: u64,
    /// The audit needs all stored ticks from this time on.
    pub first_ns: u64,
    /// The sums of those that are not among the unsure ones.
    sure: Sums,
    /// The sums of all that stay.
    staying: Sums,
    going_days: BTreeSet<u64>,
    /// The unsure ones that are stored.
    settled: Vec<u64>,
    /// The ticks or rows that are to go.
    pub rows: u64,
}

impl Audit {
    pub fn add(&mut self, tick: &Tick, authorship: &Authorship) {
        let (time_ns, digest) = (tick.event_time_ns, digest_of(&self.name, tick));
        if time_ns < self.first_ns {
            return;
        }
        if authorship.unsure.contains(&digest) {
            self.settled.push(digest);
        } else {
            self.sure.add(time_ns, digest);
        }
        if time_ns < self.from_ns {
            self.staying.add(time_ns, digest);
        } else {
            self.going_days.insert(self.sure.day_of(time_ns));
            self.rows += u64::from(!zepto_rows::is_part(tick));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn audit(authorship: &Authorship, stored: &[Tick], from_ns: u64) -> Audit {
        let mut audit = authorship.audit("A", from_ns);
        stored.iter().for_each(|tick| audit.add(tick, authorship));
        audit
    }

    /// The output spans more days than have sums, and is rebuilt again and again.
    #[test]
    fn own_output_is_recognised_and_no_tick_of_another_writer() {
        const END_NS: u64 = 3 * DAYS_MAX as u64 * DAY_NS;
        for seed in 0..20 {
            let mut draws = (0..).map(|number| mix(seed << 32 | number));
            let mut draw = |below: u64| draws.next().unwrap() % below;
            let (mut authorship, mut stored, mut from_ns) = (Authorship::default(), Vec::new(), 0);
            for _ in 0..5 {
                for number in 0..300 {
                    let event_time_ns = from_ns + draw(END_NS - from_ns);
                    let tick = Tick { event_time_ns, size: draw(1 << 40), ..Tick::default() };
                    if number < 280 {
                        authorship.add("A", &tick);
                    } else {
                        authorship.unsure.insert(digest_of("A", &tick));
                    }
                    stored.extend((number < 290).then_some(tick));
                }
                from_ns = draw(END_NS);
                let event_time_ns = from_ns + draw(END_NS - from_ns);
                let shared = [&stored[..], &[Tick { event_time_ns, ..Tick::default() }]].concat();
                assert!(!authorship.owns(&audit(&authorship, &shared, from_ns)), "{seed}");
                let own = audit(&authorship, &stored, from_ns);
                assert!(authorship.owns(&own), "{seed}");
                authorship.forget(own);
                stored.retain(|tick| tick.event_time_ns < from_ns);
            }
        }
    }
}
