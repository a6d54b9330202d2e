//! The files of a journal: a start reads any bytes, and goes on with what it can believe.
//!
//! The input changes the journal in `tests/journal/format-1` or `format-2`. Its first byte chooses
//! which, and how: the rest takes the place of a file, or gets a right checksum as root, as
//! manifest, or as another block of the log. Checkpoints are read only if they have the checksums
//! that the manifest names, so chunks have a target of their own. One seed is the manifest of
//! `format-4`, whose file of the catalog is always there.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, Mutex};
use std::{fs, io};

use xxhash_rust::xxh3::xxh3_64_with_seed;
use zepto_cluster::topology::journals::{Condition, IncarnationRecord, OfferedCopy};
use zepto_core::Incarnation;
use zepto_core::hash::mix;
use zepto_core::lock::Lock;
use zepto_journal::{Disk, DiskFile, Found, Journal, JournalError, Setup};
use zepto_store::{ColdImage, StoreConfig};

use crate::Target;

/// The target. A run starts twice, and may write a checkpoint.
pub const TARGET: Target =
    Target { name: "journal", run, seeds, bytes_fixed: 64 << 20, bytes_per_byte: 16 << 10 };

/// The golden journal that an input changes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Format {
    One = 1,
    Two = 2,
}

/// The endings of the files of each format.
const ENDINGS: [[&str; FILES]; 2] = [
    ["journal", ".manifest", ".log", ".position", ".parquet"],
    ["journal", ".manifest", ".blocks", ".position", ".ticks"],
];
const FILES: usize = 5;
/// The place of the log among them. The files before it have a sealed value.
const LOG: usize = 2;
/// Bytes before a sealed value.
const SEAL_BYTES: usize = 28;

/// The names and the bytes of these files.
type Files = [(String, Vec<u8>); FILES];

pub(crate) static GOLDEN: LazyLock<[Files; 2]> =
    LazyLock::new(|| [1, 2].map(|format| ENDINGS[format - 1].map(|it| golden(format, it))));
static CATALOG: LazyLock<(String, Vec<u8>)> = LazyLock::new(|| golden(4, ".catalog"));

/// The name and the bytes of a file of the journal with some format.
fn golden(format: usize, ending: &str) -> (String, Vec<u8>) {
    let folder = format!("{}/../journal/format-{format}", env!("CARGO_MANIFEST_DIR"));
    let entries = fs::read_dir(&folder).expect("a folder").flatten();
    let mut names = entries.map(|entry| entry.file_name().display().to_string());
    let name = names.find(|name| name.ends_with(ending)).expect("such a file");
    let bytes = fs::read(format!("{folder}/{name}")).expect("a file");
    (name, bytes)
}

/// Starts with a changed journal, and then with what that start has left.
pub fn run(input: &[u8]) {
    let Some((choice, rest)) = input.split_first() else { return };
    let format = if choice & 8 == 0 { Format::One } else { Format::Two };
    let mut files = GOLDEN[format as usize - 1].clone();
    match usize::from(choice % 8).checked_sub(FILES) {
        None => files[usize::from(choice % 8)].1 = rest.to_vec(),
        Some(LOG) => append_block(&mut files[LOG], format, rest),
        Some(file) => files[file].1 = sealed(format, rest),
    }
    let files = files.into_iter().chain([CATALOG.clone()]);
    let files = files.map(|(name, bytes)| (name, Arc::new(File(Mutex::new(bytes)))));
    let disk = Arc::new(Memory(Mutex::new(files.collect())));
    let shards = 1 + u16::from(choice >> 7);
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
    let mut stores = Vec::new();
    let mut recovered = Vec::new();
    for shard in 0..shards {
        let (mut store, _) = zepto_store::open(config).expect("a store");
        recovered.push(found.replay(shard, shards, &mut store, 0)?);
        stores.push(store);
    }
    let incarnation = Incarnation(incarnation);
    let names = Arc::new(|_| String::new());
    let node = "a".into();
    let setup = Setup {
        cluster,
        bits,
        node,
        incarnation,
        interval: 1 << 20,
        reserve: 0,
        history_bytes_max: u64::MAX,
        scrub_bytes_per_s: 16 << 20,
        grain: <_>::default(),
        names,
    };
    let (journal, parts) = Journal::open(&found, &setup, recovered)?;
    let mut copies = Vec::new();
    for (mut parts, store) in parts.into_iter().zip(&mut stores) {
        parts.complete(store)?;
        for image in parts.recorder.copies().filter_map(|(id, _)| store.image(id, false)) {
            image
                .cold
                .intact(ColdImage::ALL_SERIES, (0, u64::MAX), 1)
                .take(100)
                .try_for_each(|part| part.map(drop))?;
        }
        copies.extend(parts.recorder.offer(store));
    }
    let is_whole = |record: &IncarnationRecord| record.condition == Condition::Whole;
    Ok((copies, journal.incarnations().iter().rev().take(2).all(is_whole)))
}

fn sealed(format: Format, value: &[u8]) -> Vec<u8> {
    let words = [value.len() as u64, xxh3_64_with_seed(value, format as u64)].map(u64::to_le_bytes);
    [b"zeptojnl", &(format as u32).to_le_bytes()[..], words.as_flattened(), value]
        .concat()
        .repeat(2)
}

fn append_block((name, log): &mut (String, Vec<u8>), format: Format, bytes: &[u8]) {
    let position = name[4..20].parse::<u64>().expect("a position") + log.len() as u64;
    let body = if format == Format::One { bytes.as_chunks::<64>().0.as_flattened() } else { bytes };
    let seed = mix(mix(mix(1)) ^ position);
    let length = body.len() as u64;
    let sum = xxh3_64_with_seed(body, seed);
    let header = match format {
        Format::One => vec![u64::from_le_bytes(*b"zeptoblk"), position, length / 64, sum],
        Format::Two => vec![seed >> 40 << 40 | length, sum],
    };
    log.extend(header.into_iter().flat_map(u64::to_le_bytes).chain(body.iter().copied()));
}

fn seeds() -> Vec<Vec<u8>> {
    let (_, manifest) = golden(4, ".manifest");
    let mut seeds =
        vec![[&[8 + FILES as u8 + 1], &manifest[SEAL_BYTES..manifest.len() / 2]].concat()];
    for (first, files) in [0, 8].into_iter().zip(&*GOLDEN) {
        let mut add =
            |choice, bytes: &[u8]| seeds.push([&[(first + choice) as u8], bytes].concat());
        for (file, (_, bytes)) in files.iter().enumerate() {
            add(file, bytes);
            if file < LOG {
                add(FILES + file, &bytes[SEAL_BYTES..bytes.len() / 2]);
                // This gives history to a manifest.
                add(FILES + file, &[&bytes[SEAL_BYTES..bytes.len() / 2], &[1, 0]].concat());
            }
        }
        let mut log = &files[LOG].1[..];
        while !log.is_empty() {
            let (header, length) = match first {
                0 => (32, usize::from(log[16]) * 64),
                _ => (16, u16::from_le_bytes([log[0], log[1]]).into()),
            };
            add(FILES + LOG, &log[header..][..length]);
            log = &log[header + length..];
        }
    }
    seeds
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
