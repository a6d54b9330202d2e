//! Why a node cannot open its journal, and why a journal cannot be read without its node.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use zepto_control::LogError;
use zepto_core::tables::{TableError, TableName};
use zepto_journal::JournalError;
use zepto_load::merge::MergeError;
use zepto_store::reading::StepError;
use zepto_store::{ReadError, StoreError};

/// Why a node cannot open its journal.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum OpenError {
    #[error(
        "the journal in {0}: another node or `journal export` uses it; give each node an empty \
         folder of its own under [journal]"
    )]
    InUse(PathBuf),
    #[error(
        "there is no journal in {dir}, but this node had one in {earlier}; mount the folder or \
         move the files there; to start without its ticks, remove {note}"
    )]
    Missing { dir: PathBuf, earlier: String, note: PathBuf },
    #[error("cannot create the folder {dir}: {source}")]
    Create { dir: PathBuf, source: io::Error },
    #[error("the journal in {dir}: {source}")]
    Folder { dir: PathBuf, source: io::Error },
    #[error("cannot read {note}: {source}")]
    ReadNote { note: PathBuf, source: io::Error },
    #[error("cannot write {note}: {source}")]
    WriteNote { note: PathBuf, source: io::Error },
    #[error("the journal in {dir}: {source}{}", advice(source))]
    Replay { dir: PathBuf, source: JournalError },
    #[error("the journal in {dir}: {source}")]
    Journal { dir: PathBuf, source: JournalError },
    #[error("the journal panicked")]
    Panicked,
}

/// What an operator can do about a failed replay.
fn advice(error: &JournalError) -> &'static str {
    match error {
        JournalError::Unreadable { .. } => {
            "; no file was changed, so check the disk and start the node again; if the error \
             stays, `zepto-host journal export` saves what can be read, and the node starts \
             once that file is moved to another folder"
        }
        JournalError::Renamed { .. } => {
            ", because its control log went backward; move the data directory and the journal \
             away, start the node on empty ones, and bring the ticks back with `zepto-host \
             journal restore --all OLD_DIR`"
        }
        _ => "",
    }
}

/// Why a running node has not begun its journal.
#[derive(Debug, thiserror::Error)]
pub(super) enum SwitchError {
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error("it is not open")]
    NotOpen,
    #[error("cannot start a thread: {0}")]
    Thread(#[source] io::Error),
    #[error("a shard has not taken it")]
    NotTaken,
    #[error(transparent)]
    Panicked(#[from] tokio::task::JoinError),
}

/// Why a journal cannot be read or restored without its node.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum OfflineError {
    #[error(transparent)]
    Table(#[from] TableError),
    #[error("only a control log knows the table {name} ({source}); give its number")]
    NoTables { name: TableName, source: Arc<LogError> },
    #[error("a node runs on {0}; stop it, or ask it with `zepto-host export`")]
    NodeRuns(PathBuf),
    #[error("cannot open {dir}: {source}")]
    Lock { dir: PathBuf, source: io::Error },
    #[error(
        "there is no journal in {0}; give the data directory of one node, or the folder of its \
         journal"
    )]
    NoJournal(PathBuf),
    #[error("{dir} has no generation {generation}, only {others:?}")]
    NoGeneration { dir: PathBuf, generation: u64, others: Vec<u64> },
    #[error(
        "{dir}: the file `journal` is lost, so only a control log knows the partitions \
         ({source}); put a copy of that of another node there"
    )]
    NoPartitions { dir: PathBuf, source: Arc<LogError> },
    #[error("{dir}: {source}")]
    Journal { dir: PathBuf, source: JournalError },
    #[error("{dir}: {source}")]
    Store { dir: PathBuf, source: StoreError },
    #[error(transparent)]
    List(JournalError),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Step(#[from] StepError),
    #[error(transparent)]
    Merge(#[from] MergeError),
    #[error("the reader of the ticks has stopped")]
    Stopped,
}
