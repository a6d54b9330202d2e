//! The body of a request: bytes of the plugin, or a range of a file that is read piece by piece.

use futures_util::stream;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::{Bytes, Frame};
use md5::{Digest as _, Md5};
use ring::digest::{Context, Digest, SHA256};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::task::spawn_blocking;
use xxhash_rust::xxh3::Xxh3;
use zepto_message::FileRange;
use zepto_snapshot::SnapshotError;
use zepto_snapshot::manifest::{self, Manifest};

/// Bytes that are read from a file at a time.
const PIECE_BYTES: u64 = 256 << 10;

/// A body as the connection takes it.
pub(super) type Stream = UnsyncBoxBody<Bytes, io::Error>;

/// A file as its snapshot has recorded it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Written {
    /// Its size.
    pub bytes: u64,
    /// Its XXH3 checksum.
    pub checksum: u64,
}

/// A range of a file that a plugin may send, judged by its path.
#[derive(Clone, Debug)]
pub struct FileBody {
    directory: PathBuf,
    path: PathBuf,
    range: Range<u64>,
    written: Option<Written>,
}

impl FileBody {
    /// A range of a file that has to be in a directory, also after links are followed.
    pub fn new(directory: &Path, range: &FileRange<'_>, written: Option<Written>) -> Self {
        let end = range.offset.saturating_add(range.bytes);
        Self {
            directory: directory.into(),
            path: range.path.into(),
            range: range.offset..end,
            written,
        }
    }

    /// The whole file is checked for its first and its last range: no upload begins with a damaged
    /// file, and none ends with one.
    async fn open_checked(&self) -> io::Result<Arc<File>> {
        let owned = self.clone();
        let file = Arc::new(spawn_blocking(move || owned.open()).await??);
        if let Some(Written { bytes, checksum }) = self.written
            && (self.range.start == 0 || self.range.end == bytes)
            && fold(&file, &(0..bytes), Xxh3::new(), Xxh3::update).await?.digest() != checksum
        {
            return Err(damaged("its checksum is not that of the manifest"));
        }
        Ok(file)
    }

    fn open(&self) -> io::Result<File> {
        let path = self.path.canonicalize()?;
        if !path.starts_with(self.directory.canonicalize()?) {
            return Err(io::Error::other("it is a link that leads out of the snapshot"));
        }
        // Before it is opened: that would wait for the other end of a pipe.
        let metadata = path.metadata()?;
        if !metadata.is_file() {
            return Err(io::Error::other("it is not a regular file"));
        }
        if self.written.is_some_and(|written| written.bytes != metadata.len()) {
            return Err(damaged("its size is not that of the manifest"));
        }
        // No list has the manifest: it carries its own checksum.
        if self.path == self.directory.join(manifest::FILE) {
            Manifest::read(&self.directory).map_err(|error| match error {
                SnapshotError::Damaged { why, .. } => damaged(&why),
                error => io::Error::other(error),
            })?;
        }
        if metadata.len() < self.range.end {
            let has = metadata.len();
            let needs = self.range.end;
            return Err(io::Error::other(format!("it has {has} bytes, not {needs}")));
        }
        File::open(path)
    }
}

fn damaged(why: &str) -> io::Error {
    let text = format!(
        "it is damaged: {why}; make another snapshot, and remove this one with \
         `zepto-host snapshot delete`"
    );
    io::Error::new(io::ErrorKind::InvalidData, text)
}

/// A body that is ready to be sent.
#[derive(Clone)]
pub(super) enum Body {
    Bytes(Bytes),
    File(Arc<File>, Range<u64>),
}

impl Body {
    /// Opens a file. The error has its path, and the kind `InvalidData` if the file is damaged.
    pub async fn open(file: &FileBody) -> io::Result<Self> {
        let path = file.path.display();
        let opened = file.open_checked().await;
        let opened = opened.map_err(|e| io::Error::new(e.kind(), format!("{path}: {e}")))?;
        Ok(Self::File(opened, file.range.clone()))
    }

    /// Its size in bytes.
    pub fn len(&self) -> u64 {
        match self {
            Self::Bytes(bytes) => bytes.len() as u64,
            Self::File(_, range) => range.end - range.start,
        }
    }

    /// Its SHA-256 and MD5. A file is read for this, and once more when it is sent.
    pub async fn hashes(&self) -> io::Result<(Digest, [u8; 16])> {
        let mut both = (Context::new(&SHA256), Md5::new());
        let add = |(sha256, md5): &mut (Context, Md5), bytes: &[u8]| {
            sha256.update(bytes);
            md5.update(bytes);
        };
        match self {
            Self::Bytes(bytes) => add(&mut both, bytes),
            Self::File(file, range) => both = fold(file, range, both, add).await?,
        }
        Ok((both.0.finish(), both.1.finalize().into()))
    }

    pub fn into_stream(self) -> Stream {
        let (file, range) = match self {
            Self::Bytes(bytes) => {
                return Full::new(bytes).map_err(|never| match never {}).boxed_unsync();
            }
            Self::File(file, range) => (file, range),
        };
        let frames = stream::try_unfold((file, pieces(&range)), |(file, mut pieces)| async {
            let Some(piece) = pieces.next() else { return Ok(None) };
            let shared = Arc::clone(&file);
            let bytes = spawn_blocking(move || read(&shared, piece)).await??;
            Ok::<_, io::Error>(Some((Frame::data(bytes), (file, pieces))))
        });
        StreamBody::new(frames).boxed_unsync()
    }
}

/// Adds a range of a file to a sum. The request may be canceled after each piece.
async fn fold<S: Send + 'static>(
    file: &Arc<File>,
    range: &Range<u64>,
    mut sum: S,
    add: fn(&mut S, &[u8]),
) -> io::Result<S> {
    for piece in pieces(range) {
        let file = Arc::clone(file);
        let step = move || {
            add(&mut sum, &read(&file, piece)?);
            Ok::<_, io::Error>(sum)
        };
        sum = spawn_blocking(step).await??;
    }
    Ok(sum)
}

fn pieces(range: &Range<u64>) -> impl Iterator<Item = Range<u64>> + use<> {
    let end = range.end;
    range.clone().step_by(PIECE_BYTES as usize).map(move |at| at..end.min(at + PIECE_BYTES))
}

fn read(file: &File, piece: Range<u64>) -> io::Result<Bytes> {
    let mut bytes = vec![0; (piece.end - piece.start) as usize];
    file.read_exact_at(&mut bytes, piece.start)?;
    Ok(bytes.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use ring::digest::digest;

    async fn open(directory: &Path, name: &str, offset: u64, bytes: u64) -> io::Result<Body> {
        let path = directory.join(name).display().to_string();
        Body::open(&FileBody::new(directory, &FileRange { path: &path, offset, bytes }, None)).await
    }

    #[tokio::test]
    async fn range_of_a_file_is_hashed_and_sent_whole() {
        let directory = tempfile::tempdir().unwrap();
        let content: Vec<u8> = (0..3 * PIECE_BYTES).map(|at| (at % 251) as u8).collect();
        std::fs::write(directory.path().join("f"), &content).unwrap();
        for (offset, bytes) in [(0, 0), (7, 2 * PIECE_BYTES + 1), (0, 3 * PIECE_BYTES)] {
            let wanted = &content[offset as usize..(offset + bytes) as usize];
            let body = open(directory.path(), "f", offset, bytes).await.unwrap();
            assert_eq!(body.hashes().await.unwrap().0.as_ref(), digest(&SHA256, wanted).as_ref());
            assert_eq!(body.into_stream().collect().await.unwrap().to_bytes(), wanted);
        }
    }

    #[tokio::test]
    async fn damaged_file_has_no_first_or_last_range() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("f").display().to_string();
        let written = Some(Written { bytes: 3, checksum: xxhash_rust::xxh3::xxh3_64(b"abc") });
        for content in ["abc", "axc", "ab", "abcd"] {
            std::fs::write(&path, content).unwrap();
            for range in [0, 2].map(|offset| FileRange { path: &path, offset, bytes: 1 }) {
                let opened = Body::open(&FileBody::new(directory.path(), &range, written)).await;
                let expected = (content != "abc").then_some(io::ErrorKind::InvalidData);
                assert_eq!(opened.err().map(|error| error.kind()), expected, "{content}");
            }
        }
    }

    #[tokio::test]
    async fn only_whole_ranges_of_files_in_the_directory_open() {
        let above = tempfile::tempdir().unwrap();
        let directory = above.path().join("snapshot");
        std::fs::create_dir_all(directory.join("folder")).unwrap();
        std::fs::write(directory.join("f"), "abc").unwrap();
        std::fs::write(above.path().join("other"), "abc").unwrap();
        std::fs::write(directory.join(manifest::FILE), r#"{"checksum": "0"}"#).unwrap();
        std::os::unix::fs::symlink("../other", directory.join("link")).unwrap();
        for (name, offset, why) in [
            ("link", 0, "leads out of the snapshot"),
            (manifest::FILE, 0, "it is damaged"),
            ("folder", 0, "not a regular file"),
            ("f", 3, "it has 3 bytes, not 4"),
            ("f", u64::MAX, "it has 3 bytes"),
            ("none", 0, "No such file"),
        ] {
            let error = open(&directory, name, offset, 1).await.err().unwrap().to_string();
            assert!(error.contains(name) && error.contains(why), "{error}");
        }
    }
}
