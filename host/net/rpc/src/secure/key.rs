//! A key of the cluster secret: one line of text, and the keys derived from it.
//!
//! The text is hashed and not kept. Each purpose has its own key, derived from the hash and a label
//! with keyed BLAKE2s, so that one key reveals nothing about another. Logs and errors never contain
//! a key, only its id. The id is a hash, and safe to show only because the text cannot be guessed.

use std::fmt;
use std::sync::Arc;

use blake2::digest::consts::U32;
use blake2::digest::{KeyInit, Mac};
use blake2::{Blake2s256, Blake2sMac, Digest};
use zepto_core::limits::{SECRET_KEY_CHARACTERS_MAX, SECRET_KEY_CHARACTERS_MIN, SECRET_KEYS_MAX};
use zeroize::Zeroizing;

/// Bytes of a [`KeyId`].
pub(crate) const KEY_ID_BYTES: usize = 8;

/// Bytes of every derived key.
pub(crate) type KeyBytes = Zeroizing<[u8; 32]>;

/// Identifies a key without revealing it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyId(pub [u8; KEY_ID_BYTES]);

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", u64::from_be_bytes(self.0))
    }
}

impl fmt::Debug for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KeyId({self})")
    }
}

/// A key, with a derived key for each purpose.
#[derive(Clone)]
pub struct Key {
    id: KeyId,
    root: KeyBytes,
    session: KeyBytes,
}

impl Key {
    /// The key that a line of text stands for.
    pub fn new(text: &[u8]) -> Key {
        let mut hash = Blake2s256::new();
        hash.update(b"zepto cluster secret 1\0");
        hash.update(text);
        Self::from_hash(hash.finalize().into())
    }

    /// The key with this [hash](Self::hash).
    pub fn from_hash(hash: [u8; 32]) -> Key {
        let root: KeyBytes = Zeroizing::new(hash);
        let [i0, i1, i2, i3, i4, i5, i6, i7, ..] = *derive(&root, &[b"key id"]);
        let id = KeyId([i0, i1, i2, i3, i4, i5, i6, i7]);
        Key { id, session: derive(&root, &[b"session"]), root }
    }

    /// The hash of its text, which is all that a handshake needs. It is as secret as the text.
    pub fn hash(&self) -> &[u8; 32] {
        &self.root
    }

    /// Its id.
    pub fn id(&self) -> KeyId {
        self.id
    }

    /// The pre-shared key of the Noise handshake.
    pub(crate) fn session(&self) -> &[u8; 32] {
        &self.session
    }

    /// The key that signs the heartbeats of one cluster.
    pub(crate) fn heartbeat(&self, cluster: u128) -> KeyBytes {
        derive(&self.root, &[b"heartbeat", &cluster.to_le_bytes()])
    }
}

/// Compares hashes of the texts, so its time tells nothing about them.
impl PartialEq for Key {
    fn eq(&self, other: &Self) -> bool {
        derive(&self.root, &[b"comparison"]) == derive(&other.root, &[b"comparison"])
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Key").field("id", &self.id).finish_non_exhaustive()
    }
}

/// Why the text of a secret file is invalid. Lines are numbered from 1.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum KeysError {
    #[error("no key")]
    NoKey,
    #[error("{0} keys")]
    TooMany(usize),
    #[error("line {line}: a character that is not printable ASCII, or white space")]
    Character { line: usize },
    #[error("line {line}: {count} characters")]
    Length { line: usize, count: usize },
}

/// The keys of a file. The first one is used to connect and to sign; all are accepted.
/// A file with a certificate has none.
#[derive(Debug, Default)]
pub(crate) struct Keys(Vec<Arc<Key>>);

impl Keys {
    /// Reads one or two keys, one per line; empty lines and lines that begin with `#` are ignored.
    /// The error never contains what was read.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Keys, KeysError> {
        let mut keys = Vec::new();
        for (index, line) in bytes.split(|byte| *byte == b'\n').enumerate() {
            let line = line.trim_ascii();
            if line.is_empty() || line.starts_with(b"#") {
                continue;
            }
            check_line(line, index + 1)?;
            keys.push(Arc::new(Key::new(line)));
        }
        match keys.len() {
            0 => Err(KeysError::NoKey),
            1..=SECRET_KEYS_MAX => Ok(Keys(keys)),
            count => Err(KeysError::TooMany(count)),
        }
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<Key>> {
        self.0.iter()
    }

    pub(crate) fn ids(&self) -> Vec<KeyId> {
        self.all().map(|key| key.id()).collect()
    }
}

fn check_line(line: &[u8], number: usize) -> Result<(), KeysError> {
    if !line.iter().all(u8::is_ascii_graphic) {
        return Err(KeysError::Character { line: number });
    }
    let count = line.len();
    if (SECRET_KEY_CHARACTERS_MIN..=SECRET_KEY_CHARACTERS_MAX).contains(&count) {
        return Ok(());
    }
    Err(KeysError::Length { line: number, count })
}

fn derive(root: &KeyBytes, label: &[&[u8]]) -> KeyBytes {
    let root: &[u8; 32] = root;
    let mut mac: Blake2sMac<U32> = KeyInit::new(root.into());
    for part in label {
        mac.update(part);
    }
    Zeroizing::new(mac.finalize().into_bytes().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "an-old-key-of-32-characters-----";

    #[test]
    fn derived_keys_are_distinct() {
        let key = Key::new(TEXT.as_bytes());
        let all = [*key.root, *key.session, *key.heartbeat(1), *key.heartbeat(2)];
        for (index, one) in all.iter().enumerate() {
            assert!(!all[index + 1..].contains(one));
            assert_ne!(one[..8], key.id().0);
        }
        assert_eq!(Key::new(TEXT.as_bytes()).id(), key.id());
        assert_ne!(Key::new(b"another").id(), key.id());
    }

    #[test]
    fn key_text_is_never_shown() {
        let keys = Keys::parse(TEXT.as_bytes()).expect("valid");
        let shown = format!("{keys:?}");
        assert!(shown.contains("KeyId(") && !shown.contains("old-key"), "{shown}");
        let session = format!("{:?}", keys.0[0].session());
        assert!(!shown.contains(&session[1..20]), "{shown}");
        let error = Keys::parse(b"my password").expect_err("too short").to_string();
        assert!(!error.contains("password"), "{error}");
    }

    #[test]
    fn invalid_lines_are_reported_by_number() {
        let other = TEXT.replace("old", "new");
        let ids = |text: &str| Keys::parse(text.as_bytes()).map(|keys| keys.ids().len());
        assert_eq!(ids(TEXT), Ok(1));
        assert_eq!(ids(&format!("# old\r\n{TEXT}\r\n\n  # new\n  {other}\n\n")), Ok(2));
        let cases = [
            (String::new(), "no key"),
            ("# only this\n".into(), "no key"),
            (format!("{TEXT}\n{other}\n{TEXT}x"), "3 keys"),
            (TEXT[1..].into(), "line 1: 31 characters"),
            (format!("\n{}", "x".repeat(257)), "line 2: 257 characters"),
            (format!("{TEXT}\nmy key is {TEXT}"), "line 2: a character"),
            (format!("{TEXT}\u{e9}"), "line 1: a character"),
        ];
        for (text, error) in cases {
            assert!(ids(&text).expect_err(error).to_string().starts_with(error), "{error}");
        }
    }
}
