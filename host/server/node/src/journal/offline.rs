//! The ticks in the journal of a node that does not run. Reading them changes no file.

use super::error::OfflineError;
use super::location;
use crate::config::Config;
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use zepto_cluster::topology::Topology;
use zepto_control::LogError;
use zepto_control::datadir::LOG_FILE;
use zepto_control::raft::read_topology;
use zepto_core::limits::BLOCK_ROWS_MAX;
use zepto_core::tables::{TableRef, Tables};
use zepto_core::{Epoch, PartitionId, text};
use zepto_journal::{Folder, Salvage, Source, placeholder_name};
use zepto_store::query::{KindSet, TimeRange};
use zepto_store::reading::{self, Block, ColumnSet, End, Page, Part, Question, Step, Wanted};
use zepto_store::{Retention, StoreConfig, StoreReader};

/// The limit of the store into which a shard is replayed: more than any machine has.
const STORE_BYTES: u64 = 1 << 50;

/// The journal of a node that does not run.
pub struct OfflineJournal {
    /// The folder of the journal.
    pub dir: PathBuf,
    pub(super) folder: Arc<Folder>,
    pub(super) salvage: Salvage,
    control_log: PathBuf,
    /// The state in `control_log`. It is read only when it is needed.
    topology: OnceCell<Result<Topology, Arc<LogError>>>,
}

/// What a journal has beside the ticks that were read, and what is wrong with it.
#[derive(Debug, Default)]
pub struct OfflineReport {
    /// The ticks of each table.
    pub tables: BTreeMap<u16, u64>,
    /// The generations that were not read.
    pub other_generations: Vec<u64>,
    /// Damage that may have cost ticks.
    pub damage: Vec<String>,
    /// The symbols whose names are lost. They are called `#ID`.
    pub unnamed: BTreeSet<u32>,
    /// The ticks of such symbols that a restore has not sent.
    pub left_out: u64,
}

impl OfflineReport {
    /// Notes that the name of a symbol is lost, and gives it another.
    pub(super) fn name_by_id(&mut self, symbol: u32) -> String {
        self.unnamed.insert(symbol);
        placeholder_name(symbol)
    }

    /// What may have cost ticks or names, in words.
    pub fn faults(&self) -> Option<String> {
        let unnamed = self.unnamed.first().map(|first| {
            format!(
                "no file has the names of {}, which are called #{first} and so on; a control.redb \
                 from their time has them, if it is in the data directory that you give",
                text::counted(self.unnamed.len() as u64, "symbol")
            )
        });
        let left_out = (self.left_out > 0).then(|| {
            format!(
                "their {} stayed in the files, because the cluster may have them under the true \
                 names; add --with-unnamed to store them under the numbers",
                text::counted(self.left_out, "tick")
            )
        });
        let all = Vec::from_iter(self.damage.iter().cloned().chain(unnamed).chain(left_out));
        (!all.is_empty()).then(|| all.join("; "))
    }
}

/// The ticks of one shard.
pub(super) struct Replayed {
    pub reader: StoreReader,
    pub parts: Vec<Part>,
    /// The index of the control log up to which each copy has carried out the deletions.
    pub deleted: BTreeMap<PartitionId, u64>,
}

impl OfflineJournal {
    /// Opens the journal of a data directory, or the one in a folder. Blocks on the disk.
    ///
    /// # Errors
    /// There is no journal, it cannot be read, or its node runs.
    pub fn open(path: &Path) -> Result<Self, OfflineError> {
        Self::open_with(path, Folder::lock)
    }

    /// Opens a journal whose node may run. Only files that are set aside can then be read.
    ///
    /// # Errors
    /// There is no journal, or it cannot be read.
    pub fn open_beside_node(path: &Path) -> Result<Self, OfflineError> {
        Self::open_with(path, |_| Ok(()))
    }

    /// The cluster of the journal, unless the file with it is lost.
    pub fn cluster(&self) -> Option<u128> {
        Some(self.salvage.cluster()?.0)
    }

    fn open_with(path: &Path, lock: fn(&Folder) -> io::Result<()>) -> Result<Self, OfflineError> {
        let default = Config { data_dir: path.into(), ..Config::default() }.journal_dir();
        let within = location::noted(path).or_else(|| default.is_dir().then_some(default));
        let control_log =
            if within.is_some() { path.into() } else { path.join("..") }.join(LOG_FILE);
        let dir = within.unwrap_or_else(|| path.into());
        let folder = Arc::new(Folder::read_only(&dir));
        lock(&folder).map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => OfflineError::NodeRuns(dir.clone()),
            _ => OfflineError::Lock { dir: dir.clone(), source: error },
        })?;
        let salvage = Salvage::open(folder.clone())
            .map_err(|source| OfflineError::Journal { dir: dir.clone(), source })?;
        if salvage.current().is_none() {
            return Err(OfflineError::NoJournal(dir));
        }
        Ok(Self { dir, folder, salvage, control_log, topology: OnceCell::new() })
    }

    /// The names of the tables. There are none without a readable control log of this journal.
    pub fn tables(&self) -> Tables {
        let own = self.topology().ok().filter(|topology| self.is_of(topology));
        own.map(|topology| Tables::clone(&topology.tables)).unwrap_or_default()
    }

    /// The number of a table. Only a name needs the control log.
    ///
    /// # Errors
    /// The control log cannot be read, or lacks the name.
    pub fn table_number(&self, table: &TableRef) -> Result<u16, OfflineError> {
        let name = match table {
            TableRef::Number(number) => return Ok(*number),
            TableRef::Name(name) => name,
        };
        let unnamed = |why: &Arc<LogError>| OfflineError::NoTables {
            name: name.clone(),
            source: Arc::clone(why),
        };
        self.topology().map_err(unnamed)?;
        Ok(self.tables().number_of(table)?)
    }

    /// Passes the ticks of a table to `take`, until that fails. Without a `generation`, they are
    /// those that a start would replay. Memory has the hot ticks of one shard at a time.
    ///
    /// # Errors
    /// The journal has no such generation, or cannot be replayed at all.
    pub fn read(
        &mut self,
        generation: Option<u64>,
        table: u16,
        mut take: impl FnMut(Block) -> Result<(), OfflineError>,
    ) -> Result<OfflineReport, OfflineError> {
        let generation = generation.or(self.salvage.current()).unwrap_or_default();
        let mut others = self.salvage.generations();
        let shards = others.remove(&generation);
        let other_generations = Vec::from_iter(others.into_keys());
        let shards = shards.ok_or_else(|| OfflineError::NoGeneration {
            dir: self.dir.clone(),
            generation,
            others: other_generations.clone(),
        })?;
        let mut report = OfflineReport { other_generations, ..<_>::default() };
        self.note_lost_root(&mut report);
        let mut ticks = 0;
        for shard in shards {
            let source = Source { generation, shard, loose: None };
            let Replayed { reader, parts, .. } = self.replay(source, &mut report)?;
            self.blocks(&reader, &parts, table, &mut report, |block, _| {
                ticks += block.len() as u64;
                take(block)
            })?;
        }
        // Replace the count from the indexes, which includes damaged ticks, by the number read.
        report.tables.entry(table).and_modify(|counted| *counted = ticks);
        Ok(report)
    }

    /// Reports a lost root file, because only that file says how many shards there were.
    pub(super) fn note_lost_root(&self, report: &mut OfflineReport) {
        if self.salvage.cluster().is_none() {
            report.damage.push("the file `journal` is lost, so whole shards may be missing".into());
        }
    }

    /// Passes the ticks of a table to `take`, with the names of their symbols.
    pub(super) fn blocks(
        &mut self,
        reader: &StoreReader,
        parts: &[Part],
        table: u16,
        report: &mut OfflineReport,
        mut take: impl FnMut(Block, &mut OfflineReport) -> Result<(), OfflineError>,
    ) -> Result<(), OfflineError> {
        scan(reader, parts, Some(table), Wanted::Ticks(ColumnSet::ALL), |mut page| {
            for series in &mut page.block.series {
                series.name = self
                    .symbol_name(series.symbol)
                    .unwrap_or_else(|| report.name_by_id(series.symbol));
            }
            if page.block.is_empty() { Ok(()) } else { take(page.block, report) }
        })
    }

    /// Replays one shard, and counts its ticks.
    pub(super) fn replay(
        &self,
        source: Source,
        report: &mut OfflineReport,
    ) -> Result<Replayed, OfflineError> {
        let failed = |source| OfflineError::Store { dir: self.dir.clone(), source };
        let bits = self.bits()?;
        let config = StoreConfig {
            partition_bits: bits,
            bytes_max: STORE_BYTES,
            retention: Retention::default(),
        };
        let (mut store, reader) = zepto_store::open(config).map_err(failed)?;
        let replayed = self.salvage.replay(source, bits, &mut store);
        let (damage, deleted) =
            replayed.map_err(|source| OfflineError::Journal { dir: self.dir.clone(), source })?;
        report.damage.extend(damage);
        let mut parts = Vec::new();
        for partition in (0..1 << bits).map(PartitionId) {
            let Some(sequence) = store.next_sequence(partition) else { continue };
            store.raise_watermark(partition, sequence).map_err(failed)?;
            parts.push(Part { end: End { partition, life: Epoch(0), sequence }, symbols: None });
        }
        scan(&reader, &parts, None, Wanted::Count, |page| {
            for (table, count) in page.counts.iter().filter(|(_, count)| count.ticks > 0) {
                *report.tables.entry(*table).or_default() += count.ticks;
            }
            Ok(())
        })?;
        Ok(Replayed { reader, parts, deleted })
    }

    fn bits(&self) -> Result<u8, OfflineError> {
        match self.salvage.cluster() {
            Some((_, bits)) => Ok(bits),
            None => self.topology().map(|topology| topology.placement.bits).map_err(|why| {
                OfflineError::NoPartitions { dir: self.dir.clone(), source: Arc::clone(why) }
            }),
        }
    }

    fn topology(&self) -> Result<&Topology, &Arc<LogError>> {
        let read = || read_topology(&self.control_log).map_err(Arc::new);
        self.topology.get_or_init(read).as_ref()
    }

    /// Whether a control log is of the journal's cluster, as far as the journal tells.
    fn is_of(&self, topology: &Topology) -> bool {
        self.cluster().is_none_or(|id| id == topology.placement.cluster)
    }

    fn symbol_name(&mut self, id: u32) -> Option<String> {
        let has_placeholder = match self.salvage.symbol_name(id) {
            Some(name) if name != placeholder_name(id) => return Some(name.into()),
            other => other.is_some(),
        };
        let Topology { placement, symbols, .. } =
            self.topology().ok().filter(|topology| self.is_of(topology))?;
        let may_be_reused =
            has_placeholder && placement.recovery.forks.iter().any(|fork| fork.symbols <= id);
        symbols.name(id).filter(|_| !may_be_reused).map(Into::into)
    }
}

/// Reads all pages of a replayed store.
fn scan(
    reader: &StoreReader,
    parts: &[Part],
    table: Option<u16>,
    wanted: Wanted,
    mut take: impl FnMut(Page) -> Result<(), OfflineError>,
) -> Result<(), OfflineError> {
    let question = Question { table, times: TimeRange::ALL, kinds: KindSet::ALL, wanted };
    let rows_max = BLOCK_ROWS_MAX as u32;
    let mut step = Step {
        question,
        index: 0,
        parts: parts.to_vec(),
        cursor: None,
        rows_max,
        allows_gaps: true,
    };
    while !step.parts.is_empty() {
        let page = reading::read(&step, |_| Ok((reader, Epoch(0))))??;
        step.parts.drain(..page.done as usize);
        step.cursor = page.cursor;
        take(page)?;
    }
    Ok(())
}
