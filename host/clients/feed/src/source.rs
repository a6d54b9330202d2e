//! Where a feed's bytes come from: a file, a pipe or standard input, plain or compressed.
//!
//! The first bytes decide about the format, before and after decompression, never the name. Bytes
//! are counted before decompression, so progress is exact. Text in UTF-16 becomes UTF-8, and lines
//! end with LF. All of it runs on the caller's thread.

use std::fs::{self, File};
use std::io::{self, BufReader, Cursor, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileExt, FileTypeExt};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use encoding_rs_io::DecodeReaderBytesBuilder;
use zepto_core::limits::{CSV_BUFFER_BYTES, ZSTD_WINDOW_LOG_MAX};

use super::archive;
use super::csv::BYTE_ORDER_MARK;
use super::error::{FeedError, Place};
use super::filters::{LineEnds, Members};
use super::line_protocol;

/// Enough to recognise a format.
const MAGIC_BYTES: usize = 12;
/// The shortest magic number: a feed begins when so many bytes have arrived.
const MAGIC_BYTES_MIN: usize = 4;
/// Bytes in which the first line of line protocol must end.
const FIRST_LINE_BYTES_MAX: usize = 16 << 10;
const COMPRESSED_CHUNK_BYTES: usize = 128 << 10;

type Bytes = Box<dyn Read + Send>;

/// The bytes of a feed: decompressed, and text in UTF-8.
pub(super) struct Source {
    /// The name of the input in error messages.
    pub(super) file: String,
    input: Bytes,
    meter: Arc<Meter>,
    /// Length of a file, before decompression; `None` for a pipe.
    pub(super) total_bytes: Option<u64>,
    /// How the file is compressed, for errors and for people.
    pub(super) compression: Option<&'static str>,
    /// Whether the text was in UTF-16.
    pub(super) is_utf_16: bool,
    pub(super) content: Content,
    /// The file, if it is a regular one and not compressed.
    pub(super) plain: Option<Arc<File>>,
}

/// What happens to the decompressed bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Treatment {
    /// Their format is recognised, and text is converted.
    ByContent,
    /// They stay as they are, for a decoder. [`Source::content`] then means nothing.
    Raw,
}

/// What the decompressed bytes are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Content {
    Csv,
    Json,
    LineProtocol,
    Dbn,
    Parquet,
}

/// Counts what is read before decompression, and remembers whether reading itself failed.
#[derive(Default)]
struct Meter {
    bytes: AtomicU64,
    failed: AtomicBool,
}

struct Metered {
    inner: Bytes,
    meter: Arc<Meter>,
}

impl Read for Metered {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.inner.read(buffer);
        match &read {
            Ok(bytes) => drop(self.meter.bytes.fetch_add(*bytes as u64, Ordering::Relaxed)),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(_) => self.meter.failed.store(true, Ordering::Relaxed),
        }
        read
    }
}

impl Source {
    /// Opens a path for reading; `-` is standard input.
    pub(super) fn open(path: &Path, treatment: Treatment) -> Result<Self, FeedError> {
        if path.as_os_str() == "-" {
            let source = Self::new("standard input", Box::new(io::stdin()), treatment)?;
            return Ok(source.with_redirected_file());
        }
        let file = path.display().to_string();
        let not_open = |source| FeedError::Open { file: file.clone(), source };
        // Check the file type first: opening these types could block or give an obscure error.
        let kind = fs::metadata(path).map_err(not_open)?.file_type();
        let what = if kind.is_dir() {
            Some("a directory")
        } else if kind.is_socket() {
            Some("a socket")
        } else if kind.is_block_device() {
            Some("a block device")
        } else {
            None
        };
        if let Some(what) = what {
            return Err(FeedError::NotAFile { file, what });
        }
        let open = File::open(path).map_err(not_open)?;
        let meta = open.metadata().map_err(not_open)?;
        let mut magic = [0; MAGIC_BYTES_MIN];
        if meta.is_file() && open.read_at(&mut magic, 0).is_ok() && is_zip(&magic) {
            return Self::zipped(&file, path, open, treatment);
        }
        let total_bytes = meta.is_file().then_some(meta.len());
        let open = Arc::new(open);
        let source = Self::new(&file, Box::new(Arc::clone(&open)), treatment)?;
        let plain = (meta.is_file() && source.compression.is_none()).then_some(open);
        Ok(Self { total_bytes, plain, ..source })
    }

    /// For the bytes of standard input: notes the file behind it, which may still be written.
    pub(super) fn with_redirected_file(self) -> Self {
        let open = io::stdin().as_fd().try_clone_to_owned().map(File::from).ok();
        let open = open.filter(|open| open.metadata().is_ok_and(|meta| meta.is_file()));
        let plain = open.filter(|_| self.compression.is_none()).map(Arc::new);
        Self { plain, ..self }
    }

    fn zipped(
        file: &str,
        path: &Path,
        open: File,
        treatment: Treatment,
    ) -> Result<Self, FeedError> {
        let entry = archive::find(path)?;
        let refused = |error: io::Error| FeedError::Archive {
            file: file.to_owned(),
            reason: error.to_string(),
        };
        let (compressed, meter) = metered(Box::new(entry.compressed(open).map_err(refused)?));
        let plain = entry.decompress(compressed).map_err(refused)?;
        let source = Self::decoded(file, plain, meter, Some("zip"), treatment)?;
        Ok(Self { total_bytes: Some(entry.compressed_bytes), ..source })
    }

    /// Looks at the first bytes and starts the decoders that they call for.
    pub(super) fn new(file: &str, raw: Bytes, treatment: Treatment) -> Result<Self, FeedError> {
        let (mut raw, meter) = metered(raw);
        let read_error =
            |source| FeedError::Read { file: file.to_owned(), after: Place::Line(0), source };
        let magic = peek(&mut raw).map_err(read_error)?;
        if let Some(what) = unread_format(&magic).filter(|_| treatment == Treatment::ByContent) {
            return Err(FeedError::Format { file: file.to_owned(), what });
        }
        let is_zstd = is_zstd(&magic);
        let is_gzip = magic.starts_with(&[0x1f, 0x8b]);
        let whole = Cursor::new(magic).chain(raw);
        if !is_zstd && !is_gzip {
            return Self::decoded(file, Box::new(whole), meter, None, treatment);
        }
        let compressed = BufReader::with_capacity(COMPRESSED_CHUNK_BYTES, whole);
        if is_gzip {
            let plain = Box::new(Members::new(compressed));
            return Self::decoded(file, plain, meter, Some("gzip"), treatment);
        }
        let mut plain = zstd::stream::read::Decoder::with_buffer(compressed).map_err(read_error)?;
        plain.window_log_max(ZSTD_WINDOW_LOG_MAX).map_err(read_error)?;
        Self::decoded(file, Box::new(plain), meter, Some("zstd"), treatment)
    }

    /// Looks at the first decompressed bytes.
    fn decoded(
        file: &str,
        plain: Bytes,
        meter: Arc<Meter>,
        compression: Option<&'static str>,
        treatment: Treatment,
    ) -> Result<Self, FeedError> {
        let mut source = Self {
            file: file.to_owned(),
            input: plain,
            meter,
            total_bytes: None,
            compression,
            is_utf_16: false,
            content: Content::Csv,
            plain: None,
        };
        if treatment == Treatment::Raw {
            return Ok(source);
        }
        source.is_utf_16 = matches!(*source.look()?, [0xff, 0xfe, ..] | [0xfe, 0xff, ..]);
        // The mark of UTF-8 is not stripped here, because stored positions count and hash it.
        source.input =
            Box::new(DecodeReaderBytesBuilder::new().utf8_passthru(true).build(source.input));
        let magic = source.look()?;
        if is_utf_16_without_mark(&magic) {
            let what = "UTF-16 text without a byte order mark";
            return Err(FeedError::Format { file: file.to_owned(), what });
        }
        source.content = content_of(&magic);
        if matches!(source.content, Content::Csv | Content::Json) {
            source.input = Box::new(LineEnds::new(source.input));
        }
        if source.content == Content::Csv && source.is_line_protocol()? {
            source.content = Content::LineProtocol;
        }
        Ok(source)
    }

    /// Looks at the first line, which stays in the input.
    fn is_line_protocol(&mut self) -> Result<bool, FeedError> {
        // It takes all that is there, as the reader would: a short piece would look like a pause.
        let mut start = vec![0; CSV_BUFFER_BYTES];
        let mut held = 0;
        let is_it = loop {
            let read = self.read(&mut start[held..]);
            let bytes = read.map_err(|error| self.error(Place::Line(0), error))?;
            held += bytes;
            let first = &start[..held.min(FIRST_LINE_BYTES_MAX)];
            match line_protocol::is_format_of(first, bytes == 0) {
                None if bytes > 0 && held < FIRST_LINE_BYTES_MAX => {}
                is_it => break is_it == Some(true),
            }
        };
        start.truncate(held);
        self.put_back(start);
        Ok(is_it)
    }

    fn put_back(&mut self, bytes: Vec<u8>) {
        let rest = core::mem::replace(&mut self.input, Box::new(io::empty()));
        self.input = Box::new(Cursor::new(bytes).chain(rest));
    }

    /// The source of bytes in memory, whose length is known.
    pub(super) fn of_bytes(
        file: &str,
        bytes: impl AsRef<[u8]> + Send + 'static,
        treatment: Treatment,
    ) -> Result<Self, FeedError> {
        let total_bytes = Some(bytes.as_ref().len() as u64);
        Ok(Self { total_bytes, ..Self::new(file, Box::new(Cursor::new(bytes)), treatment)? })
    }

    /// All bytes, unless they are more than `bytes_max`.
    pub(super) fn read_all(&mut self, bytes_max: usize) -> Result<Option<Vec<u8>>, FeedError> {
        let mut all = Vec::new();
        let read = (&mut self.input).take(bytes_max as u64 + 1).read_to_end(&mut all);
        read.map_err(|error| self.error(Place::Line(0), error))?;
        Ok((all.len() <= bytes_max).then_some(all))
    }

    /// The first decompressed bytes. They stay in the input.
    fn look(&mut self) -> Result<Vec<u8>, FeedError> {
        let magic = peek(&mut self.input).map_err(|error| self.error(Place::Line(0), error))?;
        self.put_back(magic.clone());
        Ok(magic)
    }

    /// The whole input as a seekable file, and its length. Piped or compressed input is copied to a
    /// temporary file.
    pub(super) fn stored(&mut self) -> Result<(Arc<File>, u64), FeedError> {
        if let (Some(file), Some(bytes)) = (&self.plain, self.total_bytes) {
            return Ok((Arc::clone(file), bytes));
        }
        let file = self.file.clone();
        let no_room = |source| FeedError::Temporary { file: file.clone(), source };
        let mut copy = tempfile::tempfile().map_err(no_room)?;
        let mut bytes = 0;
        let mut chunk = vec![0; COMPRESSED_CHUNK_BYTES];
        loop {
            match self.read(&mut chunk).map_err(|error| self.error(Place::Row(0), error))? {
                0 => return Ok((Arc::new(copy), bytes)),
                read => {
                    copy.write_all(&chunk[..read]).map_err(no_room)?;
                    bytes += read as u64;
                }
            }
        }
    }

    /// Number of bytes read so far, before decompression.
    pub(super) fn bytes(&self) -> u64 {
        self.meter.bytes.load(Ordering::Relaxed)
    }

    /// Reads some decompressed bytes; zero at the end only.
    pub(super) fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        read_some(&mut self.input, buffer)
    }

    /// The error of a read: the file or the decoder failed.
    pub(super) fn error(&self, after: Place, source: io::Error) -> FeedError {
        let file = self.file.clone();
        match (self.compression, source.kind()) {
            (Some(compression), kind) if !self.meter.failed.load(Ordering::Relaxed) => match kind {
                io::ErrorKind::UnexpectedEof => FeedError::Truncated { file, compression, after },
                _ => FeedError::Corrupt { file, compression, after, source },
            },
            _ => FeedError::Read { file, after, source },
        }
    }
}

fn metered(inner: Bytes) -> (Metered, Arc<Meter>) {
    let meter = Arc::new(Meter::default());
    (Metered { inner, meter: Arc::clone(&meter) }, meter)
}

fn read_some(input: &mut dyn Read, buffer: &mut [u8]) -> io::Result<usize> {
    loop {
        match input.read(buffer) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            read => return read,
        }
    }
}

/// The first bytes: as many as are there at once, but enough for a magic number unless the input
/// ends before.
fn peek(input: &mut dyn Read) -> io::Result<Vec<u8>> {
    let mut magic = vec![0; MAGIC_BYTES];
    let mut held = 0;
    while held < MAGIC_BYTES_MIN {
        match read_some(input, &mut magic[held..])? {
            0 => break,
            bytes => held += bytes,
        }
    }
    magic.truncate(held);
    Ok(magic)
}

fn content_of(magic: &[u8]) -> Content {
    let text = magic.strip_prefix(BYTE_ORDER_MARK).unwrap_or(magic).trim_ascii_start();
    match (magic, text) {
        ([b'D', b'B', b'N', _, ..], _) => Content::Dbn,
        ([b'P', b'A', b'R', b'1', ..], _) => Content::Parquet,
        // The header of a CSV file may be `[Date],[Time]`.
        (_, [b'[', next, ..]) if next.is_ascii_alphabetic() => Content::Csv,
        (_, [b'{' | b'[', ..]) => Content::Json,
        _ => Content::Csv,
    }
}

/// Whether the input begins with a zstd frame. Parallel compressors begin with a skippable one.
fn is_zstd(magic: &[u8]) -> bool {
    matches!(magic, [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..])
}

fn is_zip(magic: &[u8]) -> bool {
    matches!(magic, [b'P', b'K', 3 | 5, 4 | 6, ..])
}

/// Latin text in UTF-16 has a zero in every other byte.
fn is_utf_16_without_mark(magic: &[u8]) -> bool {
    matches!(magic, [b' '..=b'~', 0, b' '..=b'~', 0, ..] | [0, b' '..=b'~', 0, b' '..=b'~', ..])
}

/// Formats that are recognised but not read.
fn unread_format(magic: &[u8]) -> Option<&'static str> {
    match magic {
        [0x50..=0x5f, 0x2a, 0x4d, 0x18, _, _, _, _, b'D', b'B', b'Z', ..] => {
            Some("in DBZ, which Databento replaced by DBN; convert it with the program `dbn`")
        }
        [0xfd, b'7', b'z', b'X', ..] => Some("compressed with xz; unpack it with xzcat"),
        [b'B', b'Z', b'h', ..] => Some("compressed with bzip2; unpack it with bzcat"),
        [0x04, 0x22, 0x4d, 0x18, ..] => Some("compressed with lz4; unpack it with lz4cat"),
        magic if is_zip(magic) => {
            Some("a zip archive, which cannot be read from a pipe; unpack it with unzip -p")
        }
        [b'P', b'A', b'R', b'E', 0..b' ', ..] => Some("an encrypted Parquet file"),
        [b'A', b'R', b'R', b'O', b'W', b'1', ..] => Some("an Arrow file; save it as Parquet"),
        [0xd0, 0xcf, 0x11, 0xe0, ..] => Some("an Excel workbook; save it as CSV"),
        _ => None,
    }
}
