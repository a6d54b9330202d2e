//! The body of a request: bytes of the plugin, or a range of a file that is read piece by piece.

use futures_util::stream;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::{Bytes, Frame};
use ring::digest::{Context, Digest, SHA256, digest};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::task::spawn_blocking;
use zepto_message::FileRange;

/// Bytes that are read from a file at a time.
const PIECE_BYTES: u64 = 256 << 10;

/// A body as the connection takes it.
pub(super) type Stream = UnsyncBoxBody<Bytes, io::Error>;

/// A range of a file that a plugin may send, judged by its path.
#[derive(Clone, Debug)]
pub struct FileBody {
    directory: PathBuf,
    path: PathBuf,
    range: Range<u64>,
}

impl FileBody {
    /// A range of a file that has to be in a directory, also after links are followed.
    pub fn new(directory: &Path, range: &FileRange<'_>) -> Self {
        let end = range.offset.saturating_add(range.bytes);
        Self { directory: directory.into(), path: range.path.into(), range: range.offset..end }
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
        if metadata.len() < self.range.end {
            let (has, needs) = (metadata.len(), self.range.end);
            return Err(io::Error::other(format!("it has {has} bytes, not {needs}")));
        }
        File::open(path)
    }
}

/// A body that is ready to be sent.
pub(super) enum Body {
    Bytes(Bytes),
    File(Arc<File>, Range<u64>),
}

impl Body {
    /// Opens a file. The error has its path.
    pub async fn open(file: &FileBody) -> io::Result<Self> {
        let (owned, path) = (file.clone(), file.path.display());
        let opened = spawn_blocking(move || owned.open()).await?;
        let opened = opened.map_err(|e| io::Error::new(e.kind(), format!("{path}: {e}")))?;
        Ok(Self::File(Arc::new(opened), file.range.clone()))
    }

    /// Its size in bytes.
    pub fn len(&self) -> u64 {
        match self {
            Self::Bytes(bytes) => bytes.len() as u64,
            Self::File(_, range) => range.end - range.start,
        }
    }

    /// Its SHA-256. A file is read for this, and once more when it is sent.
    pub async fn hash(&self) -> io::Result<Digest> {
        let (file, range) = match self {
            Self::Bytes(bytes) => return Ok(digest(&SHA256, bytes)),
            Self::File(file, range) => (file, range),
        };
        let mut context = Context::new(&SHA256);
        for piece in pieces(range) {
            let file = Arc::clone(file);
            let add = move || {
                context.update(&read(&file, piece)?);
                Ok::<_, io::Error>(context)
            };
            context = spawn_blocking(add).await??;
        }
        Ok(context.finish())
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

    async fn open(directory: &Path, name: &str, offset: u64, bytes: u64) -> io::Result<Body> {
        let path = directory.join(name).display().to_string();
        Body::open(&FileBody::new(directory, &FileRange { path: &path, offset, bytes })).await
    }

    #[tokio::test]
    async fn range_of_a_file_is_hashed_and_sent_whole() {
        let directory = tempfile::tempdir().unwrap();
        let content: Vec<u8> = (0..3 * PIECE_BYTES).map(|at| (at % 251) as u8).collect();
        std::fs::write(directory.path().join("f"), &content).unwrap();
        for (offset, bytes) in [(0, 0), (7, 2 * PIECE_BYTES + 1), (0, 3 * PIECE_BYTES)] {
            let wanted = &content[offset as usize..(offset + bytes) as usize];
            let body = open(directory.path(), "f", offset, bytes).await.unwrap();
            assert_eq!(body.hash().await.unwrap().as_ref(), digest(&SHA256, wanted).as_ref());
            assert_eq!(body.into_stream().collect().await.unwrap().to_bytes(), wanted);
        }
    }

    #[tokio::test]
    async fn only_whole_ranges_of_files_in_the_directory_open() {
        let above = tempfile::tempdir().unwrap();
        let directory = above.path().join("snapshot");
        std::fs::create_dir_all(directory.join("folder")).unwrap();
        std::fs::write(directory.join("f"), "abc").unwrap();
        std::fs::write(above.path().join("other"), "abc").unwrap();
        std::os::unix::fs::symlink("../other", directory.join("link")).unwrap();
        for (name, offset, why) in [
            ("link", 0, "leads out of the snapshot"),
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
