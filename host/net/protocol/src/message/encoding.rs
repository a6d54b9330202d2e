//! Messages as bytes: one byte for the version of the encoding, and postcard.

use super::{ReadAnswer, Request, Response};
use core::fmt;
use serde::de::{DeserializeOwned, Error as _, SeqAccess, Visitor};
use serde::{Deserializer, Serialize};
use zepto_core::decoding;
use zepto_core::limits::INTERN_BATCH_MAX;

/// Version of the encoding: the first byte of every message.
pub const VERSION: u8 = 4;

/// Why bytes are not a message of this version.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MessageError {
    /// There are no bytes.
    #[error("empty message")]
    Empty,
    /// The message has another version.
    #[error("the message has version {0}, this program reads version {VERSION}")]
    Version(u8),
    /// The message cannot be decoded.
    #[error("malformed message: {0}")]
    Malformed(String),
}

/// Encodes a message.
pub fn encode<M: Serialize>(message: &M) -> Vec<u8> {
    encode_into(Vec::new(), message)
}

fn encode_into<M: Serialize>(mut bytes: Vec<u8>, message: &M) -> Vec<u8> {
    bytes.push(VERSION);
    // Writing to a growing vector cannot fail for these types. If it did, the message would be
    // empty, which the receiver reports.
    postcard::serialize_with_flavor(message, bytes).unwrap_or_default()
}

/// Decodes a message.
///
/// # Errors
/// The bytes have another version, are cut short or too long, or are not a message.
pub fn decode<M: DeserializeOwned>(bytes: &[u8]) -> Result<M, MessageError> {
    match bytes.split_first() {
        None => Err(MessageError::Empty),
        Some((&VERSION, body)) => match decoding::take(body) {
            Ok((message, [])) => Ok(message),
            Ok(_) => Err(MessageError::Malformed("extra bytes at its end".into())),
            Err(error) => Err(MessageError::Malformed(error.to_string())),
        },
        Some((&version, _)) => Err(MessageError::Version(version)),
    }
}

// Generic code is compiled again in each crate that calls it, with the settings of that crate.
impl Request {
    /// Like [`encode`], but compiled in this crate.
    #[inline(never)]
    pub fn encode(&self) -> Vec<u8> {
        encode(self)
    }
}

impl Response {
    /// Like [`encode`], but compiled in this crate.
    #[inline(never)]
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Self::Read(ReadAnswer::Step(Ok(page))) => {
                encode_into(Vec::with_capacity(page.block.bytes() + 128), self)
            }
            Self::Read(ReadAnswer::Chunks(page, chunks)) => encode_into(
                Vec::with_capacity(
                    chunks.iter().map(|it| it.bytes.len() + 16).sum::<usize>()
                        + page.block.bytes()
                        + 128,
                ),
                self,
            ),
            Self::Read(ReadAnswer::Bars(_, all)) => {
                let bytes = all.iter().map(|it| it.bars.bytes() + 8).sum::<usize>();
                encode_into(Vec::with_capacity(bytes + 128), self)
            }
            _ => encode(self),
        }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::{Query, QueryKind, Request, SeriesQuery};
    use proptest::prelude::*;
    use zepto_store::query::{KindSet, TimeRange};

    #[test]
    fn excess_names_are_refused_early() {
        let request = |count| Request::Intern { names: vec![String::new(); count] };
        let most = request(INTERN_BATCH_MAX);
        assert_eq!(decode::<Request>(&encode(&most)), Ok(most));
        let more = decode::<Request>(&encode(&request(INTERN_BATCH_MAX + 1)));
        assert!(matches!(more, Err(MessageError::Malformed(_))));
    }

    #[test]
    fn truncated_messages_are_refused() {
        let request = Request::Query(Query {
            ask: QueryKind::Series {
                table: 3,
                symbol: "spot:BTCUSDT".into(),
                range: TimeRange { from_ns: 5, to_ns: 9 },
                of: SeriesQuery::Bars { interval_ns: 60, kinds: KindSet::TRADES, limit: 10 },
            },
            partial: true,
        });
        let bytes = encode(&request);
        assert_eq!(decode::<Request>(&bytes), Ok(request));
        for end in 0..bytes.len() {
            assert!(decode::<Request>(&bytes[..end]).is_err(), "cut at {end}");
        }
        let longer = [&bytes[..], &[0]].concat();
        assert!(matches!(decode::<Request>(&longer), Err(MessageError::Malformed(_))));
    }

    #[test]
    fn error_has_message_version() {
        assert_eq!(decode::<Request>(&[9, 0]), Err(MessageError::Version(9)));
        assert_eq!(decode::<Request>(&[]), Err(MessageError::Empty));
    }

    proptest! {
        #[test]
        fn arbitrary_message_decodes_or_fails(
            bytes in proptest::collection::vec(any::<u8>(), 0..200),
        ) {
            let mut bytes = bytes;
            if let Some(first) = bytes.first_mut() { *first = VERSION; }
            let _request = decode::<Request>(&bytes);
            let _response = decode::<Response>(&bytes);
        }
    }
}
