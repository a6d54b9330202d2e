//! The file with the cluster secret, which is reloaded while the process runs.
//!
//! So a key can be rotated without a restart. The file is read again every few seconds if
//! [`ClusterSecret::watch`] runs, before a connection is made, and when a peer names an unknown
//! key, but at most once a second. If the file is invalid, the current keys stay in use and one
//! warning is logged. An open session keeps its key, unless the handler ends it.
//!
//! The file of a client may instead be PEM: its certificate, its key, and the trusted authorities.

use std::fmt;
use std::fs::{File, Metadata};
use std::io::{self, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use thiserror::Error;
use tokio::time::{Instant, sleep, sleep_until};
use zepto_core::limits::{
    PEM_FILE_BYTES_MAX, SECRET_FILE_BYTES_MAX, SECRET_KEY_CHARACTERS_MAX,
    SECRET_KEY_CHARACTERS_MIN, SECRET_REREAD_MS, SECRET_REREAD_PAUSE_MS,
};
use zepto_core::lock::Lock;
use zeroize::Zeroizing;

use super::counts::{Counters, SecretCounts};
use super::key::{Key, KeyId, Keys};
use super::tls::{Certificates, TlsFiles};

/// Permission bits of everybody but the owner.
const OTHERS: u32 = 0o077;
/// Permission bits of everybody but the owner and the group.
const WORLD: u32 = 0o007;
const REREAD: Duration = Duration::from_millis(SECRET_REREAD_MS);
const REREAD_PAUSE: Duration = Duration::from_millis(SECRET_REREAD_PAUSE_MS);

/// Why a file is not a valid cluster secret. The error never contains what the file holds.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SecretError {
    /// The file cannot be read. Correct the path or its permissions.
    #[error("cannot read the cluster secret {}: {source}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The file has another format, or a key that is too short. Write another one.
    #[error(
        "invalid cluster secret {}: {text}; it must have one line, or two while a key is rotated, \
         of {SECRET_KEY_CHARACTERS_MIN} to {SECRET_KEY_CHARACTERS_MAX} printable ASCII characters \
         without white space, as `openssl rand -hex 32` prints",
        path.display()
    )]
    Malformed {
        /// The file.
        path: PathBuf,
        /// What is wrong, and in which line.
        text: String,
    },
    /// A text that was given as a key is none.
    #[error(
        "a key has {SECRET_KEY_CHARACTERS_MIN} to {SECRET_KEY_CHARACTERS_MAX} printable ASCII \
         characters without white space"
    )]
    NoKey,
    /// A certificate, its key or an authority cannot be used.
    #[error("cannot use {} for TLS: {text}", path.display())]
    Tls {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        text: String,
    },
}

/// How far a node has come from keys to certificates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TlsMode {
    /// It accepts both, and connects with the cluster secret.
    #[default]
    Accept,
    /// It accepts both, and connects with its certificate.
    Connect,
    /// It accepts no key.
    Require,
}

/// The secret that the processes of a cluster share. Cheap to clone; clones share keys and
/// counters. May be used from any thread.
#[derive(Clone)]
pub struct ClusterSecret {
    inner: Arc<Inner>,
    tls: Option<Arc<(Certificates, TlsMode)>>,
}

struct Inner {
    /// `None` for a key that has no file.
    path: Option<PathBuf>,
    keys: Mutex<Arc<Keys>>,
    /// When the file was last read. Locked while it is read, so that one read serves all callers.
    read_at: tokio::sync::Mutex<Instant>,
    /// The last error of the file, which is logged once.
    last_error: Mutex<Option<String>>,
    counters: Counters,
}

impl ClusterSecret {
    /// Reads one or two keys from a file, one per line; lines that begin with `#` are ignored. The
    /// first key is used to connect, both are accepted. Logs a warning if more users may read the
    /// file than necessary. Blocks while it reads.
    ///
    /// A client may give the key of its identity. For TLS, it gives one PEM file with its
    /// certificate, its private key, and then the authorities that it trusts.
    ///
    /// # Errors
    /// Why the file is not a valid secret.
    pub fn open(path: &Path) -> Result<ClusterSecret, SecretError> {
        let (bytes, metadata) = read_bytes(path)?;
        let mut keys = Keys::default();
        let mut tls = None;
        if bytes.split(|byte| *byte == b'\n').any(|line| line.starts_with(b"-----BEGIN ")) {
            let cert = path.into();
            let key = path.into();
            let ca = Some(path.into());
            let files = TlsFiles { cert, key, ca, crl: None, address: None, connects: true };
            tls = Some(Arc::new((Certificates::open(files)?, TlsMode::Require)));
        } else {
            keys = parse(path, &bytes)?;
        }
        let own = rustix::process::geteuid().as_raw();
        let mode = metadata.mode();
        if is_too_open(metadata.uid() == own, mode) {
            tracing::warn!(
                path = %path.display(),
                mode = format!("{:03o}", mode & 0o777),
                "the cluster secret can be read by others than its owner; chmod 600 is better"
            );
        }
        Ok(Self { tls, ..Self::of_keys(Some(path.to_owned()), keys) })
    }

    /// The secret of a client that has the text of its key, and no file.
    ///
    /// # Errors
    /// The text is no key.
    pub fn of_key(text: &[u8]) -> Result<ClusterSecret, SecretError> {
        Ok(Self::of_keys(None, Keys::parse(text).map_err(|_| SecretError::NoKey)?))
    }

    fn of_keys(path: Option<PathBuf>, keys: Keys) -> Self {
        let inner = Inner {
            path,
            keys: Mutex::new(Arc::new(keys)),
            read_at: tokio::sync::Mutex::new(Instant::now()),
            last_error: Mutex::default(),
            counters: Counters::default(),
        };
        Self { inner: Arc::new(inner), tls: None }
    }

    /// The secret of a node, with mutual TLS beside it. The node reloads the certificates.
    #[doc(hidden)]
    #[must_use]
    pub fn with_tls(self, certificates: Certificates, mode: TlsMode) -> Self {
        Self { tls: Some(Arc::new((certificates, mode))), ..self }
    }

    /// The current key with this id.
    #[doc(hidden)]
    pub fn key(&self, id: KeyId) -> Option<Arc<Key>> {
        self.keys().all().find(|key| key.id() == id).cloned()
    }

    /// The certificates, if the mode is at least this one.
    pub(crate) fn tls(&self, least: TlsMode) -> Option<&Certificates> {
        self.tls.as_deref().filter(|(_, mode)| *mode >= least).map(|(certificates, _)| certificates)
    }

    /// The ids of the current keys. The first key is used to connect.
    pub fn key_ids(&self) -> Vec<KeyId> {
        self.keys().ids()
    }

    /// The counters for proofs and records.
    pub fn counts(&self) -> SecretCounts {
        self.inner.counters.snapshot()
    }

    /// Reloads the file every few seconds; never returns. A node needs this, because its heartbeats
    /// must follow a rotation even if no peer connects.
    pub async fn watch(self) {
        loop {
            sleep(REREAD).await;
            self.reload(Instant::now()).await;
        }
    }

    pub(crate) fn keys(&self) -> Arc<Keys> {
        Arc::clone(&self.inner.keys.locked())
    }

    pub(crate) fn counters(&self) -> &Counters {
        &self.inner.counters
    }

    /// Before a connection is made: reloads the file if that is due.
    pub(crate) async fn refresh(&self) {
        let now = Instant::now();
        let is_due = self.inner.read_at.try_lock().is_ok_and(|at| now >= *at + REREAD_PAUSE);
        if is_due {
            self.reload(now).await;
        }
    }

    /// The key with this id. Reloads the file if the id is unknown.
    pub(crate) async fn key_with(&self, id: KeyId) -> Option<Arc<Key>> {
        if self.key(id).is_none() {
            self.reload(Instant::now()).await;
        }
        self.key(id)
    }

    /// Reloads the file, unless another task has done so since `asked`.
    async fn reload(&self, asked: Instant) {
        let Some(path) = self.inner.path.clone() else { return };
        let mut read_at = self.inner.read_at.lock().await;
        if *read_at > asked {
            return;
        }
        sleep_until(*read_at + REREAD_PAUSE).await;
        let in_file = self.tls(TlsMode::Require).filter(|_| self.key_ids().is_empty()).cloned();
        let read = move || match in_file {
            Some(certificates) => certificates.reload().map(|_| Keys::default()),
            None => parse(&path, &read_bytes(&path)?.0),
        };
        let done = tokio::task::spawn_blocking(read).await;
        *read_at = Instant::now();
        match done {
            Ok(Ok(keys)) => self.install(keys),
            Ok(Err(error)) => self.warn_once(error.to_string()),
            Err(error) => self.warn_once(error.to_string()),
        }
    }

    fn install(&self, keys: Keys) {
        *self.inner.last_error.locked() = None;
        let mut current = self.inner.keys.locked();
        if current.ids() != keys.ids() {
            tracing::info!(keys = ?keys.ids(), "the cluster secret has changed");
            *current = Arc::new(keys);
        }
    }

    fn warn_once(&self, text: String) {
        let mut last_error = self.inner.last_error.locked();
        if last_error.as_ref() != Some(&text) {
            tracing::warn!(
                error = text,
                "cannot reload the cluster secret; the previous keys stay in use"
            );
            *last_error = Some(text);
        }
    }
}

impl fmt::Debug for ClusterSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterSecret").field("keys", &self.key_ids()).finish_non_exhaustive()
    }
}

/// Whether more users may read a file than necessary. If it belongs to another user, as in a volume
/// of Kubernetes, this process needs the permission of the group.
fn is_too_open(is_own: bool, mode: u32) -> bool {
    mode & if is_own { OTHERS } else { WORLD } != 0
}

fn parse(path: &Path, bytes: &[u8]) -> Result<Keys, SecretError> {
    let malformed = |text| SecretError::Malformed { path: path.to_owned(), text };
    if bytes.len() as u64 > SECRET_FILE_BYTES_MAX {
        return Err(malformed(format!("more than {SECRET_FILE_BYTES_MAX} bytes")));
    }
    Keys::parse(bytes).map_err(|error| malformed(error.to_string()))
}

/// The bytes of a file, and its metadata.
pub(super) fn read_bytes(path: &Path) -> Result<(Zeroizing<Vec<u8>>, Metadata), SecretError> {
    let unreadable = |source| SecretError::Unreadable { path: path.to_owned(), source };
    let malformed = |text| SecretError::Malformed { path: path.to_owned(), text };
    // Checked before opening: opening a pipe would block, and a pipe can be read only once.
    let metadata = std::fs::metadata(path).map_err(unreadable)?;
    if !metadata.is_file() {
        return Err(malformed("it is not a regular file".to_owned()));
    }
    let file = File::open(path).map_err(unreadable)?;
    // Allocated at once, because growing would leave copies of the keys in memory.
    let limit = PEM_FILE_BYTES_MAX + 1;
    let mut bytes = Zeroizing::new(Vec::with_capacity(metadata.len().min(limit) as usize + 1));
    file.take(limit).read_to_end(&mut bytes).map_err(unreadable)?;
    if bytes.len() as u64 == limit {
        return Err(malformed(format!("more than {PEM_FILE_BYTES_MAX} bytes")));
    }
    if bytes.starts_with("\u{feff}".as_bytes()) {
        bytes.drain(..3);
    }
    Ok((bytes, metadata))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn group_may_read_the_file_of_another_user() {
        assert!(is_too_open(true, 0o100_640) && !is_too_open(true, 0o100_600));
        assert!(is_too_open(false, 0o100_444) && !is_too_open(false, 0o100_440));
    }
}
