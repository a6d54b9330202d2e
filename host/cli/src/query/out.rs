//! Where the records of an answer go: to standard output for `--csv`, or into a response.

use std::io::{self, Write};
use std::sync::{Mutex, PoisonError};

use zepto_console::failure::{Cause, Failure};
use zepto_core::lock::Lock;
use zepto_export::{Content, Encoder, ExportError, Format, Text};

/// A file that an answer has not begun.
pub(crate) struct Destination {
    pub file: Box<dyn Write + Send>,
    pub format: Format,
}

impl Destination {
    /// That of `--csv`.
    pub(super) fn standard() -> Self {
        let format = Format::Text(Text::Csv);
        Self { file: Box::new(io::stdout()), format }
    }
}

/// The records of one answer.
pub(crate) struct Out {
    encoder: Mutex<Encoder>,
}

impl Out {
    pub(crate) fn new(to: Destination, content: Content) -> Self {
        let encoder = Encoder::new(to.file, to.format, content).into();
        Self { encoder }
    }

    /// Writes a page.
    pub(crate) fn write(
        &self,
        page: impl FnOnce(&mut Encoder) -> Result<(), ExportError>,
    ) -> Result<(), Failure> {
        page(&mut self.encoder.locked()).map_err(unwritten)
    }

    /// Ends an answer that is whole.
    pub(crate) fn finish(self) -> Result<(), Failure> {
        self.encoder
            .into_inner()
            .unwrap_or_else(PoisonError::into_inner)
            .finish()
            .map_err(unwritten)
    }
}

/// The failure of a write to a stream.
pub(crate) fn unwritten(error: ExportError) -> Failure {
    match error {
        ExportError::Write(error) => error.into(),
        error => Failure::Because(Cause::Impossible, error.to_string()),
    }
}
