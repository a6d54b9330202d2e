//! Lines that have the bids and the asks of a book in two lists: whole books as ccxt writes them,
//! or snapshots and changes as Bybit, OKX and Binance send them.
//!
//! Each level becomes a record with a made-up column for its kind, and an ask uses the columns of a
//! bid. A whole book or a snapshot begins with a further record, its clear.

use std::ops::Range;

use super::values::{Keys, Value, Values};
use crate::error::{HeaderError, UnclearError, clip};
use crate::options::{Column, Options, Role};
use crate::table::{Header, Layout, Numbering};

/// The keys of the bids and of the asks.
const SIDES: [[&str; 2]; 2] = [["bids", "asks"], ["b", "a"]];
/// The keys of a level's price, and those of its size.
const PRICES: [&str; 3] = ["0", "price", "px"];
const SIZES: [&str; 6] = ["1", "size", "qty", "quantity", "amount", "sz"];
/// Keys that tell snapshots from changes, and their values for each.
const MARKERS: [&str; 3] = ["is_snapshot", "action", "type"];
const SNAPSHOTS: [&str; 3] = ["snapshot", "partial", "true"];
const CHANGES: [&str; 3] = ["delta", "update", "false"];
/// The name of the made-up column.
const KIND: &str = "the list of a level";

/// Whether a list with this path may be a side of a book.
pub(super) fn is_side(path: &str) -> bool {
    SIDES.as_flattened().contains(&last_key(path))
}

fn last_key(path: &str) -> &str {
    path.rsplit('.').next().unwrap_or(path)
}

/// The columns of a level.
#[derive(Clone, Copy)]
struct Pair {
    price: usize,
    size: usize,
}

/// What a line is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Lines {
    WholeBooks,
    Changes,
    /// The value in this column tells.
    Marked(usize),
}

/// What a part of a line stands for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    /// A level of either side.
    Level(usize),
    /// The object around the lists of a snapshot or a whole book.
    Clear(usize),
    /// The object around two empty lists of changes.
    NoChange(usize),
}

impl Part {
    pub(super) fn index(self) -> usize {
        let (Self::Level(part) | Self::Clear(part) | Self::NoChange(part)) = self;
        part
    }
}

/// The two lists of a file.
pub(super) struct Lists {
    paths: [String; 2],
    bid: Pair,
    ask: Pair,
    kind: usize,
    lines: Lines,
    /// The places of `bid`, `ask` and `clear` in the text of the current line.
    kinds: [Range<usize>; 3],
}

impl Lists {
    /// Finds the lists, unless the user has chosen other prices. Adds their missing keys.
    pub(super) fn find(keys: &mut Keys, options: &Options) -> Option<Self> {
        let roles = [Role::Price, Role::Size, Role::Kind, Role::BidPrice, Role::AskPrice];
        if options.kind.is_some() || options.columns.iter().any(|(role, _)| roles.contains(role)) {
            return None;
        }
        let seen = keys.sides.first()?.clone();
        let (parent, key) = seen.split_at(seen.len() - last_key(&seen).len());
        let names = SIDES.into_iter().find(|names| names.contains(&key))?;
        let paths = names.map(|name| format!("{parent}{name}"));
        if keys.sides.iter().any(|side| !paths.contains(side)) {
            return None;
        }
        let has = |key: &&str| keys.paths.contains(&format!("{seen}.{key}"));
        let price = PRICES.into_iter().find(has)?;
        let size = SIZES.into_iter().find(has)?;
        let mut pair = |path: &String| {
            let price = keys.column(&format!("{path}.{price}"))?;
            Some(Pair { price, size: keys.column(&format!("{path}.{size}"))? })
        };
        let bid = pair(&paths[0])?;
        let ask = pair(&paths[1])?;
        let marker = MARKERS.into_iter().find_map(|name| open_key(keys, name, options));
        let unmarked = if names == SIDES[0] { Lines::WholeBooks } else { Lines::Changes };
        let lines = marker.map_or(unmarked, Lines::Marked);
        Some(Self { paths, bid, ask, kind: keys.column(KIND)?, lines, kinds: [0..0, 0..0, 0..0] })
    }

    /// The layout of the records.
    ///
    /// # Errors
    /// The keys of the time or the symbol are missing.
    pub(super) fn layout(&self, keys: &Keys, options: &Options) -> Result<Layout, HeaderError> {
        let key = |name| open_key(keys, name, options);
        let mut columns = vec![
            (Role::Price, self.bid.price),
            (Role::Size, self.bid.size),
            (Role::Kind, self.kind),
        ];
        // Binance names its time `E`, and it and Bybit name the symbol `s`.
        let is_unnamed = |role| options.columns.iter().all(|(other, _)| *other != role);
        let time = key("timestamp").or_else(|| key("ts")).or_else(|| key("E"));
        let symbol = key("symbol").or_else(|| key("s"));
        for (role, column) in [(Role::Time, time), (Role::Symbol, symbol)] {
            columns.extend(column.filter(|_| is_unnamed(role)).map(|column| (role, column)));
        }
        let numbered = columns.into_iter().map(|(role, at)| (role, Column::Number(at + 1)));
        let mut options = options.clone();
        options.columns.extend(numbered);
        let mut own = vec![("price", self.ask.price), ("size", self.ask.size)];
        if let Lines::Marked(column) = self.lines {
            own.push(("snapshot", column));
        }
        options.ignored.extend(own.iter().map(|(_, column)| Column::Number(column + 1)));
        let layout = Layout::of(Header::nested(keys.paths.clone()), &options)?;
        Ok(layout.of_levels(self.numbering(key), &own))
    }

    fn numbering(&self, key: impl Fn(&'static str) -> Option<usize>) -> Option<Numbering> {
        let of_okx = key("seqId").zip(key("prevSeqId"));
        if let Some((last, previous)) = of_okx {
            return Some(Numbering { last, previous: Some(previous), first: None });
        }
        let last = key("u").filter(|_| last_key(&self.paths[0]) == "b")?;
        Some(Numbering { last, previous: key("pu"), first: key("U") })
    }

    /// The columns with the prices and sizes of asks.
    pub(super) fn numbers(&self) -> [usize; 2] {
        [self.ask.price, self.ask.size]
    }

    /// Appends the records of a line in reverse. `levels` are its parts with numbers, in order.
    pub(super) fn find_parts(
        &mut self,
        values: &mut Values,
        mut levels: &[usize],
        out: &mut Vec<Part>,
    ) -> Result<(), UnclearError> {
        let is_own =
            |path: &Range<usize>| self.paths.iter().any(|it| *it == values.text[path.clone()]);
        let sides = values.sides.iter().filter(|(_, path)| is_own(path));
        let mut books = Vec::from_iter(sides.map(|(part, _)| *part));
        books.dedup();
        self.check_sizes(values)?;
        for book in books.into_iter().rev() {
            let before = out.len();
            while let Some((level, earlier)) = levels.split_last()
                && *level != book
                && values.parents[*level] == book
            {
                out.push(Part::Level(*level));
                levels = earlier;
            }
            if self.is_snapshot(values, book)? {
                out.push(Part::Clear(book));
            } else if out.len() == before {
                out.push(Part::NoChange(book));
            }
        }
        if !levels.is_empty() {
            return Err(UnclearError::NestedPrices);
        }
        self.kinds = ["bid", "ask", "clear"].map(|name| {
            values.text.push_str(name);
            values.text.len() - name.len()..values.text.len()
        });
        Ok(())
    }

    /// Refuses a line that was taken for whole books, but removes a level.
    fn check_sizes(&self, values: &Values) -> Result<(), UnclearError> {
        let is_removal = |value: &Value| {
            [self.bid.size, self.ask.size].contains(&value.column)
                && values.text[value.text.clone()].parse() == Ok(0.0)
        };
        if self.lines == Lines::WholeBooks && values.all.iter().any(is_removal) {
            return Err(UnclearError::RemovalInWholeBook);
        }
        Ok(())
    }

    /// Whether the lists in a part replace the book.
    fn is_snapshot(&self, values: &Values, book: usize) -> Result<bool, UnclearError> {
        let Lines::Marked(column) = self.lines else { return Ok(self.lines == Lines::WholeBooks) };
        let marker = values.around(book).find(|value| value.column == column);
        let value = marker.map_or("", |marker| &values.text[marker.text.clone()]);
        let is = |word: &&str| value.eq_ignore_ascii_case(word);
        if !SNAPSHOTS.iter().chain(&CHANGES).any(is) {
            return Err(UnclearError::SnapshotOrChange { value: clip(value.as_bytes()) });
        }
        Ok(SNAPSHOTS.iter().any(is))
    }

    /// Completes the cells of a record.
    pub(super) fn fill(&self, part: Part, cells: &mut [Range<usize>]) {
        let [bid, ask, clear] = self.kinds.clone();
        let Pair { price, size } = self.ask;
        cells[self.kind] = match part {
            Part::Level(_) if cells[price].is_empty() && cells[size].is_empty() => bid,
            Part::Level(_) => {
                cells.swap(self.bid.price, price);
                cells.swap(self.bid.size, size);
                ask
            }
            Part::Clear(_) | Part::NoChange(_) => clear,
        };
    }
}

/// The column whose last key is exactly this, unless the user ignores it.
fn open_key(keys: &Keys, name: &str, options: &Options) -> Option<usize> {
    let column = keys.paths.iter().position(|path| last_key(path) == name)?;
    let header = Header::nested(keys.paths.clone());
    options.ignored.iter().all(|it| !header.find(it).contains(&column)).then_some(column)
}
