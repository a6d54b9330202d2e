//! Makes a pipe readable more than once.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use crate::source::Source;
use crate::{Feed, FeedError, Options, Origin, Place};

/// All bytes of a pipe, in a temporary file without a name.
#[derive(Clone, Debug)]
pub struct PipeCopy {
    /// What errors call the pipe.
    name: String,
    is_standard_input: bool,
    file: Arc<File>,
    /// Where this handle reads next.
    offset: u64,
}

impl PipeCopy {
    /// Reads a pipe to its end; `-` is standard input.
    ///
    /// # Errors
    /// The pipe cannot be read, or the temporary folder has no room.
    pub fn of(path: &Path) -> Result<Self, FeedError> {
        if path.as_os_str() == "-" {
            let copy = Self::read_all("standard input".into(), &mut io::stdin())?;
            return Ok(Self { is_standard_input: true, ..copy });
        }
        let name = path.display().to_string();
        match File::open(path) {
            Ok(mut pipe) => Self::read_all(name, &mut pipe),
            Err(source) => Err(FeedError::Open { file: name, source }),
        }
    }

    fn read_all(name: String, pipe: &mut dyn Read) -> Result<Self, FeedError> {
        match tempfile::tempfile().and_then(|mut file| io::copy(pipe, &mut file).map(|_| file)) {
            Ok(file) => {
                Ok(Self { name, is_standard_input: false, file: Arc::new(file), offset: 0 })
            }
            Err(error) => {
                let why = format!("its copy has failed: {error}; set TMPDIR to a folder with room");
                let source = io::Error::new(error.kind(), why);
                Err(FeedError::Read { file: name, after: Place::Line(0), source })
            }
        }
    }
}

impl Read for PipeCopy {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read_at(buffer, self.offset).inspect(|bytes| self.offset += *bytes as u64)
    }
}

impl Origin for PipeCopy {
    fn open(&self, options: &Options) -> Result<Box<dyn Feed>, FeedError> {
        let bytes = Box::new(Self { offset: 0, ..self.clone() });
        let source = Source::new(&self.name, bytes, options.treatment())?;
        let source = if self.is_standard_input { source.with_redirected_file() } else { source };
        crate::start(source, None, options)
    }
}
