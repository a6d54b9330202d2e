//! The remarks of a command, as headers of its response.

use std::sync::{Arc, Mutex};

use axum::http::HeaderValue;
use axum::response::Response;
use zepto_core::lock::Lock;

/// Notes of a response, and characters of each. Proxies refuse long heads.
const NOTES_MAX: usize = 6;
const CHARACTERS_MAX: usize = 500;

/// The first notes of a request. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Notes(Arc<Mutex<Vec<String>>>);

impl Notes {
    pub(super) fn take(&self, remark: &str) {
        let text = remark.trim_start_matches("zepto-host: ").chars().take(CHARACTERS_MAX);
        let mut notes = self.0.locked();
        if notes.len() < NOTES_MAX {
            notes.push(text.collect());
        }
    }

    pub(super) fn all(&self) -> Vec<String> {
        self.0.locked().clone()
    }

    /// Adds the notes so far to a response.
    pub(super) fn add_to(&self, mut response: Response) -> Response {
        for note in self.all() {
            let plain = note.replace(|it| !matches!(it, ' '..='~'), "?");
            if let Ok(value) = HeaderValue::try_from(plain) {
                response.headers_mut().append("zepto-note", value);
            }
        }
        response
    }
}
