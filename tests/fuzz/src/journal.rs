//! The files of a journal: a start reads any bytes, and goes on with what it can believe.
//!
//! The input changes the journal in `tests/journal/format-1`. Its first byte chooses how: the rest
//! takes the place of a file, or gets a right checksum as root, as manifest, or as another block of
//! the log. Parquet files are read only if they have the checksum that the manifest names.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};

use xxhash_rust::xxh3::xxh3_64_with_seed;
use zepto_core::Incarnation;
use zepto_core::hash::mix;
use zepto_core::lock::Lock;
use zepto_core::topology::journals::{Condition, Life, OfferedCopy};
use zepto_journal::{Disk, DiskFile, Format, Found, Journal, JournalError, Setup};
use zepto_store::StoreConfig;

use crate::Target;

/// The target. A run starts twice, and may write a checkpoint.
pub const TARGET: Target =
    Target { name: "journal", run, seeds, bytes_fixed: 64 << 20, bytes_per_byte: 16 << 10 };

macro_rules! files {
    ($($name:literal),*) => {
        [$(($name, include_bytes!(concat!("../../journal/format-1/", $name)))),*]
    };
}

const FILES: [(&str, &[u8]); 5] = files!(
    "journal",
    "1-0.manifest",
    "1-0-0000000000004416.log",
    "1-0.position",
    "1-0-000000.parquet"
);
/// The place of the log in [`FILES`]. The files before it have a sealed value.
const LOG: usize = 2;
/// The position at which the log begins.
const LOG_START: u64 = 4_416;
/// Bytes before a sealed value, and before the records of a block.
const SEAL_BYTES: usize = 28;
const HEADER_BYTES: usize = 32;

/// Starts with a changed journal, and then with what that start has left.
pub fn run(input: &[u8]) {
    let Some((choice, rest)) = input.split_first() else { return };
    let mut files = FILES.map(|(name, bytes)| (name, bytes.to_vec()));
    match usize::from(choice % 8).checked_sub(FILES.len()) {
        None => files[usize::from(choice % 8)].1 = rest.to_vec(),
        Some(LOG) => files[LOG].1.extend(block(rest)),
        Some(file) => files[file].1 = sealed(rest),
    }
    let files = files.map(|(name, bytes)| (name.to_owned(), Arc::new(File(Mutex::new(bytes)))));
    let (disk, shards) = (Arc::new(Memory(Mutex::new(files.into()))), 1 + u16::from(choice >> 7));
    match start(&disk, 2, shards) {
        Ok((copies, _)) => {
            let again = start(&disk, 3, shards).expect("a journal that a start has left");
            assert_eq!(again.0, copies, "a second start must have the same copies");
            assert!(again.1, "a start must leave no damage that costs ticks");
        }
        Err(JournalError::Foreign(_) | JournalError::Format(_) | JournalError::Memory(_)) => {}
        Err(error) => panic!("damage must not prevent a start: {error}"),
    }
}

/// Returns the copies, and whether the ticks of the incarnation before are all there.
fn start(
    disk: &Arc<Memory>,
    incarnation: u64,
    shards: u16,
) -> Result<(Vec<OfferedCopy>, bool), JournalError> {
    let found = Found::read(disk.clone(), "a", "0")?;
    let (cluster, bits) = found.cluster().unwrap_or((7, 2));
    let config =
        StoreConfig { partition_bits: bits, bytes_max: 16 << 20, retention: Default::default() };
    let (mut stores, mut recovered) = (Vec::new(), Vec::new());
    for shard in 0..shards {
        let (mut store, _) = zepto_store::open(config).expect("a store");
        recovered.push(found.replay((shard, shards), &mut store, 0)?);
        stores.push(store);
    }
    let (incarnation, names) = (Incarnation(incarnation), Arc::new(|_| String::new()));
    let node = "a".into();
    let setup = Setup {
        cluster,
        bits,
        node,
        incarnation,
        interval: 1 << 20,
        reserve: 0,
        format: Format::Two,
        grain: <_>::default(),
        names,
    };
    let (journal, parts) = Journal::open(&found, &setup, recovered)?;
    let mut copies = Vec::new();
    for (mut parts, store) in parts.into_iter().zip(&stores) {
        parts.complete(store)?;
        copies.extend(parts.recorder.offer(store));
    }
    let is_whole = |life: &Life| life.condition == Condition::Whole;
    Ok((copies, journal.lives().iter().rev().take(2).all(is_whole)))
}

fn sealed(value: &[u8]) -> Vec<u8> {
    let words = [value.len() as u64, xxh3_64_with_seed(value, 1)].map(u64::to_le_bytes);
    [b"zeptojnl\x01\0\0\0", words.as_flattened(), value].concat().repeat(2)
}

/// A block that follows those of the log.
fn block(bytes: &[u8]) -> Vec<u8> {
    let (records, position) = (bytes.as_chunks::<64>().0, LOG_START + FILES[LOG].1.len() as u64);
    let sum = xxh3_64_with_seed(records.as_flattened(), mix(mix(mix(1)) ^ position));
    let words = [position, records.len() as u64, sum].map(u64::to_le_bytes);
    [b"zeptoblk", words.as_flattened(), records.as_flattened()].concat()
}

fn seeds() -> Vec<Vec<u8>> {
    let mut seeds: Vec<(usize, &[u8])> =
        FILES.map(|(_, bytes)| bytes).into_iter().enumerate().collect();
    for (file, (_, bytes)) in FILES[..LOG].iter().enumerate() {
        seeds.push((FILES.len() + file, &bytes[SEAL_BYTES..bytes.len() / 2]));
    }
    let mut log = FILES[LOG].1;
    while let Some((header, rest)) = log.split_first_chunk::<HEADER_BYTES>() {
        let records;
        (records, log) = rest.split_at(usize::from(header[16]) * 64);
        seeds.push((FILES.len() + LOG, records));
    }
    seeds.into_iter().map(|(choice, bytes)| [&[choice as u8], bytes].concat()).collect()
}

/// A folder that forgets nothing.
struct Memory(Mutex<BTreeMap<String, Arc<File>>>);

#[derive(Default)]
struct File(Mutex<Vec<u8>>);

impl Disk for Memory {
    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.0.locked().keys().cloned().collect())
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.0.locked().insert(name.into(), Arc::default());
        self.open(name)
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.0.locked().get(name).ok_or(io::ErrorKind::NotFound)?.clone())
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut files = self.0.locked();
        let file = files.remove(from).ok_or(io::ErrorKind::NotFound)?;
        files.insert(to.into(), file);
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        Ok(self.0.locked().remove(name).map(drop).ok_or(io::ErrorKind::NotFound)?)
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }

    fn free(&self) -> io::Result<u64> {
        Ok(u64::MAX)
    }
}

impl DiskFile for File {
    fn size(&self) -> io::Result<u64> {
        Ok(self.0.locked().len() as u64)
    }

    fn identity(&self) -> io::Result<u64> {
        Ok(0)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let bytes = self.0.locked();
        io::Read::read_exact(&mut bytes.get(offset as usize..).unwrap_or_default(), buffer)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let mut file = self.0.locked();
        let mut cursor = io::Cursor::new(&mut *file);
        cursor.set_position(offset);
        io::Write::write_all(&mut cursor, bytes)
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }

    fn drop_cache(&self) -> io::Result<()> {
        Ok(())
    }
}
