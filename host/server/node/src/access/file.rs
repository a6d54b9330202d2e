//! The access file: identities in TOML. It holds the hashes of their keys, which are secret.

use super::error::{AccessFileError, IdentityError};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use zepto_core::limits::{
    ACCESS_FILE_BYTES_MAX, IDENTITY_NAME_BYTES_MAX, IDENTITY_SYMBOLS_MAX, SECRET_KEYS_MAX,
};
use zepto_core::symbols::Symbols;
use zepto_core::tables::{TableRef, Tables};
use zepto_protocol::message::{Restriction, Role};
use zepto_protocol::real::random_128;
use zepto_rpc::secure::Key;

/// The name of every holder of the cluster secret.
pub(super) const NODE: &str = "node";
pub(super) const FORMAT: u32 = 1;

/// The content of an access file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AccessFile {
    /// The format version. It is required, so that a file which is empty while it is copied revokes
    /// nothing.
    format: u32,
    /// The identities by name.
    #[serde(default)]
    pub identities: BTreeMap<String, Entry>,
}

/// One identity. Its keys come last, so half an entry never has more rights than a whole one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Entry {
    /// What the identity may do.
    pub role: Role,
    /// As [`Restriction::symbols`].
    pub symbols: Option<Vec<String>>,
    /// As [`Restriction::tables`], also by name.
    pub tables: Option<Vec<TableRef>>,
    /// When the identity expires, in RFC 3339.
    #[serde(default, deserialize_with = "time")]
    pub expires: Option<String>,
    /// The users whose producers get shared memory, beside that of the node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unix_users: Vec<u32>,
    /// One of the alternative names of its certificates.
    pub certificate: Option<String>,
    /// The hashes of its keys, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keys: Vec<String>,
}

impl Default for AccessFile {
    fn default() -> Self {
        Self { format: FORMAT, identities: BTreeMap::new() }
    }
}

impl AccessFile {
    /// Reads the text of a file.
    ///
    /// # Errors
    /// It cannot be read, is too large, or is not a regular file.
    pub fn read(path: &Path) -> io::Result<String> {
        let metadata = std::fs::metadata(path)?;
        if !metadata.is_file() || metadata.len() > ACCESS_FILE_BYTES_MAX {
            let why = format!("it is not a regular file of up to {ACCESS_FILE_BYTES_MAX} bytes");
            return Err(io::Error::other(why));
        }
        std::fs::read_to_string(path)
    }

    /// Parses and checks a text.
    ///
    /// # Errors
    /// What is wrong, and where. It repeats no key.
    pub fn parse(text: &str) -> Result<Self, AccessFileError> {
        let file: Self = toml::from_str(text).map_err(|error| {
            let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            // Hide long words of the message, because they may be keys.
            let words = error.message().split(' ').map(|it| if it.len() < 32 { it } else { "..." });
            AccessFileError::Syntax {
                line: 1 + before.matches('\n').count(),
                message: Vec::from_iter(words).join(" "),
            }
        })?;
        file.check().map(|()| file)
    }

    /// The text of the file.
    ///
    /// # Errors
    /// A node would refuse it.
    pub fn print(&self) -> Result<String, AccessFileError> {
        self.check()?;
        let text = toml::to_string(self)?;
        match text.len() as u64 {
            ..=ACCESS_FILE_BYTES_MAX => Ok(text),
            _ => Err(AccessFileError::TooLarge),
        }
    }

    fn check(&self) -> Result<(), AccessFileError> {
        if self.format != FORMAT {
            return Err(AccessFileError::Format(self.format));
        }
        let mut proofs = BTreeSet::new();
        for (name, entry) in &self.identities {
            let mut own = entry.keys.iter().chain(&entry.certificate);
            let checked = if own.all(|proof| proofs.insert(comparable(proof))) {
                check_name(name).and_then(|()| entry.check())
            } else {
                Err(IdentityError::SharedProof)
            };
            checked.map_err(|source| AccessFileError::Identity { name: name.clone(), source })?;
        }
        Ok(())
    }
}

/// The form in which names of certificates and hashes of keys are compared. Only in a URI does case
/// matter.
pub(super) fn comparable(name: &str) -> String {
    if name.contains(':') { name.into() } else { name.to_ascii_lowercase() }
}

/// A time in quotes or without. A date is the beginning of its day in UTC.
fn time<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<String>, D::Error> {
    let text = match toml::Value::deserialize(from)? {
        toml::Value::String(text) => text,
        toml::Value::Datetime(time) => time.to_string(),
        _ => String::new(),
    };
    Ok(Some(if text.len() == "2030-01-31".len() { text + "T00:00:00Z" } else { text }))
}

fn check_name(name: &str) -> Result<(), IdentityError> {
    let is_valid = name.len() <= IDENTITY_NAME_BYTES_MAX
        && name.starts_with(char::is_alphanumeric)
        && name.chars().all(|it| it.is_alphanumeric() || "-_.@".contains(it));
    match name {
        NODE => Err(IdentityError::ReservedName),
        _ if is_valid => Ok(()),
        _ => Err(IdentityError::InvalidName),
    }
}

impl Entry {
    /// The symbols and tables to which the identity is limited. A name that no table has yet
    /// allows nothing.
    pub fn restriction(&self, known: &Tables) -> Restriction {
        let numbers = |all: &[TableRef]| all.iter().flat_map(|it| known.number_of(it)).collect();
        Restriction { symbols: self.symbols.clone(), tables: self.tables.as_deref().map(numbers) }
    }

    /// Whether the identity has expired. An unreadable expiry time counts as expired.
    pub fn has_expired(&self, now: Timestamp) -> bool {
        self.expires.as_ref().is_some_and(|end| !end.parse().is_ok_and(|end: Timestamp| now < end))
    }

    /// Gives the identity a new key, and returns it. The entry keeps only its hash.
    pub fn add_key(&mut self) -> String {
        let text = format!("{:032x}{:032x}", random_128(), random_128());
        self.keys.insert(0, hex::encode(Key::new(text.as_bytes()).hash()));
        text
    }

    /// The keys whose hashes are well-formed.
    pub fn valid_keys(&self) -> impl Iterator<Item = Key> + '_ {
        self.keys.iter().filter_map(|text| {
            let digits: Vec<u32> = text.chars().map(|it| it.to_digit(16)).collect::<Option<_>>()?;
            let digits: [u32; 64] = digits.try_into().ok()?;
            Some(Key::from_hash(core::array::from_fn(|at| {
                (digits[2 * at] << 4 | digits[2 * at + 1]) as u8
            })))
        })
    }

    fn check(&self) -> Result<(), IdentityError> {
        let rule = |holds: bool, broken| if holds { Ok(()) } else { Err(broken) };
        rule(self.certificate.is_some() || !self.keys.is_empty(), IdentityError::NoProof)?;
        rule(self.keys.len() <= SECRET_KEYS_MAX, IdentityError::TooManyKeys)?;
        rule(self.valid_keys().count() == self.keys.len(), IdentityError::InvalidKey)?;
        rule(self.role < Role::Node || self.keys.is_empty(), IdentityError::NodeWithKey)?;
        let is_name = |name: &String| {
            let is_dns = name.chars().all(|it| it.is_ascii_alphanumeric() || "-_.*".contains(it));
            let is_word = !name.contains(|it: char| it.is_whitespace() || it.is_control());
            !name.is_empty() && (is_dns || is_word && name.contains(['@', ':']))
        };
        rule(self.certificate.iter().all(is_name), IdentityError::InvalidCertificate)?;
        let is_time = self.expires.iter().all(|end| end.parse::<Timestamp>().is_ok());
        rule(is_time, IdentityError::InvalidExpiry)?;
        rule(
            self.restriction(&Tables::default()).is_none()
                || matches!(self.role, Role::Reader | Role::Producer),
            IdentityError::RestrictedRole,
        )?;
        let may_send = self.role >= Role::Producer;
        rule(self.unix_users.is_empty() || may_send, IdentityError::UnixUsersOfReader)?;
        let words = self.symbols.as_deref().unwrap_or_default();
        rule(words.len() <= IDENTITY_SYMBOLS_MAX, IdentityError::TooManySymbols)?;
        words.iter().try_for_each(|word| {
            Symbols::check(word)
                .map_err(|source| IdentityError::InvalidSymbol { word: word.clone(), source })?;
            let is_plain = !word.strip_suffix('*').unwrap_or(word).contains(['*', '?']);
            rule(is_plain, IdentityError::Pattern(word.clone()))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(lines: &str) -> String {
        format!("format = 1\n[identities.ann]\n{lines}\nkeys = [\"{}\"]\n", "ab".repeat(32))
    }

    #[test]
    fn half_a_file_grants_no_more_than_the_whole() {
        let lines = "role = 'reader'\nsymbols = ['ES*']\nexpires = 2030-01-01";
        let whole = AccessFile::parse(&text(lines)).unwrap();
        let printed = whole.print().unwrap();
        for part in (0..printed.len()).filter_map(|end| AccessFile::parse(&printed[..end]).ok()) {
            assert!(part.identities.is_empty() || part == whole, "{part:?}");
        }
    }

    #[test]
    fn mistakes_are_named_without_a_key() {
        let cases = [
            (text("role = 'reader'\nsymbol = ['ES']"), "line 4: unknown field `symbol`"),
            (text("role = 'operator'\ntables = [1]"), "only readers and producers"),
            (text("role = 'reader'\nsymbols = ['E*S']"), "neither a name nor a prefix"),
            (text("role = 'reader'\nexpires = 'soon'"), "write `expires`"),
            (text("role = 'reader'").replace("[\"", "\"").replace("\"]", "\""), "line 4"),
            (text("role = 'reader'").replace("ann", "node"), "the cluster secret"),
            (String::new(), "format"),
        ];
        for (text, words) in cases {
            let error = AccessFile::parse(&text).unwrap_err().to_string();
            assert!(error.contains(words) && !error.contains("abab"), "{error}");
        }
    }
}
