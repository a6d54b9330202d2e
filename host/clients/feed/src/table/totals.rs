//! Recognises a column `volume` that has the running total of a day, and not the size of a trade.
//!
//! Sizes fall about as often as they rise. A total falls only when a session begins.

use zepto_abi::Kind;

use crate::books::Entry;

/// So many rises for each fall, and as many more, do not happen by chance.
const RISES_PER_FALL: u64 = 32;
/// Rises that are enough in a short file with a last price, if all steps are small rises.
const RISES_OF_SHORT_FILE: u64 = 2;
/// A step is small if the value is so many times larger.
const SMALL_STEP_PART: u64 = 10;

/// How the sizes of each symbol's trades have changed, in the order of the file.
#[derive(Default)]
pub(super) struct SizeSteps {
    /// By symbol.
    last: Vec<Option<Last>>,
    /// The last trade of any symbol.
    previous: Last,
    rises: u64,
    falls: u64,
    has_large_step: bool,
    /// Whether the price is called the last one, as in the reports of a ticker.
    has_last_price: bool,
}

#[derive(Clone, Copy, Default)]
struct Last {
    size: u64,
    /// The last change of the size.
    step: i128,
}

impl Last {
    /// Takes the next size. Returns whether it repeats the last step.
    fn advance(&mut self, size: u64) -> bool {
        let step = i128::from(size) - i128::from(self.size);
        core::mem::replace(self, Self { size, step }).step == step
    }
}

impl SizeSteps {
    pub(super) fn new(has_last_price: bool) -> Self {
        Self { has_last_price, ..Self::default() }
    }

    pub(super) fn count(&mut self, entry: &Entry) {
        if !entry.has_event || entry.row.kind != Kind::TRADE {
            return;
        }
        let size = entry.row.size;
        let symbol = entry.row.symbol as usize;
        self.last.resize(self.last.len().max(symbol + 1), None);
        let last = self.last[symbol].get_or_insert(Last { size, step: 0 });
        // Equal steps prove nothing: made-up sizes often count the rows of a file or a symbol.
        let counts_rows = self.previous.advance(size);
        if size == last.size {
            return;
        }
        self.has_large_step |= size.abs_diff(last.size) > size / SMALL_STEP_PART;
        if !last.advance(size) && !counts_rows {
            self.rises += u64::from(last.step > 0);
            self.falls += u64::from(last.step < 0);
        }
    }

    /// Whether the sizes so far are those of a running total.
    pub(super) fn show_total(&self, is_backward: bool) -> bool {
        let rises = if is_backward { self.falls } else { self.rises };
        let falls = self.rises + self.falls - rises;
        let creeps = falls == 0 && rises >= RISES_OF_SHORT_FILE && !self.has_large_step;
        rises >= RISES_PER_FALL * (falls + 1) || self.has_last_price && creeps
    }
}
