//! Reads a zip archive with a single file, the form in which exchanges publish daily data.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Take};
use std::os::unix::fs::FileExt;
use std::path::Path;

use flate2::CrcReader;
use flate2::read::DeflateDecoder;
use zip::{CompressionMethod, ZipArchive};

use super::error::FeedError;

/// Files that macOS adds to an archive.
const RESOURCE_FORK: &str = "__MACOSX/";
const FOLDER_VIEW: &str = ".DS_Store";
/// The start of an entry in the directory of an archive, and its bytes before its name.
const ENTRY_MAGIC: &[u8] = b"PK\x01\x02";
const ENTRY_BYTES: usize = 46;
/// A file that every Excel workbook has.
const EXCEL: &str = "[Content_Types].xml";
/// The names that an error lists.
const NAMES_SHOWN: usize = 3;

/// Where the only file of an archive is, and how it is stored.
pub(super) struct Entry {
    start: u64,
    pub(super) compressed_bytes: u64,
    method: CompressionMethod,
    checksum: u32,
}

/// Finds the only file.
///
/// # Errors
/// The archive is damaged, or has no file, several files, or an encrypted one.
pub(super) fn find(path: &Path) -> Result<Entry, FeedError> {
    let file = path.display().to_string();
    let refused = |reason: String| FeedError::Archive { file: file.clone(), reason };
    let open = File::open(path).map_err(|source| FeedError::Open { file: file.clone(), source })?;
    let mut archive = ZipArchive::new(&open).map_err(|error| refused(error.to_string()))?;
    if entries(&open, archive.central_directory_start()) > archive.len() {
        return Err(refused("several files in it have the same name: unpack each of them".into()));
    }
    let mut found = None;
    let mut names = Vec::new();
    for index in 0..archive.len() {
        let entry = archive.by_index_raw(index).map_err(|error| refused(error.to_string()))?;
        let name = String::from_utf8_lossy(entry.name_raw()).escape_debug().to_string();
        if entry.is_dir()
            || name.starts_with(RESOURCE_FORK)
            || Path::new(&name).ends_with(FOLDER_VIEW)
        {
            continue;
        }
        if name == EXCEL {
            return Err(refused("it is an Excel workbook: save it as CSV".into()));
        }
        if entry.encrypted() {
            return Err(refused(format!("{name} is encrypted: decrypt it first")));
        }
        let start = entry.data_start().ok_or_else(|| refused("it has no data".into()))?;
        found = Some(Entry {
            start,
            compressed_bytes: entry.compressed_size(),
            method: entry.compression(),
            checksum: entry.crc32(),
        });
        names.push(name);
    }
    match found {
        Some(entry) if names.len() == 1 => Ok(entry),
        None => Err(refused("it has no file".into())),
        Some(_) => {
            let shown = names[..names.len().min(NAMES_SHOWN)].join(", ");
            let count = names.len();
            Err(refused(format!("it has {count} files ({shown}...): unpack it, and feed them")))
        }
    }
}

/// Counts the entries of the directory. The library keeps only the last one of each name.
fn entries(archive: &File, mut at: u64) -> usize {
    let mut count = 0;
    let mut entry = [0; ENTRY_BYTES];
    while archive.read_exact_at(&mut entry, at).is_ok() && entry.starts_with(ENTRY_MAGIC) {
        // The lengths of its name, its extra field and its comment.
        let lengths = entry[28..34].as_chunks().0.iter().map(|two| u16::from_le_bytes(*two));
        at += ENTRY_BYTES as u64 + lengths.map(u64::from).sum::<u64>();
        count += 1;
    }
    count
}

impl Entry {
    /// The bytes of the archive that hold the file.
    pub(super) fn compressed(&self, mut archive: File) -> io::Result<Take<File>> {
        archive.seek(SeekFrom::Start(self.start))?;
        Ok(archive.take(self.compressed_bytes))
    }

    /// Decompresses these bytes, and verifies the checksum at the end.
    pub(super) fn decompress(
        &self,
        compressed: impl Read + Send + 'static,
    ) -> io::Result<Box<dyn Read + Send>> {
        let plain: Box<dyn Read + Send> = match self.method {
            CompressionMethod::STORE => Box::new(compressed),
            CompressionMethod::DEFLATE => Box::new(DeflateDecoder::new(compressed)),
            _ => return Err(io::Error::other("a compression other than deflate")),
        };
        Ok(Box::new(Checked { plain: CrcReader::new(plain), checksum: self.checksum }))
    }
}

struct Checked {
    plain: CrcReader<Box<dyn Read + Send>>,
    checksum: u32,
}

impl Read for Checked {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes = self.plain.read(buffer)?;
        if bytes == 0 && !buffer.is_empty() && self.plain.crc().sum() != self.checksum {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the checksum is wrong"));
        }
        Ok(bytes)
    }
}
