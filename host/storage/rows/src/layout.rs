//! The ticks of a row. This is a stored format, and must not change.
//!
//! A row ends with its last field that has a value. So a field that is added to the table changes
//! no row that leaves it empty.
//!
//! | of the tick | a *narrow* row, up to five fields | each tick of a *wide* row |
//! |---|---|---|
//! | kind | 64 | 64 for the *head*, and 65 and more for the *parts* |
//! | flags | bit 6; bits 1 to 5 mark empty fields | bits 6 and 7; bits 1 to 4 mark empty fields |
//! | price | field 0 | the first of its four fields |
//! | second user word | field 1 | the second |
//! | receive time | field 2 | the third |
//! | first user word | field 3 | the number of the row's ticks, and below it 56 bits of checksum |
//! | size | field 4, as chunks suit it to volumes | the fourth |
//!
//! The head has the first fields, and is sent last. So a row that a crash or a cut divides has no
//! head, and the heads count the rows.
//!
//! The checksum is that of the row's time and values. It keeps two rows of one symbol and time
//! apart, whichever producers have sent them. And equal rows have equal ticks, so what compares or
//! resends single ticks, such as `--overlap skip`, does the right thing for rows.

use zepto_core::Tick;
use zepto_core::hash::mix;
pub use zepto_core::kinds::is_of_row;
use zepto_core::kinds::{self, KindSet, OF_ROW};
use zepto_core::limits::FIELDS_MAX;

/// The kind of the one tick that every row has.
pub const HEAD: u8 = kinds::ROW_HEAD;
/// The kinds of all ticks of rows: 64 to 127.
pub const KINDS: KindSet = KindSet::of_words([0, u64::MAX, 0, 0]);
/// The most fields of a row that is one tick.
pub const NARROW_FIELDS: usize = 5;
/// The fields in each tick of a wide row.
const PART_FIELDS: usize = 4;
/// The most ticks of a row.
pub const WIDEST_ROW_TICKS: usize = FIELDS_MAX.div_ceil(PART_FIELDS);
const _: () = assert!(WIDEST_ROW_TICKS <= 64, "each tick of a row has a kind of its own");

const IS_WIDE: u8 = 1 << 7;
/// The bits of the checksum. With 32, a hundred thousand rows of one symbol and time would have
/// equal ones.
const COUNT_SHIFT: u32 = 56;

/// The flag of an empty field. The lowest bit stays free, since it means a missing price.
#[inline]
pub(crate) const fn empty_flag(slot: usize) -> u8 {
    2 << slot
}

/// Whether a tick belongs to a row and is not its head, so that a count of rows leaves it out.
#[inline]
pub fn is_part(tick: &Tick) -> bool {
    is_of_row(tick) && tick.kind != HEAD
}

/// Whether a tick is the head of a row that also has parts.
#[inline]
pub fn is_wide_head(tick: &Tick) -> bool {
    is_of_row(tick) && tick.kind == HEAD && tick.flags & IS_WIDE != 0
}

/// Whether the tick with this kind and these flags is a row by itself.
#[inline]
pub(crate) fn is_narrow(kind: u8, flags: u8) -> bool {
    kind == HEAD && flags & (OF_ROW | IS_WIDE) == OF_ROW
}

/// A tick for code that reads receive times and user words. That of a row has none.
#[inline]
pub fn without_values(tick: Tick) -> Tick {
    if is_of_row(&tick) { Tick { receive_time_ns: 0, user: [0; 2], ..tick } } else { tick }
}

/// How many ticks the wide row of this tick has.
#[inline]
pub(crate) fn count_of(tick: &Tick) -> usize {
    (tick.user[0] >> COUNT_SHIFT) as usize
}

/// How many ticks the row of this tick has. A tick of no wide row stands alone.
#[inline]
pub fn ticks_of_row(tick: &Tick) -> usize {
    if is_part(tick) || is_wide_head(tick) { count_of(tick) } else { 1 }
}

/// Whether `tick` belongs to the same wide row as `part`, or to an equal one, and is sent later.
pub fn is_later_in_row(tick: &Tick, part: &Tick) -> bool {
    let key = |it: &Tick| (it.table, it.symbol, it.event_time_ns, it.user[0]);
    is_part(part)
        && key(tick) == key(part)
        && (is_wide_head(tick) || is_part(tick) && tick.kind > part.kind)
}

/// Gives `send` the ticks of a row, in the order in which they are sent. They have the symbol, the
/// table and the event time of `key`. `words` has `None` for an empty field.
///
/// # Panics
/// If there are more than [`FIELDS_MAX`] words.
#[inline(always)]
pub fn encode(key: &Tick, words: &[Option<u64>], mut send: impl FnMut(Tick)) {
    assert!(words.len() <= FIELDS_MAX, "a row has more fields than a table");
    let &Tick { symbol, table, event_time_ns, .. } = key;
    let key = Tick { symbol, table, event_time_ns, ..Tick::default() };
    let words = &words[..words.iter().rposition(Option::is_some).map_or(0, |last| last + 1)];
    if words.len() <= NARROW_FIELDS {
        let mut slots = [0; NARROW_FIELDS];
        let flags = OF_ROW | fill(&mut slots, words);
        let [price, second, receive_time_ns, first, size] = slots;
        let price = price.cast_signed();
        let user = [first, second];
        return send(Tick { kind: HEAD, flags, price, receive_time_ns, user, size, ..key });
    }
    let count = words.len().div_ceil(PART_FIELDS);
    let link = (count as u64) << COUNT_SHIFT | checksum(event_time_ns, words.iter().copied());
    // An empty field repeats the tick before, since chunks store the differences of neighbours.
    let mut slots = [0; PART_FIELDS];
    fill(&mut slots, words);
    for index in (1..count).chain([0]) {
        let flags = OF_ROW | IS_WIDE | fill(&mut slots, &words[index * PART_FIELDS..]);
        let [price, second, receive_time_ns, size] = slots;
        let price = price.cast_signed();
        let kind = HEAD + index as u8;
        send(Tick { kind, flags, price, receive_time_ns, user: [link, second], size, ..key });
    }
}

/// Puts the first words into the slots, and returns the flags of the empty ones, which stay.
#[inline(always)]
fn fill<const N: usize>(slots: &mut [u64; N], words: &[Option<u64>]) -> u8 {
    let mut flags = 0;
    for (index, slot) in slots.iter_mut().enumerate() {
        match words.get(index) {
            Some(Some(word)) => *slot = *word,
            _ => flags |= empty_flag(index),
        }
    }
    flags
}

#[inline]
fn checksum(time_ns: u64, words: impl Iterator<Item = Option<u64>>) -> u64 {
    // Values and their places have a sum each. In one, a change of either could undo the other.
    let (mut values, mut places) = (mix(time_ns), 0);
    for (word, number) in words.zip(1..).filter_map(|(word, number)| Some((word?, number))) {
        values = mix(values ^ word);
        places = mix(places ^ number);
    }
    mix(values.wrapping_add(places.rotate_left(32))) >> (u64::BITS - COUNT_SHIFT)
}

/// A whole row: its head, and then its parts in order.
#[derive(Clone, Copy, Debug)]
pub struct Row<'a>(pub(crate) &'a [Tick]);

impl Row<'_> {
    /// The tick with its symbol, its table and its time.
    #[inline]
    pub fn head(&self) -> &Tick {
        &self.0[0]
    }

    /// Its ticks.
    pub fn ticks(&self) -> &[Tick] {
        self.0
    }

    /// The word of a field; `None` if that is empty.
    #[inline]
    pub fn word(&self, field: usize) -> Option<u64> {
        let (tick, slot, fourth) = match self.0 {
            [only] => (only, field, only.user[0]),
            ticks => {
                let tick = ticks.get(field / PART_FIELDS)?;
                (tick, field % PART_FIELDS, tick.size)
            }
        };
        let Tick { price, user: [_, second], receive_time_ns, size, flags, .. } = *tick;
        let word = *[price.cast_unsigned(), second, receive_time_ns, fourth, size].get(slot)?;
        (flags & empty_flag(slot) == 0).then_some(word)
    }

    /// Whether the values of a wide row are those of its checksum.
    #[inline]
    pub(crate) fn is_intact(&self) -> bool {
        let words = (0..self.0.len() * PART_FIELDS).map(|field| self.word(field));
        checksum(self.head().event_time_ns, words) == self.head().user[0] % (1 << COUNT_SHIFT)
    }
}
