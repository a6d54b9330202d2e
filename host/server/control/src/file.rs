//! The redb database under the control log. It is created completely or not at all, opened only if
//! its format is known, and written in durable transactions.
//!
//! Nothing is repaired here. After a crash, redb returns to its last durable transaction, which
//! includes every acknowledged write.

use redb::backends::InMemoryBackend;
use redb::{Builder, Database, Durability, ReadableDatabase, ReadableTable};
use redb::{StorageBackend, TableDefinition};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The cache for pages of the file. A start reads all of them once, and later readers find the
/// newest entries in memory anyway.
const CACHE_BYTES: usize = 1 << 20;

pub(crate) const META: TableDefinition<&str, u64> = TableDefinition::new("meta");
pub(crate) const META_FORMAT: &str = "format";

/// Why the log on disk cannot be used. Every error is final: the log is never repaired or replaced.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The log to create already exists. It is unchanged.
    #[error("{}: the control log already exists", .0.display())]
    Exists(PathBuf),
    /// The log to open does not exist. It was not created.
    #[error("{}: the control log does not exist", .0.display())]
    Missing(PathBuf),
    /// Another process, or this one, has it open.
    #[error("{}: the control log is in use by another process", .0.display())]
    InUse(PathBuf),
    /// Not a control log, or damaged.
    #[error(
        "{}: cannot open the control log: {error}",
        .path.display()
    )]
    Open {
        /// The file.
        path: PathBuf,
        /// The error of redb.
        error: String,
    },
    /// The file could not be created.
    #[error("{}: cannot create the control log: {source}", .path.display())]
    Create {
        /// The file.
        path: PathBuf,
        /// The error of the system.
        source: io::Error,
    },
    /// Reading or writing failed. The last write may or may not be in the log.
    #[error("disk error in the control log: {0}")]
    Disk(#[source] Box<redb::Error>),
    /// Written by another version of zepto.
    #[error("the control log has format {0}, which this program does not support here")]
    Format(u64),
    /// The contents are not those that were written.
    #[error("the control log is damaged: {0}")]
    Damaged(String),
    /// Consensus could not start from this log, or has ended.
    #[error("consensus on the control log: {0}")]
    Consensus(String),
}

impl LogError {
    pub(crate) fn disk(error: impl Into<redb::Error>) -> Self {
        Self::Disk(Box::new(error.into()))
    }
}

/// Creates a database that `init` fills. The file gets its name only when it is complete.
pub(crate) fn create_database<T>(
    path: &Path,
    init: impl FnOnce(Database) -> Result<T, LogError>,
) -> Result<T, LogError> {
    let fail = |source| LogError::Create { path: path.to_owned(), source };
    if path.try_exists().map_err(fail)? {
        return Err(LogError::Exists(path.to_owned()));
    }
    // A crash may have left an incomplete file here.
    let partial = path.with_extension("new");
    match fs::remove_file(&partial) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(fail(error)),
        _ => {}
    }
    zepto_private::create_new(&partial).map_err(fail)?;
    let database =
        builder().create(&partial).map_err(|error| open_error(&partial, &error.into()))?;
    let made = init(database)?;
    fs::rename(&partial, path).map_err(fail)?;
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    let directory = fs::File::open(directory.unwrap_or(Path::new("."))).map_err(fail)?;
    directory.sync_all().map_err(fail)?;
    Ok(made)
}

/// Opens an existing database.
pub(crate) fn open_database(path: &Path) -> Result<Database, LogError> {
    drop_cached_pages(path).map_err(|error| open_error(path, &error.into()))?;
    let database = builder().open(path).map_err(|error| open_error(path, &error.into()))?;
    let read = database.begin_read().map_err(|error| open_error(path, &error.into()))?;
    read.open_table(META).map_err(|error| open_error(path, &error.into()))?;
    Ok(database)
}

/// Opens a copy in memory. After a crash, opening the file itself would write to it.
pub(crate) fn open_copy(path: &Path) -> Result<Database, LogError> {
    let open = || -> Result<Database, redb::Error> {
        let bytes = fs::read(path)?;
        let copy = InMemoryBackend::new();
        copy.set_len(bytes.len() as u64)?;
        copy.write(0, &bytes)?;
        Ok(builder().create_with_backend(copy)?)
    };
    open().map_err(|error| open_error(path, &error))
}

/// Drops the cached pages of a file. After a failed write they may differ from the disk, and an
/// integrity check would find nothing wrong.
fn drop_cached_pages(path: &Path) -> io::Result<()> {
    Ok(rustix::fs::fadvise(fs::File::open(path)?, 0, None, rustix::fs::Advice::DontNeed)?)
}

/// Checks that a file has the format that the caller knows.
pub(crate) fn check_format(database: &Database, known: u64) -> Result<(), LogError> {
    let read = database.begin_read().map_err(LogError::disk)?;
    let meta = read.open_table(META).map_err(LogError::disk)?;
    match meta.get(META_FORMAT).map_err(LogError::disk)?.map(|format| format.value()) {
        Some(format) if format == known => Ok(()),
        format => Err(LogError::Format(format.unwrap_or(0))),
    }
}

/// Runs one durable transaction. All changes are on disk when it returns. After an error none is,
/// unless the commit itself failed: then they may be.
pub(crate) fn write_durable(
    database: &Database,
    change: impl FnOnce(&redb::WriteTransaction) -> Result<(), redb::Error>,
) -> Result<(), LogError> {
    let mut transaction = database.begin_write().map_err(LogError::disk)?;
    transaction.set_durability(Durability::Immediate).map_err(LogError::disk)?;
    change(&transaction).map_err(LogError::disk)?;
    transaction.commit().map_err(LogError::disk)
}

pub(crate) fn builder() -> Builder {
    let mut builder = Builder::new();
    // Finds damaged pages when the file is opened, not later.
    builder.set_cache_size(CACHE_BYTES).set_check_integrity_on_open(true);
    builder
}

fn open_error(path: &Path, error: &redb::Error) -> LogError {
    let path = path.to_owned();
    match error {
        redb::Error::DatabaseAlreadyOpen => LogError::InUse(path),
        redb::Error::Io(source) if source.kind() == io::ErrorKind::NotFound => {
            LogError::Missing(path)
        }
        error => LogError::Open { path, error: error.to_string() },
    }
}
