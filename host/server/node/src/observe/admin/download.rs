//! Sends a file of the web page, for longer than other connections may last.
//!
//! Invariant: a file that is not whole lacks its last chunk, so a browser reports a failure.

use super::pages::{failure, headers, unavailable};
use crate::access::Caller;
use axum::body::Body;
use axum::http::header::CONTENT_DISPOSITION;
use axum::http::{StatusCode, Version};
use axum::response::{IntoResponse as _, Response};
use core::time::Duration;
use futures_util::stream;
use std::sync::{Arc, Mutex};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep_until};
use zepto_client::ClientError;
use zepto_core::lock::Lock;
use zepto_web::Download;

/// Downloads at once.
pub(super) const DOWNLOADS_MAX: usize = 2;
/// Time for a block to be read and taken by the browser.
const BLOCK_WITHIN: Duration = Duration::from_secs(60);

/// When a connection is closed. Clones share it.
#[derive(Clone)]
pub(super) struct TimeLimit(Arc<Mutex<Instant>>);

impl TimeLimit {
    pub fn after(time: Duration) -> Self {
        Self(Arc::new(Mutex::new(Instant::now() + time)))
    }

    pub async fn reached(&self) {
        let end = || *self.0.locked();
        while Instant::now() < end() {
            sleep_until(end()).await;
        }
    }

    fn allow(&self, time: Duration) {
        *self.0.locked() = Instant::now() + time;
    }
}

/// The permit for a download, or the response that refuses it.
pub(super) fn admit(
    permits: &Arc<Semaphore>,
    version: Version,
) -> Result<OwnedSemaphorePermit, Response> {
    if version < Version::HTTP_11 {
        let text = "in HTTP/1.0, a broken download would look whole; let the proxy use HTTP/1.1";
        return Err(failure(StatusCode::HTTP_VERSION_NOT_SUPPORTED, text));
    }
    Arc::clone(permits).try_acquire_owned().map_err(|_| {
        unavailable(format!(
            "the node is busy with {DOWNLOADS_MAX} downloads; try again, or use `zepto-host export`"
        ))
    })
}

/// Sends a file while the login of its reader lasts.
pub(super) fn response(
    file: Download,
    caller: Option<Caller>,
    limit: TimeLimit,
    permit: OwnedSemaphorePermit,
) -> Response {
    let name = [(CONTENT_DISPOSITION, format!("attachment; filename=\"{}\"", file.file_name))];
    let sending = Sending { file, caller, limit, _permit: permit };
    let pieces = stream::try_unfold(sending, async |mut sending| {
        let piece = sending.next().await;
        let piece = piece.inspect_err(|why| tracing::warn!(%why, "a download is broken off"))?;
        Ok::<_, ClientError>(piece.map(|piece| (piece, sending)))
    });
    (headers("text/csv; charset=utf-8"), name, Body::from_stream(pieces)).into_response()
}

struct Sending {
    file: Download,
    caller: Option<Caller>,
    limit: TimeLimit,
    _permit: OwnedSemaphorePermit,
}

impl Sending {
    async fn next(&mut self) -> Result<Option<Vec<u8>>, ClientError> {
        if self.caller.as_ref().is_some_and(Caller::has_ended) {
            return Err(ClientError::Denied("its reader's identity was changed or removed".into()));
        }
        self.limit.allow(BLOCK_WITHIN);
        self.file.next().await
    }
}
