//! The redb file of one voter: its id, its vote, its log entries and its snapshot.
//!
//! Symbol names never change, so a snapshot does not write again those that the file has.
//!
//! The row of an entry is (index) -> (term, kind, digest, bytes). The bytes of a command are those
//! of [`crate::entry`], as proposed. Reading checks that no index is missing and that every digest
//! matches. Nothing is repaired here.

use super::runtime;
use super::snapshot::{self, BLOCK_NAMES, SnapshotError};
use super::types::{Bytes, Entry, LogId, Membership, Payload, SnapshotMeta, Vote, log_id, term_of};
use crate::file::{
    LogError, META, META_FORMAT, check_format, create_database, open_database, write_durable,
};
use core::ops::Range;
use redb::{
    Database, ReadableDatabase, ReadableTable, TableDefinition, TableError, WriteTransaction,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::path::Path;
use zepto_core::decoding;
use zepto_core::hash::{digest, mix};

/// A stored entry: term, kind, digest and payload. redb stores the type of a table in the file, so
/// this has to stay a tuple.
type Row<'a> = (u64, u8, u64, &'a [u8]);

/// Version of the tables below; format 1 is the log of a single node.
const FORMAT: u64 = 2;
const META_VOTER: &str = "voter";
const ENTRIES: TableDefinition<u64, Row<'_>> = TableDefinition::new("entries");
const NOTES: TableDefinition<&str, &[u8]> = TableDefinition::new("notes");
const NOTE_VOTE: &str = "vote";
const NOTE_COMMITTED: &str = "committed";
const NOTE_PURGED: &str = "purged";
const SNAPSHOT: TableDefinition<u8, (&[u8], u64, &[u8])> = TableDefinition::new("snapshot");
/// By block: number of names, digest, names. The table exists once a snapshot needs it.
const NAMES: TableDefinition<u32, (u32, u64, &[u8])> = TableDefinition::new("names");

/// Returns the number of names in a block, and their bytes.
type ReadBlock<'a> = dyn Fn(u32) -> Result<(u32, Vec<u8>), LogError> + 'a;

const BLANK: u8 = 0;
const COMMAND: u8 = 1;
const MEMBERSHIP: u8 = 2;

/// The open file.
#[derive(Debug)]
pub(crate) struct Disk {
    database: Database,
    id: u64,
}

/// A change to the file. A batch of changes is one durable transaction.
#[derive(Debug)]
pub(crate) enum Change {
    /// Appends entries after the last one.
    Append(Vec<Entry>),
    /// Removes all entries after this one.
    Truncate(Option<LogId>),
    /// Removes all entries up to this one. The snapshot includes their effects.
    Purge(LogId),
    /// Sets the vote that was given, or the leader that is followed.
    Vote(Vote),
    /// Sets the last entry that is known to be committed.
    Committed(Option<LogId>),
    /// Replaces the snapshot, unless the stored one is newer and came from the leader meanwhile.
    /// The names that it needs are in the file already.
    Snapshot(SnapshotMeta, Bytes),
    /// Writes a block of names, unless the stored one has as many.
    Names { block: u32, count: u32, names: Bytes },
}

/// The contents of the file besides its entries.
#[derive(Debug, Default)]
pub(crate) struct Notes {
    pub vote: Option<Vote>,
    pub committed: Option<LogId>,
    pub purged: Option<LogId>,
    pub last: Option<LogId>,
    pub snapshot: Option<SnapshotMeta>,
}

impl Disk {
    /// Opens the file at `path`, or creates it with a new voter.
    pub fn open_or_create(path: &Path) -> Result<Self, LogError> {
        match open_database(path) {
            Err(LogError::Missing(_)) => create_database(path, Self::init),
            database => Self::opened(database?),
        }
    }

    pub fn init(database: Database) -> Result<Self, LogError> {
        let random = runtime::random().map_err(|error| LogError::Consensus(error.to_string()))?;
        // Zero means no voter, and the upper half is reserved for numbers that are not voters.
        let id = (random >> 1).max(1);
        write_durable(&database, |transaction| {
            transaction.open_table(ENTRIES)?;
            transaction.open_table(NOTES)?;
            transaction.open_table(SNAPSHOT)?;
            let mut meta = transaction.open_table(META)?;
            meta.insert(META_FORMAT, FORMAT)?;
            meta.insert(META_VOTER, id)?;
            Ok(())
        })?;
        Ok(Self { database, id })
    }

    pub fn opened(database: Database) -> Result<Self, LogError> {
        check_format(&database, FORMAT)?;
        let read = database.begin_read().map_err(LogError::disk)?;
        let meta = read.open_table(META).map_err(LogError::disk)?;
        let id = meta.get(META_VOTER).map_err(LogError::disk)?.map(|id| id.value());
        let id = id.ok_or_else(|| LogError::Damaged("it has no voter id".into()))?;
        drop(meta);
        drop(read);
        Ok(Self { database, id })
    }

    /// The id of the voter.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Reads and checks the whole file.
    pub fn load(&self) -> Result<Notes, LogError> {
        let read = self.database.begin_read().map_err(LogError::disk)?;
        let table = read.open_table(NOTES).map_err(LogError::disk)?;
        let note = |name| {
            let bytes = table.get(name).map_err(LogError::disk)?;
            Ok::<_, LogError>(bytes.map(|bytes| bytes.value().to_vec()))
        };
        let vote = note(NOTE_VOTE)?.map(|bytes| parse("the vote", &bytes)).transpose()?;
        let committed = note(NOTE_COMMITTED)?
            .map(|bytes| parse::<Option<LogId>>("the committed entry", &bytes))
            .transpose()?
            .flatten();
        let purged: Option<LogId> =
            note(NOTE_PURGED)?.map(|bytes| parse("the purged entry", &bytes)).transpose()?;
        let mut last = purged;
        let rows = read.open_table(ENTRIES).map_err(LogError::disk)?;
        for row in rows.iter().map_err(LogError::disk)? {
            let (index, row) = row.map_err(LogError::disk)?;
            let index = index.value();
            let expected = last.map_or(0, |last| last.index + 1);
            if index != expected {
                return Err(LogError::Damaged(format!(
                    "expected entry {expected}, found entry {index}"
                )));
            }
            let found = decode(index, row.value())?.log_id;
            if last.is_some_and(|last| term_of(&last) > term_of(&found)) {
                return Err(LogError::Damaged(format!(
                    "entry {index} has a lower term than the entry before it"
                )));
            }
            last = Some(found);
        }
        let snapshot =
            self.with_snapshot(|data, block| snapshot::read_names(data, block, |_| ()))?;
        let snapshot = snapshot.map(|(meta, ())| meta);
        Ok(Notes { vote, committed, purged, last, snapshot })
    }

    /// The existing entries in a range of indexes, up to `bytes_max`, but at least the first one.
    pub fn read(&self, range: Range<u64>, bytes_max: usize) -> Result<Vec<Entry>, LogError> {
        let read = self.database.begin_read().map_err(LogError::disk)?;
        let rows = read.open_table(ENTRIES).map_err(LogError::disk)?;
        let mut entries = Vec::new();
        let mut bytes_left = bytes_max;
        for row in rows.range(range).map_err(LogError::disk)? {
            let (index, row) = row.map_err(LogError::disk)?;
            let row = row.value();
            let (.., payload) = row;
            if payload.len() > bytes_left && !entries.is_empty() {
                break;
            }
            bytes_left = bytes_left.saturating_sub(payload.len());
            entries.push(decode(index.value(), row)?);
        }
        Ok(entries)
    }

    /// The snapshot, if there is one.
    pub fn snapshot(&self) -> Result<Option<(SnapshotMeta, Bytes)>, LogError> {
        self.with_snapshot(|data, block| Ok(Bytes(snapshot::join(data, block)?.into())))
    }

    /// Passes the stored bytes of the snapshot to `take`, with a reader of its blocks of names.
    fn with_snapshot<T>(
        &self,
        take: impl FnOnce(&[u8], &ReadBlock<'_>) -> Result<T, LogError>,
    ) -> Result<Option<(SnapshotMeta, T)>, LogError> {
        let read = self.database.begin_read().map_err(LogError::disk)?;
        let table = read.open_table(SNAPSHOT).map_err(LogError::disk)?;
        let Some(row) = table.get(0).map_err(LogError::disk)? else { return Ok(None) };
        let (meta, sum, data) = row.value();
        if sum != digest(meta) ^ mix(digest(data)) {
            return Err(LogError::Damaged("the digest of the snapshot does not match".into()));
        }
        let taken = take(data, &|block| {
            let table = read.open_table(NAMES).map_err(LogError::disk)?;
            let row = table.get(block).map_err(LogError::disk)?;
            let row = row.as_ref().map_or((0, digest(&[]), [].as_slice()), |row| row.value());
            let (count, sum, names) = row;
            if sum != digest(names) {
                let text = format!("the digest of block {block} of the names does not match");
                return Err(LogError::Damaged(text));
            }
            Ok((count, names.to_vec()))
        })?;
        Ok(Some((parse("the snapshot", meta)?, taken)))
    }

    /// Number of symbol names in the file.
    pub fn names(&self) -> Result<u32, LogError> {
        let read = self.database.begin_read().map_err(LogError::disk)?;
        let table = match read.open_table(NAMES) {
            Err(TableError::TableDoesNotExist(_)) => return Ok(0),
            table => table.map_err(LogError::disk)?,
        };
        let last = table.last().map_err(LogError::disk)?;
        Ok(last.map_or(0, |(block, row)| block.value() * BLOCK_NAMES + row.value().0))
    }

    /// Writes all changes in one durable transaction.
    pub fn write<'a>(&self, changes: impl Iterator<Item = &'a Change>) -> Result<(), LogError> {
        let mut unwritable = None;
        write_durable(&self.database, |transaction| {
            for change in changes {
                if let Err(error) = apply(transaction, change) {
                    match error {
                        WriteError::Redb(error) => return Err(error),
                        WriteError::Encoding(text) => {
                            unwritable = Some(text);
                            return Err(redb::Error::Corrupted("not written".into()));
                        }
                    }
                }
            }
            Ok(())
        })
        .map_err(|error| unwritable.map_or(error, LogError::Damaged))
    }
}

impl From<SnapshotError> for LogError {
    fn from(error: SnapshotError) -> Self {
        Self::Damaged(error.to_string())
    }
}

enum WriteError {
    Redb(redb::Error),
    Encoding(String),
}

impl<E: Into<redb::Error>> From<E> for WriteError {
    fn from(error: E) -> Self {
        Self::Redb(error.into())
    }
}

fn apply(transaction: &WriteTransaction, change: &Change) -> Result<(), WriteError> {
    match change {
        Change::Append(entries) => {
            let mut rows = transaction.open_table(ENTRIES)?;
            for entry in entries {
                let (kind, bytes) = encode(&entry.payload)?;
                let term = term_of(&entry.log_id);
                let index = entry.log_id.index;
                let sum = sum(term, index, kind, &bytes);
                rows.insert(index, (term, kind, sum, bytes.as_ref()))?;
            }
        }
        Change::Truncate(after) => {
            let first = after.map_or(0, |after| after.index + 1);
            transaction.open_table(ENTRIES)?.retain_in(first.., |_, _| false)?;
        }
        Change::Purge(upto) => {
            transaction.open_table(ENTRIES)?.retain_in(..=upto.index, |_, _| false)?;
            note(transaction, NOTE_PURGED, upto)?;
        }
        Change::Vote(vote) => note(transaction, NOTE_VOTE, vote)?,
        Change::Committed(committed) => note(transaction, NOTE_COMMITTED, committed)?,
        Change::Snapshot(meta, data) => {
            let mut table = transaction.open_table(SNAPSHOT)?;
            let stored =
                table.get(0)?.map(|row| parse::<SnapshotMeta>("the snapshot", row.value().0));
            let stored =
                stored.transpose().map_err(|error| WriteError::Encoding(error.to_string()))?;
            let index = |meta: &SnapshotMeta| meta.last_log_id.map(|last| last.index);
            if stored.is_none_or(|stored| index(&stored) <= index(meta)) {
                let meta = to_bytes(meta)?;
                let sum = digest(&meta) ^ mix(digest(&data.0));
                table.insert(0, (meta.as_slice(), sum, &*data.0))?;
            }
        }
        Change::Names { block, count, names } => {
            let mut table = transaction.open_table(NAMES)?;
            let stored = table.get(block)?.map_or(0, |row| row.value().0);
            if stored < *count {
                table.insert(block, (*count, digest(&names.0), &*names.0))?;
            }
        }
    }
    Ok(())
}

fn note(
    transaction: &WriteTransaction,
    name: &str,
    value: &impl Serialize,
) -> Result<(), WriteError> {
    transaction.open_table(NOTES)?.insert(name, to_bytes(value)?.as_slice())?;
    Ok(())
}

fn to_bytes(value: &impl Serialize) -> Result<Vec<u8>, WriteError> {
    postcard::to_vec(value).map_err(|error| WriteError::Encoding(error.to_string()))
}

fn parse<T: DeserializeOwned>(what: &str, bytes: &[u8]) -> Result<T, LogError> {
    decoding::first(bytes).map_err(|error| LogError::Damaged(format!("{what}: {error}")))
}

fn sum(term: u64, index: u64, kind: u8, bytes: &[u8]) -> u64 {
    mix(digest(bytes) ^ mix(term ^ mix(index ^ mix(kind.into()))))
}

fn encode(payload: &Payload) -> Result<(u8, std::borrow::Cow<'_, [u8]>), WriteError> {
    Ok(match payload {
        Payload::Blank => (BLANK, [].as_slice().into()),
        Payload::Normal(bytes) => (COMMAND, (&*bytes.0).into()),
        Payload::Membership(membership) => (MEMBERSHIP, to_bytes(membership)?.into()),
    })
}

fn decode(index: u64, row: Row<'_>) -> Result<Entry, LogError> {
    let (term, kind, expected, bytes) = row;
    if sum(term, index, kind, bytes) != expected {
        return Err(LogError::Damaged(format!("the digest of entry {index} does not match")));
    }
    let payload = match kind {
        BLANK => Payload::Blank,
        COMMAND => Payload::Normal(Bytes(bytes.into())),
        MEMBERSHIP => Payload::Membership(parse::<Membership>("the membership", bytes)?),
        kind => {
            return Err(LogError::Damaged(format!("entry {index} has the unknown kind {kind}")));
        }
    };
    Ok(Entry { log_id: log_id(term, index), payload })
}
