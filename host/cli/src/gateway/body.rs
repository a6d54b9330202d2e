//! Carries an answer from the thread that writes it into a response, in bounded memory.
//!
//! Invariant: the last bytes of an answer leave only when it is known to be whole. So a failure has
//! a status if it comes early, and otherwise leaves a response without its last chunk, a JSON list
//! without its bracket, and Parquet without its footer.

use std::io::{self, Write};
use std::sync::{Arc, Mutex};

use axum::body::{Body, Bytes};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use futures_util::stream;
use prometheus_client::metrics::counter::Counter;
use tokio::sync::mpsc;
use tokio::task::block_in_place;
use zepto_core::lock::Lock;
use zepto_export::{Format, Text};

use super::problem::Problem;

/// Bytes of a piece. An answer of one piece has a length, all its notes, and any error as a status.
const PIECE_BYTES: usize = 256 << 10;
/// Pieces that wait for the connection.
const PIECES_MAX: usize = 2;

/// The values of `format`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// The lines of [`Self::Jsonl`] as one list.
    Json,
    Jsonl,
    Csv,
    Parquet,
}

impl Form {
    pub(super) const ALL: [Self; 4] = [Self::Json, Self::Jsonl, Self::Csv, Self::Parquet];

    pub(super) fn named(name: Option<&str>) -> Self {
        match name {
            Some("jsonl") => Self::Jsonl,
            Some("csv") => Self::Csv,
            Some("parquet") => Self::Parquet,
            _ => Self::Json,
        }
    }

    pub(super) fn format(self) -> Format {
        match self {
            Self::Json | Self::Jsonl => Format::Text(Text::Json),
            Self::Csv => Format::Text(Text::Csv),
            // A response cannot start again when the first long number appears.
            Self::Parquet => Format::Parquet { is_long: true },
        }
    }

    pub(super) fn media_type(self) -> &'static str {
        match self {
            Self::Json => "application/json",
            Self::Jsonl => "application/x-ndjson",
            Self::Csv => "text/csv; charset=utf-8",
            Self::Parquet => "application/vnd.apache.parquet",
        }
    }
}

/// Turns lines of JSON into the elements of a list. JSON has line ends only between values.
pub(super) fn separate(lines: &mut [u8]) {
    lines.iter_mut().filter(|byte| **byte == b'\n').for_each(|byte| *byte = b',');
}

enum Piece {
    More(Bytes),
    Last(Bytes),
    Failed(Problem),
}

/// The writing end. Its clones write the same answer.
#[derive(Clone)]
pub(super) struct Answer {
    form: Form,
    /// The bytes that are not sent yet.
    held: Arc<Mutex<Vec<u8>>>,
    pieces: mpsc::Sender<Piece>,
}

/// The end that makes the response.
pub(super) struct Awaited {
    form: Form,
    pieces: mpsc::Receiver<Piece>,
}

/// Both ends of an answer.
pub(super) fn channel(form: Form) -> (Answer, Awaited) {
    let (sender, pieces) = mpsc::channel(PIECES_MAX);
    let held = Arc::new(Mutex::new(Vec::from_iter((form == Form::Json).then_some(b'['))));
    (Answer { form, held, pieces: sender }, Awaited { form, pieces })
}

impl Answer {
    /// Waits until the caller has gone.
    pub(super) async fn abandoned(&self) {
        self.pieces.closed().await;
    }

    /// Ends the answer. It waits for a slow caller.
    pub(super) async fn end(&self, result: Result<(), Problem>) {
        let piece = result.map_or_else(Piece::Failed, |()| {
            let mut last = core::mem::take(&mut *self.held.locked());
            if self.form == Form::Json {
                last.pop_if(|byte| *byte == b',');
                last.extend(b"]\n");
            }
            Piece::Last(last.into())
        });
        // A caller that has gone needs no end.
        drop(self.pieces.send(piece).await);
    }
}

impl Write for Answer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let full = {
            let mut held = self.held.locked();
            let is_full = held.len() >= PIECE_BYTES && !bytes.is_empty();
            is_full.then(|| core::mem::replace(&mut *held, Vec::with_capacity(PIECE_BYTES)))
        };
        if let Some(full) = full {
            let sent = block_in_place(|| self.pieces.blocking_send(Piece::More(full.into())));
            sent.map_err(|_| io::ErrorKind::BrokenPipe)?;
        }
        let mut held = self.held.locked();
        let start = held.len();
        let taken = bytes.len().min(PIECE_BYTES.saturating_sub(start));
        held.extend_from_slice(&bytes[..taken]);
        if self.form == Form::Json {
            separate(&mut held[start..]);
        }
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Awaited {
    /// The response, once its first piece is there. `broken` counts it if it fails later.
    pub(super) async fn response(mut self, broken: Counter) -> Result<Response, Problem> {
        let body = match next(&mut self.pieces).await {
            Piece::Failed(problem) => return Err(problem),
            Piece::Last(bytes) => Body::from(bytes),
            Piece::More(first) => {
                let rest = stream::unfold(Some((self.pieces, broken)), |open| async {
                    let (mut pieces, broken) = open?;
                    Some(match next(&mut pieces).await {
                        Piece::More(bytes) => (Ok(bytes), Some((pieces, broken))),
                        Piece::Last(bytes) => (Ok(bytes), None),
                        Piece::Failed(problem) => {
                            tracing::warn!(%problem, "a response has begun, and is broken off");
                            broken.inc();
                            (Err(problem), None)
                        }
                    })
                });
                Body::from_stream(stream::StreamExt::chain(stream::iter([Ok(first)]), rest))
            }
        };
        Ok(([(CONTENT_TYPE, self.form.media_type())], body).into_response())
    }
}

/// The next piece. A writer that goes without an end has panicked.
async fn next(pieces: &mut mpsc::Receiver<Piece>) -> Piece {
    pieces.recv().await.unwrap_or_else(|| {
        let text = "the gateway has a fault; its standard error shows which";
        Piece::Failed(Problem::new(StatusCode::INTERNAL_SERVER_ERROR, text))
    })
}

#[cfg(test)]
mod tests {
    use futures_util::StreamExt;

    use super::*;

    /// The bytes that a caller gets, and whether the response ends well.
    async fn received(lines: usize, end: Option<Result<(), Problem>>) -> (Vec<u8>, bool) {
        let (mut answer, awaited) = channel(Form::Json);
        let writer = tokio::spawn(async move {
            answer.write_all(&b"7\n".repeat(lines)).unwrap();
            if let Some(end) = end {
                answer.end(end).await;
            }
        });
        let Ok(response) = awaited.response(Counter::default()).await else {
            return (Vec::new(), false);
        };
        let pieces: Vec<_> = response.into_body().into_data_stream().collect().await;
        writer.await.unwrap();
        let is_whole = pieces.iter().all(Result::is_ok);
        (pieces.into_iter().flatten().flatten().collect(), is_whole)
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn only_a_whole_answer_is_valid_json_whatever_its_length() {
        let around = |bytes: usize| bytes / 2 - 2..bytes / 2 + 3;
        for lines in (0..3).chain(around(PIECE_BYTES)).chain(around(3 * PIECE_BYTES)) {
            let (bytes, is_whole) = received(lines, Some(Ok(()))).await;
            assert!(is_whole);
            assert_eq!(serde_json::from_slice::<Vec<u8>>(&bytes).unwrap().len(), lines);
            for end in [Some(Err(Problem::invalid("late"))), None] {
                let (bytes, is_whole) = received(lines, end).await;
                assert!(!is_whole && !bytes.contains(&b']'), "{lines}");
            }
        }
    }
}
