//! Records that have all levels of a book, its *picture*. The first one becomes a clear and its
//! levels, and each later one the levels that differ.
//!
//! A record that is out of order becomes a clear and its levels, too. That invalidates the
//! differences of the records with later times, so their full pictures are remembered (*withheld*),
//! and emitted in that case.

use std::cmp::Ordering;
use std::sync::Arc;

use zepto_market::VENUE_LAPSES_AFTER_NS;
use zepto_market::word::{self, mark};

use super::withheld::{Link, Withheld};
use super::{Entry, clear, quote};
use crate::Row;

/// How many entries, each a bid and an ask, are remembered for records that come late.
const WITHHELD_PARTS: usize = 1 << 19;

/// One level of a picture.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Offer {
    /// Zero for a bid, one for an ask.
    side: usize,
    price: i64,
    size: u64,
}

/// The sort key of a level: the bids and then the asks, each the best first.
fn place(&Offer { side, price, .. }: &Offer) -> (usize, i64) {
    (side, if side == 0 { !price } else { price })
}

/// What the ticks so far say about a book.
#[derive(Default)]
pub(super) struct Shown {
    /// The latest picture, and its time.
    latest: Option<(Arc<[Offer]>, u64)>,
    first_ns: u64,
    /// The latest time of its levels' ticks.
    stored_ns: u64,
    /// Leads to the remembered pictures of this book.
    withheld: Link,
}

/// Collects the entries of a record.
#[derive(Default)]
pub(super) struct Pictures {
    offers: Vec<Offer>,
    parts: u16,
    /// The trade or other event that the record has beside its levels.
    event: Option<Row>,
    withheld: Option<Withheld<(Row, Arc<[Offer]>)>>,
}

impl Pictures {
    /// Collects an entry, and appends the record's ticks after its last entry. Returns false if the
    /// record is so far out of order that the later pictures, which must be emitted again, are no
    /// longer all remembered. A record that `confirms` gets at least one tick.
    #[inline(never)]
    pub(super) fn add(
        &mut self,
        entry: &Entry,
        confirms: bool,
        shown: &mut Shown,
        out: &mut Vec<Row>,
    ) -> bool {
        for (side, level) in entry.sides.into_iter().enumerate() {
            let level = level.flatten().filter(|(_, size)| *size > 0);
            self.offers.extend(level.map(|(price, size)| Offer { side, price, size }));
        }
        self.event = self.event.or(entry.has_event.then_some(entry.row));
        self.parts += 1;
        if self.parts < entry.parts {
            return true;
        }
        self.offers.sort_unstable_by_key(|offer| (place(offer), !offer.size));
        self.offers.dedup_by_key(|offer| place(offer));
        let picture: Arc<[Offer]> = self.offers.drain(..).collect();
        let row = entry.row;
        let room = WITHHELD_PARTS / usize::from(core::mem::take(&mut self.parts));
        let withheld = self.withheld.get_or_insert_with(|| Withheld::new(room));
        let time_ns = row.event_time_ns;
        let mut is_exact = true;
        let is_late = shown.latest.as_ref().is_some_and(|(_, last_ns)| time_ns < *last_ns);
        if is_late && time_ns >= shown.first_ns {
            let later;
            (later, is_exact) = withheld.take_after(&mut shown.withheld, time_ns);
            later.iter().for_each(|(row, picture)| show(row, None, picture, out));
        }
        // Readers may have dropped the book of a quiet venue, so that begins again.
        let may_have_lapsed = row.extras.venue.is_some()
            && time_ns.saturating_sub(shown.stored_ns) >= VENUE_LAPSES_AFTER_NS;
        let before = shown.latest.as_ref().filter(|_| !is_late && !may_have_lapsed);
        let before = before.map(|(before, _)| &**before);
        let rows_before = out.len();
        let is_later = shown.latest.as_ref().is_some_and(|(_, last_ns)| time_ns > *last_ns);
        if confirms && is_later && before == Some(&picture) {
            show(&row, Some(&[]), &picture[..picture.len().min(1)], out);
        }
        show(&row, before, &picture, out);
        if out.len() > rows_before {
            shown.stored_ns = shown.stored_ns.max(time_ns);
        }
        if !is_late || shown.withheld.is_at(time_ns) {
            withheld.push(&mut shown.withheld, time_ns, (row, Arc::clone(&picture)));
        }
        if !is_late && shown.latest.replace((picture, time_ns)).is_none() {
            shown.first_ns = time_ns;
        }
        out.extend(self.event.take());
        is_exact
    }
}

/// Appends the ticks that change `before` into `after`. Without `before`, they begin with a clear.
fn show(row: &Row, before: Option<&[Offer]>, mut after: &[Offer], out: &mut Vec<Row>) {
    out.extend(before.is_none().then(|| clear(row)));
    let mut before = before.unwrap_or_default();
    loop {
        let order = match (before.first(), after.first()) {
            (None, None) => return,
            (Some(old), Some(new)) => place(old).cmp(&place(new)),
            (old, new) => new.is_some().cmp(&old.is_some()),
        };
        let old = if order == Ordering::Greater { None } else { before.split_off_first() };
        let new = if order == Ordering::Less { None } else { after.split_off_first() };
        let gone = old.map(|&Offer { side, price, .. }| Offer { side, price, size: 0 });
        if let Some(Offer { side, price, size }) = new.copied().or(gone).filter(|_| old != new) {
            out.push(quote(row, side, Some((price, size)), word::of(mark::LEVEL, 0, 0)));
        }
    }
}
