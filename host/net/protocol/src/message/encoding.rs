//! Messages as bytes: one byte for the version of the encoding, and CBOR with named fields.
//!
//! A release can add to the messages, and still run beside the one before:
//!
//! * **A field of an answer** is skipped by a reader that does not know it. Give it a default.
//! * **An option of a request** changes the answer, so a node that does not know it refuses the
//!   request. Leave it out while it has its default, with `skip_serializing_if`.
//! * **A hint** only helps a node, which skips it if it does not know it. Its name begins with
//!   `hint_`.
//! * **A request** that a node does not know is refused.
//!
//! An option or a hint for a request without named fields goes into the [`Envelope`].

use super::{ReadAnswer, Request, Response};
use cbor4ii::core::dec::Read as _;
use cbor4ii::core::utils::SliceReader;
use cbor4ii::serde::DecodeError;
use core::convert::Infallible;
use core::fmt;
use serde::de::{DeserializeOwned, Error as _, IgnoredAny, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_ignored::Path;
use zepto_core::limits::INTERN_BATCH_MAX;

/// Version of the encoding: the first byte of every message.
pub const VERSION: u8 = 5;

/// The start of the name of a field that a node may skip.
const HINT: &str = "hint_";
/// Room for a small message, and for all of a page but its ticks.
const SMALL_BYTES: usize = 512;
/// The most characters that an error repeats of a name in a message.
const NAME_CHARACTERS_MAX: usize = 100;

/// Why bytes are not a message of this version.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MessageError {
    /// There are no bytes.
    #[error("empty message")]
    Empty,
    /// The message has another version.
    #[error("the message has version {0}, this program reads version {VERSION}")]
    Version(u8),
    /// The bytes are not one value of CBOR.
    #[error("malformed message: {0}")]
    Malformed(&'static str),
    /// The message has something that this program does not know.
    #[error(
        "zepto {release} does not understand the message: {0}",
        release = env!("CARGO_PKG_VERSION")
    )]
    NotUnderstood(String),
}

/// The top of every message.
#[derive(Serialize, Deserialize)]
struct Envelope<M> {
    body: M,
}

type Reader<'a> = cbor4ii::serde::Deserializer<SliceReader<'a>>;

/// Encodes a message.
pub fn encode<M: Serialize>(message: &M) -> Vec<u8> {
    encode_with_room(0, message)
}

fn encode_with_room<M: Serialize>(large_bytes: usize, body: &M) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(SMALL_BYTES + large_bytes);
    bytes.push(VERSION);
    // Only a lack of memory fails here. The message is then empty, which the receiver reports.
    cbor4ii::serde::to_vec(bytes, &Envelope { body }).unwrap_or_default()
}

/// Decodes an answer, and skips the fields that this program does not know.
///
/// # Errors
/// The bytes have another version, are cut short or too long, or are not such a message.
pub fn decode<M: DeserializeOwned>(bytes: &[u8]) -> Result<M, MessageError> {
    read(bytes, |from| Envelope::deserialize(from))
}

/// Decodes a request. Of the fields that this program does not know, it skips only hints.
///
/// # Errors
/// As for [`decode`], or the request has an unknown option.
pub fn decode_request<M: DeserializeOwned>(bytes: &[u8]) -> Result<M, MessageError> {
    let mut option = None;
    let request = read(bytes, |from| {
        serde_ignored::deserialize(from, |skipped| match skipped {
            Path::Map { key, .. } if key.starts_with(HINT) => {}
            Path::Map { key, .. } => drop(option.get_or_insert(key)),
            other => drop(option.get_or_insert_with(|| other.to_string())),
        })
    })?;
    option.map_or(Ok(request), |name| Err(not_understood(&format!("unknown option `{name}`"))))
}

fn read<M>(
    bytes: &[u8],
    deserialize: impl FnOnce(&mut Reader<'_>) -> Result<Envelope<M>, DecodeError<Infallible>>,
) -> Result<M, MessageError> {
    let value = match bytes.split_first() {
        Some((&VERSION, value)) => value,
        Some((&version, _)) => return Err(MessageError::Version(version)),
        None => return Err(MessageError::Empty),
    };
    let mut reader = Reader::new(SliceReader::new(value));
    let Envelope { body } = deserialize(&mut reader).map_err(|error| explain(value, &error))?;
    let is_at_end = reader.into_inner().fill(1).is_ok_and(|rest| rest.as_ref().is_empty());
    if is_at_end { Ok(body) } else { Err(MessageError::Malformed("extra bytes at its end")) }
}

/// Tells a message of a later release from damaged bytes.
#[cold]
fn explain(value: &[u8], error: &DecodeError<Infallible>) -> MessageError {
    match (cbor4ii::serde::from_slice::<IgnoredAny>(value), error) {
        (Err(_), _) => MessageError::Malformed("it is cut short, or not CBOR"),
        // Without the list of all names that this program knows.
        (Ok(_), DecodeError::Custom(why)) => {
            not_understood(why.split(", expected one of").next().unwrap_or_default())
        }
        (Ok(_), _) => not_understood("a field has another type"),
    }
}

fn not_understood(what: &str) -> MessageError {
    MessageError::NotUnderstood(what.chars().take(NAME_CHARACTERS_MAX).collect())
}

// Generic code is compiled again in each crate that calls it, with the settings of that crate.
impl Request {
    /// Like [`encode`], but compiled in this crate.
    #[inline(never)]
    pub fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    /// Like [`decode_request`], but compiled in this crate.
    ///
    /// # Errors
    /// As for [`decode_request`].
    #[inline(never)]
    pub fn decode(bytes: &[u8]) -> Result<Self, MessageError> {
        decode_request(bytes)
    }
}

impl Response {
    /// Like [`encode`], but compiled in this crate.
    #[inline(never)]
    pub fn encode(&self) -> Vec<u8> {
        let large_bytes = match self {
            Self::Read(ReadAnswer::Step(Ok(page))) => {
                let chunks = page.chunks.iter().map(|it| it.bytes.len() + 32);
                let bars = page.bars.iter().map(|it| it.bars.bytes() + 64);
                page.block.bytes() + chunks.chain(bars).sum::<usize>()
            }
            Self::Fetched { page: Ok(page), .. } => page.chunks.len(),
            _ => 0,
        };
        encode_with_room(large_bytes, self)
    }

    /// Like [`decode`], but compiled in this crate.
    ///
    /// # Errors
    /// As for [`decode`].
    #[inline(never)]
    pub fn decode(bytes: &[u8]) -> Result<Self, MessageError> {
        decode(bytes)
    }
}

/// Checks the limit while names are read: a name costs its sender one byte, and the receiver a
/// hundred times as much.
pub(super) fn bounded_names<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<String>, D::Error> {
    struct Names;
    impl<'de> Visitor<'de> for Names {
        type Value = Vec<String>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            write!(f, "at most {INTERN_BATCH_MAX} names")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut from: A) -> Result<Vec<String>, A::Error> {
            let mut names = Vec::new();
            while let Some(name) = from.next_element()? {
                if names.len() == INTERN_BATCH_MAX {
                    return Err(A::Error::invalid_length(names.len() + 1, &self));
                }
                names.push(name);
            }
            Ok(names)
        }
    }
    from.deserialize_seq(Names)
}
