//! DBN feeds: Databento Binary Encoding, versions 1 to 3, from files and live recordings.
//!
//! The crate `dbn` finds and decodes records. This module says what becomes of them:
//!
//! | record | ticks |
//! |---|---|
//! | trades, and trades in `tbbo`, `mbp-1`, `mbp-10`, `cmbp-1`, `tcbbo` | trade |
//! | the best bid and ask in these schemas, `bbo` and `cbbo` | bid and ask, when they change |
//! | all levels of `mbp-10`, if the caller asks for them | clear, and the levels that change |
//! | orders of `mbo`: action T, F, R | trade, fill, clear |
//! | orders of `mbo`: action A, C, M, N | other |
//!
//! | of the tick | from the record |
//! |---|---|
//! | event time | `ts_event`; with [`Clock::Receive`], `ts_recv`; of samples, 1 ns before that |
//! | receive time | `ts_recv`, zero if undefined |
//! | price | `price`, zero if undefined: then the flags have [`NO_PRICE`] |
//! | size | `size` times 1e9 |
//! | symbol | the name of `instrument_id` at `ts_recv`, else its number |
//! | flags | `flags`, of which DBN leaves the lowest bit unused |
//! | word | [mark, side and id](zepto_market::word): `action`, `side` and `order_id` |
//!
//! For a table with fields, `fields.rs` makes rows of bars and statistics instead.
//!
//! Without an order, the id bits of the word hold `publisher_id`. The
//! [extras](zepto_market::Extras) have the venue, and the rest of a long order id.
//!
//! [`Clock::Receive`]: crate::Clock::Receive
//! [`NO_PRICE`]: zepto_store::query::NO_PRICE

use std::io;

use dbn::decode::dbn::fsm::{DbnFsm, ProcessResult};
use dbn::{Metadata, RType, RecordRef, SType, Schema, TsSymbolMap, VersionUpgradePolicy};
use zepto_core::limits::{DBN_BUFFER_BYTES, DBN_METADATA_BYTES_MAX};

use super::Row;
use super::books::Books;
use super::error::{Fault, FeedError, HeaderError, Place};
use super::file::{Account, Fact, FileFeed, Format, Step};
use super::options::Options;
use super::position::{Digest, Position};
use super::source::Source;
use crate::Proposal;
use event::Event;
use fields::{FieldReader, Report};

mod event;
mod fields;

/// Magic, version and the length of what follows.
const PRELUDE_BYTES: usize = 8;
/// The offset of the symbol length in metadata of version 2 and later, and the minimum length.
const SYMBOL_BYTES_AT: usize = PRELUDE_BYTES + 45;
const SYMBOL_BYTES_MIN: usize = dbn::v1::SYMBOL_CSTR_LEN;
/// A record's length is in units of so many bytes, in its first byte.
const LENGTH_UNIT_BYTES: usize = 4;
/// Bytes of the part that all records have.
const HEADER_BYTES: usize = 16;
/// Records are read through references that must be aligned.
const ALIGNMENT_BYTES: usize = 8;

/// A feed from a DBN file, a pipe or standard input.
pub(super) type DbnFeed = FileFeed<Dbn>;

/// The reader of a [`DbnFeed`].
pub(super) struct Dbn {
    decoder: DbnFsm,
    /// What was read last, before the decoder takes it.
    chunk: Box<[u8]>,
    has_ended: bool,
    digest: Digest,
    records: Records,
}

impl DbnFeed {
    /// Reads the metadata.
    ///
    /// # Errors
    /// Every [`FeedError`] that says "Nothing was read", and those of reading.
    pub(super) fn start(mut source: Source, options: &Options) -> Result<Self, FeedError> {
        if let Some(flag) = options.for_columns_only() {
            let reason = HeaderError::OptionNotForDbn { flag };
            return Err(FeedError::header(source.file, reason));
        }
        if let Some(flag) = options.for_other_target() {
            let reason = HeaderError::OptionNotForTable { flag, has_fields: options.has_fields() };
            return Err(FeedError::header(source.file, reason));
        }
        let account = Account::new(source.file.clone(), options.on_bad_row);
        let mut dbn = Dbn::new(Records::new(account, options));
        while dbn.records.schema.is_none() {
            match dbn.step(&mut Vec::new())? {
                Step::Taken => {}
                Step::More => {
                    let filled = dbn.fill(&mut |room| source.read(room));
                    filled.map_err(|error| source.error(Place::Record(0), error))?;
                }
                Step::End => {
                    let reason = "the file ends within it".to_owned();
                    return Err(FeedError::DbnMetadata { file: source.file, reason });
                }
            }
        }
        Ok(Self::new(source, dbn))
    }
}

/// What comes next in the decoder's bytes.
enum Next {
    /// The metadata of this or of the next of several joined files, with its length in bytes.
    Metadata(usize),
    /// A record, with its length in bytes.
    Record(usize),
    /// No complete record or metadata is buffered.
    More,
}

impl Dbn {
    fn new(records: Records) -> Self {
        Self {
            decoder: DbnFsm::new(DBN_BUFFER_BYTES, 0),
            chunk: vec![0; DBN_BUFFER_BYTES].into(),
            has_ended: false,
            digest: Digest::new(),
            records,
        }
    }

    /// Checks the next length before the decoder relies on it: for metadata it allocates what is
    /// claimed, and a record of an odd length would misalign all that follow.
    #[inline]
    fn next(&self) -> Result<Next, FeedError> {
        let held = self.decoder.data();
        let Some(first) = held.first() else { return Ok(Next::More) };
        if *first == b'D' && (held.starts_with(b"DBN") || held.len() < 3) {
            return self.next_metadata(held);
        }
        let bytes = usize::from(*first) * LENGTH_UNIT_BYTES;
        if bytes < HEADER_BYTES || !bytes.is_multiple_of(ALIGNMENT_BYTES) {
            let file = self.records.account.file.clone();
            return Err(FeedError::DbnLength { file, record: self.records.number + 1, bytes });
        }
        Ok(if bytes <= held.len() { Next::Record(bytes) } else { Next::More })
    }

    #[cold]
    fn next_metadata(&self, held: &[u8]) -> Result<Next, FeedError> {
        let file = || self.records.account.file.clone();
        let malformed = |reason| Err(FeedError::DbnMetadata { file: file(), reason });
        let Some([_, _, _, version, l0, l1, l2, l3]) = held.first_chunk().copied() else {
            return Ok(Next::More);
        };
        if !(1..=3).contains(&version) {
            return Err(FeedError::DbnVersion { file: file(), version });
        }
        let length = u32::from_le_bytes([l0, l1, l2, l3]) as usize;
        if length > DBN_METADATA_BYTES_MAX {
            return malformed(format!("{length} bytes, more than {DBN_METADATA_BYTES_MAX}"));
        }
        if held.len() < PRELUDE_BYTES + length {
            return Ok(Next::More);
        }
        if version > 1 {
            let symbol_bytes = held.get(SYMBOL_BYTES_AT..).and_then(<[u8]>::first_chunk);
            let symbol_bytes = symbol_bytes.map_or(0, |bytes| u16::from_le_bytes(*bytes));
            if usize::from(symbol_bytes) < SYMBOL_BYTES_MIN {
                return malformed(format!("symbols of {symbol_bytes} bytes"));
            }
        }
        Ok(Next::Metadata(PRELUDE_BYTES + length))
    }

    /// Decodes metadata. Metadata in mid-stream starts a concatenated file, so the decoder is
    /// reset.
    #[cold]
    fn begin(&mut self) -> Result<(), FeedError> {
        if self.decoder.has_decoded_metadata() {
            let rest = self.decoder.data().to_vec();
            self.decoder.reset();
            self.decoder.write_all(&rest);
        }
        // Records of all versions are read as they are.
        let as_is = self.decoder.set_upgrade_policy(VersionUpgradePolicy::AsIs);
        let result = match as_is {
            Ok(()) => self.decoder.process(),
            Err(error) => ProcessResult::Err(error),
        };
        match result {
            ProcessResult::Metadata(metadata) => self.records.begin(&metadata),
            ProcessResult::Err(error) => Err(self.records.malformed(&error)),
            ProcessResult::ReadMore(_) | ProcessResult::Record(()) => {
                Err(self.records.malformed(&"it is none"))
            }
        }
    }
}

impl Format for Dbn {
    #[inline]
    fn step(&mut self, out: &mut Vec<Row>) -> Result<Step, FeedError> {
        match self.next()? {
            Next::Record(bytes) => {
                if !matches!(self.decoder.process(), ProcessResult::Record(())) {
                    let file = self.records.account.file.clone();
                    return Err(FeedError::DbnLength {
                        file,
                        record: self.records.number + 1,
                        bytes,
                    });
                }
                let Some(record) = self.decoder.last_record() else { return Ok(Step::More) };
                self.records.take(record, out)?;
                // Advance the position only on success, so that a resumed feed retries a failed
                // record.
                self.digest.update(record.as_ref());
            }
            Next::Metadata(bytes) => {
                self.digest.update(&self.decoder.data()[..bytes]);
                self.begin()?;
            }
            Next::More if !self.has_ended => return Ok(Step::More),
            Next::More if self.decoder.data().is_empty() => return Ok(Step::End),
            Next::More => {
                // The input ends inside a record, or inside metadata.
                if self.records.schema.is_none() {
                    return Ok(Step::End);
                }
                self.records.number += 1;
                let rest = self.decoder.data().to_vec();
                self.digest.update(&rest);
                self.decoder.reset();
                self.records.refuse(Fault::RecordTruncated, b"")?;
            }
        }
        Ok(Step::Taken)
    }

    fn fill(&mut self, read: &mut dyn FnMut(&mut [u8]) -> io::Result<usize>) -> io::Result<()> {
        let bytes = read(&mut self.chunk)?;
        self.decoder.write_all(&self.chunk[..bytes]);
        self.has_ended = bytes == 0;
        Ok(())
    }

    fn place(&self) -> Place {
        self.records.place()
    }

    fn account(&self) -> &Account {
        &self.records.account
    }

    fn position(&mut self) -> Option<Position> {
        self.records.fields.is_none().then(|| self.digest.position())
    }

    fn reading(&self) -> u64 {
        let options = &self.records.options;
        if self.records.fields.is_some() {
            0
        } else {
            options.rules.reading(options.keeps_levels())
        }
    }

    fn last_quote_ns(&self) -> Option<u64> {
        self.records.books.last_ns()
    }

    fn proposal(&self) -> Proposal {
        self.records.fields.as_ref().map(FieldReader::proposal).unwrap_or_default()
    }

    fn facts(&self) -> Vec<Fact> {
        let schema = match self.records.schema {
            Some(Some(schema)) => format!("schema {schema}"),
            _ => "a live recording".to_owned(),
        };
        vec![("format", format!("DBN (Databento), {schema}"))]
    }
}

/// Records to rows.
struct Records {
    account: Account,
    /// The schema of the current file; a live recording has none.
    schema: Option<Option<Schema>>,
    symbols: TsSymbolMap,
    books: Books,
    /// Set if the records become rows with fields.
    fields: Option<FieldReader>,
    options: Options,
    /// The number of the last record that was taken, counted from 1.
    number: u64,
}

impl Records {
    fn new(account: Account, options: &Options) -> Self {
        Self {
            account,
            schema: None,
            symbols: TsSymbolMap::new(),
            books: Books::new(options),
            fields: None,
            options: options.clone(),
            number: 0,
        }
    }

    /// Checks the schema of a new file, and loads its symbol mappings.
    fn begin(&mut self, metadata: &Metadata) -> Result<(), FeedError> {
        if self.options.has_fields() {
            self.fields =
                Some(FieldReader::new(&self.account.file, metadata.schema, &self.options)?);
        } else if let Some(schema) = metadata.schema.filter(|schema| !event::has_ticks(*schema)) {
            let file = self.account.file.clone();
            let schema = schema.to_string();
            return Err(FeedError::DbnSchema { file, schema });
        }
        let has_names = metadata.stype_out == SType::InstrumentId
            || metadata.stype_in == Some(SType::InstrumentId);
        self.symbols = if has_names {
            TsSymbolMap::from_metadata(metadata).map_err(|error| self.malformed(&error))?
        } else {
            TsSymbolMap::new()
        };
        // Another file may give the same number to another instrument.
        self.books = Books::new(&self.options);
        self.schema = Some(metadata.schema);
        Ok(())
    }

    #[inline]
    fn take(&mut self, record: RecordRef<'_>, out: &mut Vec<Row>) -> Result<(), FeedError> {
        self.number += 1;
        if self.fields.is_some() {
            return self.take_fields(record, out);
        }
        let event = match Event::of(record) {
            Ok(Some(event)) => event,
            Ok(None) => return self.take_other(record),
            Err(fault) => return self.refuse(fault, b""),
        };
        if let Err((fault, byte)) = event.check() {
            return self.refuse(fault, byte.as_slice());
        }
        let Some(symbol) = self.symbol(event.named_at_ns(), event.instrument_id)? else {
            return Ok(());
        };
        let Self { books, options, account, .. } = self;
        let mut levels = &[][..];
        let mut entry = event.entry(symbol, options, books, &mut account.notes);
        if options.keeps_levels() {
            levels = event::deeper_levels(record);
            entry.parts = if levels.is_empty() { 0 } else { 1 + levels.len() as u16 };
        }
        books.emit(&entry, out, &mut account.notes);
        for level in levels {
            entry.has_event = false;
            entry.sides = event::sides(level).map(Some);
            books.emit(&entry, out, &mut account.notes);
        }
        Ok(())
    }

    /// Makes a row of a bar or a statistic.
    #[inline(never)]
    fn take_fields(&mut self, record: RecordRef<'_>, out: &mut Vec<Row>) -> Result<(), FeedError> {
        let report = self.fields.as_ref().map_or(Ok(None), |fields| fields.report(record));
        let Report { instrument_id, time_ns, named_at_ns, values } = match report {
            Ok(Some(report)) => report,
            Ok(None) => return self.take_other(record),
            Err(fault) => return self.refuse(fault, b""),
        };
        let Some(symbol) = self.symbol(named_at_ns, instrument_id)? else { return Ok(()) };
        let place = self.place();
        let Self { fields: Some(fields), account, .. } = self else { return Ok(()) };
        match fields.words(&values, place) {
            Ok(words) => {
                let key = Row { symbol, event_time_ns: time_ns, ..Row::default() };
                account.emit_fields(&key, words, out);
                Ok(())
            }
            Err(bad) => account.refuse_row(bad),
        }
    }

    /// A record that is no market event.
    #[cold]
    fn take_other(&mut self, record: RecordRef<'_>) -> Result<(), FeedError> {
        let rtype = record.header().rtype;
        let Ok(known) = RType::try_from(rtype) else {
            return self.refuse(Fault::RecordType, &[rtype]);
        };
        if known == RType::SymbolMapping {
            if record.try_get::<dbn::v1::SymbolMappingMsg>().is_err() {
                return self.refuse(Fault::RecordLength, b"");
            }
            return match self.symbols.on_record(record) {
                Ok(()) => Ok(()),
                Err(_) => self.refuse(Fault::SymbolNotUtf8, b""),
            };
        }
        let is_of_rows = self.fields.is_some();
        let note = if is_of_rows { "record of another schema, no row" } else { event::note(known) };
        self.account.notes.count(note);
        Ok(())
    }

    /// The index of an instrument's name; `None` if that was refused.
    #[inline]
    fn symbol(&mut self, named_at_ns: u64, instrument_id: u32) -> Result<Option<u32>, FeedError> {
        let place = Place::Record(self.number);
        match self.symbols.get_for_ts(named_at_ns, instrument_id) {
            Some(name) => self.account.intern(place, name.as_bytes()),
            None => {
                self.account.notes.count("record of an instrument without a name, kept by number");
                self.account.intern(place, instrument_id.to_string().as_bytes())
            }
        }
    }

    fn place(&self) -> Place {
        Place::Record(self.number)
    }

    #[cold]
    fn malformed(&self, reason: &dyn std::fmt::Display) -> FeedError {
        // Escape the decoder's message, because it may quote the file.
        let reason = reason.to_string().escape_debug().to_string();
        FeedError::DbnMetadata { file: self.account.file.clone(), reason }
    }

    #[cold]
    fn refuse(&mut self, fault: Fault, field: &[u8]) -> Result<(), FeedError> {
        self.account.refuse(self.place(), fault, field)
    }
}
