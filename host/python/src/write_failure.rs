//! Why a write has ended early. The sending thread must not call Python, so it records the failure
//! as plain data, and a thread of Python makes the exception.

use crate::errors::{InputError, UnavailableError, WriteError, with};
use pyo3::PyErr;
use zepto_console::failure::Failure;
use zepto_feed::{FeedError, Place};

#[derive(Clone, Copy)]
enum Cause {
    Input,
    Unavailable,
    Other,
}

#[derive(Clone)]
pub(crate) struct WriteFailure {
    cause: Cause,
    text: String,
    file: Option<String>,
    row: Option<u64>,
    value: Option<String>,
}

impl WriteFailure {
    /// An input is refused before any row is sent.
    pub(crate) fn input(text: String) -> Self {
        Self { cause: Cause::Input, text, file: None, row: None, value: None }
    }

    /// The same for a failure.
    pub(crate) fn of_input(failure: Failure) -> Self {
        Self { cause: Cause::Input, ..failure.into() }
    }

    /// Adds the place of a bad row.
    pub(crate) fn at(self, error: &FeedError) -> Self {
        let (file, place, value) = match error {
            FeedError::Row { file, bad } => (file, bad.place, Some(bad.field.clone())),
            FeedError::Unclear { file, place, .. } => (file, *place, None),
            FeedError::Unclosed { file, line } => (file, Place::Line(*line), None),
            _ => return self,
        };
        let (Place::Line(row) | Place::Record(row) | Place::Row(row) | Place::Byte(row)) = place;
        let file = Some(file.clone()).filter(|file| file != zepto_feed::Frame::NAME);
        Self { file, row: (row > 0).then_some(row), value, ..self }
    }

    pub(crate) fn exception(self, has_sent: bool) -> PyErr {
        let nothing = format!("{}; nothing was written", self.text);
        let error = match self.cause {
            Cause::Unavailable if !has_sent => return UnavailableError::new_err(nothing),
            Cause::Input if !has_sent => InputError::new_err(nothing),
            _ => WriteError::new_err(self.text),
        };
        with(with(with(error, "file", self.file), "row", self.row), "value", self.value)
    }
}

impl From<Failure> for WriteFailure {
    fn from(failure: Failure) -> Self {
        let input = Self::input(failure.to_string());
        match failure {
            Failure::Usage(_) => input,
            Failure::Unreachable(_) => Self { cause: Cause::Unavailable, ..input },
            Failure::Unreadable(error) => Self { cause: Cause::Other, ..input.at(&error) },
            _ => Self { cause: Cause::Other, ..input },
        }
    }
}
