//! Records to rows, by the layout of the file.

use std::io;
use std::sync::LazyLock;

use zepto_abi::Kind;
use zepto_market::word::{self, mark, side};
use zepto_market::{UnknownVenue, Venue};
use zepto_store::query::NO_PRICE;

use super::calendar::{self, Zone};
use super::field_values::FieldValues;
use super::hourly::HourlyRows;
use super::kinds::{self, Kinds};
use super::layout::{Filter, Layout, Pair, TimeColumns};
use super::numbering::Updates;
use super::numbers::{Numbers, Scale, UNDEFINED, UNDEFINED_SIZE};
use super::order::{Order, Release};
use super::sides::is_missing;
use super::symbols::Symbols;
use super::times::Times;
use super::totals::SizeSteps;
use super::{Bad, FormatName, Record, facts, midnight};
use crate::books::Skips;
use crate::books::{Books, Entry, Level};
use crate::error::{BadRow, Fault, FeedError, Place, UnclearError, clip};
use crate::file::{Account, Fact};
use crate::flag::Flag;
use crate::notes::Notes;
use crate::options::{Options, Target, Vendor};
use crate::{Row, Rules};

const HALF_DAY_NS: u64 = 43_200_000_000_000;

/// What a reader knows about its input, beside the columns.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Input {
    /// Whether reading may wait for a writer.
    pub(crate) is_pipe: bool,
    /// Whether the decimal mark may be a comma.
    pub(crate) may_have_commas: bool,
    /// Whether symbols are spelled as in the CSV of an export.
    pub(crate) has_apostrophes: bool,
    /// Whether negative timestamps are times after 2262, as in the files of a snapshot.
    pub(crate) has_times_after_2262: bool,
}

/// Makes rows of records.
pub(crate) struct Rows {
    pub(crate) account: Account,
    pub(crate) layout: Layout,
    pub(crate) order: Order,
    pub(crate) options: Options,
    pub(super) time: Times,
    pub(super) received: Option<Times>,
    pub(super) numbers: Numbers,
    /// Set if the records are rows with fields.
    pub(super) fields: Option<FieldValues>,
    hourly: HourlyRows,
    symbols: Symbols,
    pub(super) books: Books,
    pub(super) updates: Updates,
    /// Only for rows that each depend on those before them.
    skips: Option<Skips>,
    /// Whether records have further levels, and these are kept.
    keeps_levels: bool,
    /// The further levels of the record that is being read.
    levels: Vec<[Level; 2]>,
    /// Watches the sizes of the held entries, if they may be a running total.
    size_steps: SizeSteps,
    /// Whether the first record was compared with the layout.
    is_checked: bool,
    /// Whether a note has counted the venue or the sale conditions of the last record.
    pub(super) has_noted: bool,
    /// Whether a note says that dates may be wrong.
    has_warned: bool,
}

impl Rows {
    pub(crate) fn new(
        file: String,
        layout: Layout,
        options: &Options,
        input: Input,
    ) -> Result<Self, FeedError> {
        if let Err(reason) = layout.check_folders(&file, options) {
            return Err(FeedError::header(file, reason));
        }
        let mut account = Account::new(file, options.on_bad_row);
        account.names.allows_quotes = layout.exported.is_some() || layout.may_be_export_of_rows();
        let symbols = Symbols::new(&layout, options, input, &mut account)?;
        if options.depth && layout.quote.is_some() && !layout.may_have_levels() {
            let flag = Flag::On("depth");
            account.notes.count(format!("file without numbered levels, read as without {flag}"));
        }
        // A count of zero shows a condition with a mistyped value.
        layout.filters.iter().for_each(|filter| account.notes.add(&filter.note, 0));
        let rules = options.rules.min(layout.oldest_rules());
        let is_last = |pair: Pair| layout.header.plain(pair.price).starts_with("last");
        let received = |time| TimeColumns { time, nanos: None, ..layout.time };
        Ok(Self {
            account,
            order: if options.has_fields() {
                Order::of_file()
            } else {
                Order::new(options.direction, input.is_pipe, rules)
            },
            fields: FieldValues::new(&layout, options),
            options: options.clone(),
            time: Times::new(layout.time, &layout, options, input),
            received: layout
                .received
                .map(|time| Times::new(received(time), &layout, options, input)),
            numbers: Numbers::new(layout.scale, options, input.may_have_commas),
            hourly: HourlyRows::default(),
            symbols,
            books: Books::new(&options.with_rules(rules)),
            updates: Updates::new(options.rules),
            skips: (layout.details.have_books()
                && layout.quote.is_none()
                && rules >= Rules::BestOnly)
                .then(Skips::default),
            keeps_levels: options.keeps_levels() && layout.may_have_levels(),
            levels: Vec::new(),
            size_steps: SizeSteps::new(layout.event.is_some_and(is_last)),
            is_checked: false,
            has_noted: false,
            has_warned: false,
            layout,
        })
    }

    /// Parses a record and returns its entry. The entry is emitted as rows, or buffered while the
    /// direction of the file is unknown or backward.
    #[inline(always)]
    pub(crate) fn take(&mut self, record: &impl Record, out: &mut Vec<Row>) -> Result<Entry, Bad> {
        self.check_wanted(record)?;
        if !self.is_checked {
            self.check_first(record)?;
        }
        if self.fields.is_some() {
            return self.take_fields(record, out);
        }
        let mut entry = self.read(record)?;
        if let Some(sales) = self.layout.sales.filter(|_| entry.has_event) {
            sales.check(record, &entry.row)?;
        }
        entry.row.symbol = self.symbols.read(record, &mut self.account)?;
        entry.book = entry.row.symbol;
        if self.layout.has_details {
            let notes = &mut self.account.notes;
            self.layout.details.read(record, &mut entry, &mut self.books, notes)?;
        }
        let exchange = self.layout.exchange.filter(|_| self.options.rules >= Rules::BestOnly);
        self.has_noted = exchange.is_some_and(|column| {
            set_venue(&mut entry, record.text(column), &mut self.account.notes)
        });
        if let Some(sales) = self.layout.sales.filter(|_| entry.has_event) {
            self.has_noted |= sales.read(record, &mut entry.row, &mut self.account.notes);
        }
        if let Some(numbering) = self.layout.details.numbering {
            self.updates.describe(numbering, record, &mut entry);
        }
        self.note_skips(&mut entry);
        if self.keeps_levels {
            self.pass_with_levels(record, entry, out)?
        } else {
            self.pass(&entry, out)?
        }
        Ok(entry)
    }

    /// Emits the ticks of a row with fields. The entry has its symbol and its time.
    #[inline(never)]
    fn take_fields(&mut self, record: &impl Record, out: &mut Vec<Row>) -> Result<Entry, Bad> {
        let mut row = self.times(record)?;
        let Self { fields, numbers, account, symbols, hourly, time, .. } = self;
        let words = fields.as_mut().map(|it| it.read(record, numbers, &mut account.notes));
        let words = words.transpose()?.unwrap_or_default();
        row.symbol = symbols.read(record, account)?;
        row.event_time_ns = hourly.place(row.symbol, row.event_time_ns, time.take_other_ns());
        account.emit_fields(&row, words, out);
        Ok(Entry { row, ..Entry::default() })
    }

    /// Refuses a record that does not meet the user's conditions. A report about a trade meets
    /// those on the values that it lacks.
    #[inline(always)]
    pub(crate) fn check_wanted(&self, record: &impl Record) -> Result<(), Bad> {
        let is_report = || self.layout.kind.is_report(record, &self.options.kind_names);
        let is_met = |it: &Filter| {
            it.condition.is_met_by(record.text(it.column))
                || record.is_empty(it.column) && is_report()
        };
        let unmet = self.layout.filters.iter().position(|it| !is_met(it));
        unmet.map_or(Ok(()), |index| Err(Bad::Unwanted(index)))
    }

    /// Marks an entry whose book may have lost a change in a skipped row.
    #[inline]
    pub(super) fn note_skips(&mut self, entry: &mut Entry) {
        if let Some(skips) = &mut self.skips {
            entry.follows_gap |= skips.precede(entry, self.account.skipped.total());
        }
    }

    /// Takes an update of a book that has no levels, for its number.
    pub(crate) fn pass_update(&mut self, record: &impl Record) {
        if let Some(numbering) = self.layout.details.numbering
            && let Ok(symbol) = self.symbols.read(record, &mut self.account)
        {
            self.updates.pass(numbering, record, symbol);
        }
    }

    /// The columns of the best prices, if a record without any number says that both are empty.
    pub(crate) fn prices_of_bare_quote(&self) -> Option<[usize; 2]> {
        let is_bare = self.layout.event.is_none() && self.options.rules > Rules::Unmarked;
        self.layout.best_prices().filter(|_| is_bare)
    }

    /// Adds a deeper book level for the next record. The level is read from the quote's columns.
    pub(crate) fn add_level(&mut self, record: &impl Record) -> Result<(), Bad> {
        self.layout.quote.map_or(Ok(()), |pairs| self.read_level(record, pairs))
    }

    fn read_level(&mut self, record: &impl Record, pairs: [Pair; 2]) -> Result<(), Bad> {
        let [bid, ask] = pairs.map(|pair| {
            if is_missing(record, pair.price) {
                Ok(None)
            } else {
                self.side(record, pair).map(Option::flatten)
            }
        });
        self.levels.push([bid?, ask?]);
        Ok(())
    }

    #[inline(never)]
    fn pass_with_levels(
        &mut self,
        record: &impl Record,
        mut entry: Entry,
        out: &mut Vec<Row>,
    ) -> Result<(), Bad> {
        for at in 0..self.layout.deeper.len() {
            self.read_level(record, self.layout.deeper[at])?;
        }
        if entry.sides != [None; 2] && !self.levels.is_empty() {
            entry.parts = u16::try_from(1 + self.levels.len()).unwrap_or(u16::MAX);
        }
        self.pass(&entry, out)?;
        for at in 1..usize::from(entry.parts) {
            entry.has_event = false;
            entry.sides = self.levels[at - 1].map(Some);
            self.pass(&entry, out)?;
        }
        self.levels.clear();
        Ok(())
    }

    #[inline(always)]
    fn pass(&mut self, entry: &Entry, out: &mut Vec<Row>) -> Result<(), FeedError> {
        if self.order.is_passing() {
            self.emit(entry, out)
        } else {
            self.hold(entry)?
        }
        Ok(())
    }

    #[inline(never)]
    fn hold(&mut self, entry: &Entry) -> Result<(), FeedError> {
        if self.layout.possible_total.is_some() {
            self.size_steps.count(entry);
        }
        self.order.hold(*entry).map_err(|error| self.no_room(error))
    }

    #[inline(always)]
    pub(super) fn emit(&mut self, entry: &Entry, out: &mut Vec<Row>) {
        self.books.emit(entry, out, &mut self.account.notes);
    }

    /// Ends the feed because of a record, or skips it if the user chose that.
    #[cold]
    pub(crate) fn refuse(&mut self, record: &impl Record, bad: Bad) -> Result<(), FeedError> {
        self.levels.clear();
        let (fault, column) = match bad {
            Bad::Value(fault, column) => (fault, column),
            Bad::Unwanted(index) => {
                self.received.iter_mut().chain([&mut self.time]).for_each(|it| it.pass(record));
                self.account.notes.add(&self.layout.filters[index].note, 1);
                return Ok(());
            }
            Bad::End(error) => return Err(*error),
        };
        let place = record.place();
        let field = record.text(column);
        match (fault, &self.layout.zone) {
            (Fault::ZoneMissing, Zone::Unknown(because)) => Err(self
                .account
                .unclear(place, UnclearError::LocalTimes { because: because.clone() })),
            (Fault::ZoneMissing, _) => Err(self.account.unclear(place, UnclearError::NoZone)),
            _ if fault.concerns_all_rows() => {
                let reason = UnclearError::Row(BadRow { place, fault, field: clip(field) });
                Err(self.account.unclear(place, reason))
            }
            _ => {
                let field =
                    self.fields.as_ref().map_or_else(|| clip(field), |it| it.named(column, field));
                self.account.refuse_row(BadRow { place, fault, field })?;
                if let Some(skips) = &mut self.skips {
                    // With a time and a kind, it is no garbage, and may be its symbol's first row.
                    let symbol = if self.layout.numbers().any(|number| number == column) {
                        self.symbols.read(record, &mut self.account).ok()
                    } else {
                        self.symbols.find(record, &self.account)
                    };
                    symbol.into_iter().for_each(|symbol| skips.attribute(symbol));
                }
                Ok(())
            }
        }
    }

    /// Refuses a date as the time, if a column that is not used may have the time of day. For rows
    /// with fields, it also refuses a column of dates that would be lost.
    #[cold]
    fn check_first(&mut self, record: &impl Record) -> Result<(), FeedError> {
        let Layout { header, time, left, .. } = &self.layout;
        let text = |column| str::from_utf8(record.text(column)).unwrap_or_default();
        let value = text(time.time);
        self.numbers.has_dates = value.contains(':');
        self.is_checked = true;
        if let (Target::Rows(_), Some(date)) = (&self.options.target, time.date)
            && self.time.has_own_date(value)
        {
            let [date, time] = [date, time.time].map(|column| header.shown(column));
            let reason = UnclearError::UnusedDate { date, time };
            return Err(self.account.unclear(record.place(), reason));
        }
        let is_midnight = ["00:00", "00:00:00", "00:00:00Z"]
            .iter()
            .any(|end| value.strip_suffix(end).is_some_and(|day| day.ends_with([' ', 'T'])));
        let has_clock = |form: &String| ["%H", "%I", "%T", "%R"].iter().any(|h| form.contains(h));
        let is_day = match &self.options.time_format {
            Some(form) => !has_clock(form) && !form.contains("%s"),
            None => calendar::is_day(value) || is_midnight && self.layout.may_lack_clock(),
        };
        let may_be_clock = |column: &&usize| {
            let name = header.plain(**column);
            calendar::is_clock(text(**column))
                || ["time", "hour", "clock", "hhmm"].iter().any(|word| name.contains(word))
        };
        let Some(clock) = left.iter().find(may_be_clock).filter(|_| is_day) else { return Ok(()) };
        let [day, clock] = [time.time, *clock].map(|column| header.shown(column));
        let reason = UnclearError::DateWithoutClock { day, clock };
        Err(self.account.unclear(record.place(), reason))
    }

    #[inline(always)]
    fn read(&mut self, record: &impl Record) -> Result<Entry, Bad> {
        let mut entry = Entry { row: self.times(record)?, ..Entry::default() };
        let is_valid = match self.layout.correction {
            Some(column) => self.is_valid(record, column)?,
            None => true,
        };
        if let Some(pair) = self.layout.event {
            entry.has_event = match self.layout.exported {
                Some(columns) => self.exported(record, pair, columns, &mut entry.row)?,
                None => self.event(record, pair, &mut entry.row)?,
            };
            if !is_valid {
                entry.row.kind = Kind::OTHER;
                entry.row.word = 0;
            }
        }
        if let Some(quote) = self.layout.quote.filter(|_| is_valid) {
            entry.sides = self.sides(record, quote, entry.has_event)?;
        }
        Ok(entry)
    }

    /// A row with the times of a record.
    #[inline(always)]
    fn times(&mut self, record: &impl Record) -> Result<Row, Bad> {
        let mut row = Row::default();
        if let (Some(times), Some(column)) = (&mut self.received, self.layout.received)
            && !record.is_empty(column)
        {
            row.receive_time_ns = times.read(record)?;
        }
        // Massive's older rows have only the time of the consolidated tape.
        let lacks_time = self.layout.vendor == Some(Vendor::Massive)
            && row.receive_time_ns != 0
            && matches!(record.text(self.layout.time.time), b"" | b"0");
        row.event_time_ns =
            if lacks_time { row.receive_time_ns } else { self.time.read(record)? };
        if self.layout.is_strict && i64::try_from(row.event_time_ns | row.receive_time_ns).is_err()
        {
            let received = self.layout.received.filter(|_| row.receive_time_ns > row.event_time_ns);
            return Err(Bad::Value(
                Fault::TimeBeyondFrames,
                received.unwrap_or(self.layout.time.time),
            ));
        }
        if self.time.take_twice() {
            let note = "time that occurs twice in its zone, placed by the order of the rows";
            self.account.notes.count(note);
        }
        if self.options.date.is_some() {
            self.note_day(record.place(), &row);
        }
        Ok(row)
    }

    /// Counts a row of the day after `--date`, and names the first whose day is unclear.
    #[inline(never)]
    fn note_day(&mut self, place: Place, row: &Row) {
        if self.options.day_start.is_some() {
            return;
        }
        if core::mem::take(&mut self.time.midnight.was_next_day) {
            self.account.notes.count("time after midnight, given the next day's date");
        }
        let are_apart = row.receive_time_ns != 0
            && row.receive_time_ns.abs_diff(row.event_time_ns) > HALF_DAY_NS;
        if !self.has_warned && (self.time.midnight.is_unclear || are_apart) {
            self.has_warned = true;
            self.account.notes.count(midnight::warning(place));
        }
    }

    /// Whether a record was neither cancelled nor replaced. In the codes of the consolidated tape,
    /// 1 is a trade that has its corrected values.
    #[inline(never)]
    fn is_valid(&mut self, record: &impl Record, column: usize) -> Result<bool, Bad> {
        let text = record.text(column);
        let is = |word: &&str| text.eq_ignore_ascii_case(word.as_bytes());
        let note = match (record.whole(column), self.layout.vendor) {
            (Some(0), _) | (Some(1), Some(Vendor::Massive | Vendor::Taq)) => return Ok(true),
            _ if ["", "0.0", "false", "f", "no", "n"].iter().any(is) => return Ok(true),
            (_, Some(Vendor::Massive | Vendor::Taq)) if self.layout.event.is_some() => {
                "trade that was corrected or cancelled, kept as other"
            }
            (_, Some(Vendor::Taq)) if is(&"b") => "quote that was cancelled, no tick",
            (_, Some(Vendor::Taq)) => return Ok(true),
            _ => return Err(Bad::Value(Fault::Corrected, column)),
        };
        self.account.notes.count(note);
        Ok(false)
    }

    /// Reads the trade or level of a record. Returns whether it has one.
    #[inline(always)]
    fn event(&mut self, record: &impl Record, pair: Pair, row: &mut Row) -> Result<bool, Bad> {
        let Layout { kind, side, quote, .. } = self.layout;
        let Pair { price, size } = pair;
        if quote.is_some() && record.is_empty(price) && size.is_none_or(|at| record.is_empty(at)) {
            return Ok(false);
        }
        let Some(found) = kind.read(record, side, quote.is_some(), &self.options.kind_names)?
        else {
            return Ok(false);
        };
        (row.kind, row.word) = found;
        let is_order = row.kind == Kind::OTHER && self.layout.details.databento.is_some();
        if (is_order || kinds::may_lack_price(row.kind, row.word))
            && matches!(record.text(price), b"" | UNDEFINED)
        {
            let size = size.filter(|size| !matches!(record.text(*size), b"" | UNDEFINED_SIZE));
            row.size = self.size(record, size)?;
            row.flags = NO_PRICE;
            return Ok(true);
        }
        row.price = self.numbers.price(record, price, &mut self.account.notes)?;
        row.size = self.size(record, size)?;
        // Without flags, MetaTrader's zeros say that there was no trade.
        Ok(kind != Kinds::Flags(None) || row.price != 0 || row.size != 0)
    }

    #[inline(always)]
    pub(super) fn size(&mut self, record: &impl Record, column: Option<usize>) -> Result<u64, Bad> {
        column.map_or(Ok(0), |column| self.numbers.size(record, column, &mut self.account.notes))
    }

    /// Reads a record that zepto has written, which has all fields of a tick.
    #[inline(always)]
    fn exported(
        &mut self,
        record: &impl Record,
        Pair { price, size }: Pair,
        [flags, first_word, word]: [usize; 3],
        row: &mut Row,
    ) -> Result<bool, Bad> {
        let byte = |column| record.whole(column).and_then(|number| u8::try_from(number).ok());
        row.kind = match self.layout.kind {
            Kinds::Column(column) => {
                let name = kinds::usual_name(record.text(column), &self.options.kind_names);
                let number = || byte(column).filter(|kind| *kind != Kind::CONTROL);
                let kind = kinds::kind_of(name).or_else(number);
                kind.ok_or(Bad::Value(Fault::KindUnknown, column))?
            }
            other => other.read(record, None, false, &[])?.map_or(Kind::OTHER, |(kind, _)| kind),
        };
        row.flags = byte(flags).ok_or(Bad::Value(Fault::Flags, flags))?;
        let user = |column| match record.whole(column) {
            None if record.is_empty(column) => Ok(0),
            found => found.ok_or(Bad::Value(Fault::UserWord, column)),
        };
        row.first_word = self.options.keeps_first_word.then_some(user(first_word)?);
        row.word = user(word)?;
        row.size = self.size(record, size)?;
        let is_missing = row.flags & NO_PRICE != 0 && row.size == 0 && record.is_empty(price);
        row.price = if is_missing {
            0
        } else {
            self.numbers.price(record, price, &mut self.account.notes)?
        };
        Ok(true)
    }

    /// Fails if the prices so far leave their scale open.
    pub(super) fn check_scale(&self) -> Result<(), FeedError> {
        if self.numbers.scale == Scale::Unproven {
            return Err(self.account.unclear(Place::Line(0), UnclearError::PriceScale));
        }
        Ok(())
    }

    /// Appends the rows of the next buffered entry, if one can be emitted now.
    pub(super) fn release(&mut self, out: &mut Vec<Row>) -> Result<Release, FeedError> {
        if !self.order.is_sampling() {
            self.check_scale()?;
        }
        if let Some(column) = self.layout.possible_total.filter(|_| !self.order.is_sampling())
            && self.size_steps.show_total(self.order.is_backward())
        {
            let reason = UnclearError::RunningTotal { column: self.layout.header.shown(column) };
            return Err(self.account.unclear(Place::Line(0), reason));
        }
        if self.order.was_wrong() {
            let reason = UnclearError::Backward;
            return Err(self.account.unclear(Place::Line(0), reason));
        }
        let released =
            self.order.release(|entry| self.books.emit(&entry, out, &mut self.account.notes));
        released.map_err(|error| self.no_room(error))
    }

    #[cold]
    pub(super) fn no_room(&self, source: io::Error) -> FeedError {
        FeedError::Temporary { file: self.account.file.clone(), source }
    }

    /// How the file is read, for people.
    pub(super) fn facts(&self, format: FormatName) -> Vec<Fact> {
        facts::of(format, &self.layout, &self.options, self.numbers.scale, &self.order)
    }
}

/// Gives an entry the venue with this code, if it is one. Returns whether it has made a note.
#[inline]
fn set_venue(entry: &mut Entry, code: &[u8], notes: &mut Notes) -> bool {
    let row = &mut entry.row;
    row.extras.venue = Venue::of_code(code).or(row.extras.venue);
    // Only a tick with a mark has extras.
    if row.extras.venue.is_some() && word::parts(row.word).0 == 0 {
        match row.kind {
            Kind::TRADE if row.word == 0 => row.word = kinds::trade(side::UNKNOWN),
            Kind::BID | Kind::ASK | Kind::CLEAR => row.word |= word::of(mark::PLAIN, 0, 0),
            _ => {}
        }
    }
    let is_lost = row.extras.venue.is_none()
        && entry.has_event
        && matches!(row.kind, Kind::BID | Kind::ASK)
        && code.len() > 1
        && code.iter().all(u8::is_ascii_digit);
    if is_lost {
        static NOTE: LazyLock<String> = LazyLock::new(|| {
            format!(
                "bid or ask that is stored without its exchange, because {UnknownVenue}; to keep \
                 exchanges apart, feed with {}",
                Flag::With("columns", "symbol=exchange+symbol")
            )
        });
        notes.count(NOTE.as_str());
    }
    is_lost
}
