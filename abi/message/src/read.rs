//! Reads a message: its fixed part, its spans and its lists.

use core::fmt;
use core::mem::offset_of;
use zepto_abi::plugin::{self as abi, PluginStatus};

/// Bytes of the header of every message.
const HEADER: usize = size_of::<abi::Msg>();

/// Why bytes are not a valid message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Malformed {
    /// The message is shorter than its header or than its declared size.
    Size,
    /// The message has another kind than expected.
    Kind(u32),
    /// This version does not know the flags or the mode.
    Flags(u32),
    /// A span leads outside the message.
    Span,
    /// A list leads outside the message, or its stride is zero.
    List,
    /// A text is not UTF-8.
    Text,
    /// A list has too many elements.
    TooMany {
        /// Number of elements.
        count: u32,
        /// Maximum number of elements.
        most: u32,
    },
}

impl Malformed {
    /// The status that the plugin gets.
    pub const fn status(self) -> PluginStatus {
        match self {
            Self::Flags(_) => PluginStatus::Unsupported,
            Self::TooMany { .. } => PluginStatus::TooBig,
            _ => PluginStatus::Invalid,
        }
    }
}

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Size => f.write_str("its sizes do not fit its bytes"),
            Self::Kind(kind) => write!(f, "a message of kind {kind:#x} does not belong here"),
            Self::Flags(flags) => write!(f, "flags {flags:#x} are not known here"),
            Self::Span => f.write_str("a span leaves the message"),
            Self::List => f.write_str("a list leaves the message, or has no stride"),
            Self::Text => f.write_str("text is not UTF-8"),
            Self::TooMany { count, most } => write!(f, "{count} elements, at most {most}"),
        }
    }
}

impl core::error::Error for Malformed {}

/// The fields of a message's fixed part, or of one element of a list.
#[derive(Clone, Copy, Debug)]
pub struct Fields<'a> {
    /// The whole message: offsets count from its first byte.
    message: &'a [u8],
    /// The bytes of the fields that the sender knows.
    own: &'a [u8],
}

impl<'a> Fields<'a> {
    /// The bytes of one field; zeros if the sender did not know it.
    #[inline(always)]
    fn array<const N: usize>(&self, offset: usize) -> [u8; N] {
        self.own.get(offset..).and_then(<[u8]>::first_chunk).copied().unwrap_or([0; N])
    }

    /// A number of 8 bits.
    #[inline]
    pub fn u8(&self, offset: usize) -> u8 {
        u8::from_le_bytes(self.array(offset))
    }

    /// A number of 16 bits.
    #[inline]
    pub fn u16(&self, offset: usize) -> u16 {
        u16::from_le_bytes(self.array(offset))
    }

    /// A number of 32 bits.
    #[inline]
    pub fn u32(&self, offset: usize) -> u32 {
        u32::from_le_bytes(self.array(offset))
    }

    /// A signed number of 32 bits.
    pub fn i32(&self, offset: usize) -> i32 {
        i32::from_le_bytes(self.array(offset))
    }

    /// A number of 64 bits.
    #[inline]
    pub fn u64(&self, offset: usize) -> u64 {
        u64::from_le_bytes(self.array(offset))
    }

    /// The bytes of a span, empty if it is absent.
    ///
    /// # Errors
    /// The span leads outside the message.
    #[inline]
    pub fn bytes(&self, offset: usize) -> Result<&'a [u8], Malformed> {
        let len = self.u32(offset + offset_of!(abi::Span, len)) as usize;
        if len == 0 {
            return Ok(&[]);
        }
        let off = self.u32(offset + offset_of!(abi::Span, off)) as usize;
        let end = off.checked_add(len).ok_or(Malformed::Span)?;
        self.message.get(off..end).ok_or(Malformed::Span)
    }

    /// The text of a span.
    ///
    /// # Errors
    /// The span leads outside the message, or the text is not UTF-8.
    pub fn text(&self, offset: usize) -> Result<&'a str, Malformed> {
        core::str::from_utf8(self.bytes(offset)?).map_err(|_| Malformed::Text)
    }

    /// A list with at most `most` elements.
    ///
    /// # Errors
    /// The list has more elements, leads outside the message, or has no stride.
    pub fn list(&self, offset: usize, most: u32) -> Result<List<'a>, Malformed> {
        let count = self.u32(offset + offset_of!(abi::List, count));
        if count == 0 {
            return Ok(List { message: self.message, off: 0, count: 0, stride: 0 });
        }
        if count > most {
            return Err(Malformed::TooMany { count, most });
        }
        let off = self.u32(offset + offset_of!(abi::List, off));
        let stride = self.u32(offset + offset_of!(abi::List, stride));
        let end = u64::from(off) + u64::from(count) * u64::from(stride);
        if stride == 0 || end > self.message.len() as u64 {
            return Err(Malformed::List);
        }
        Ok(List { message: self.message, off: off as usize, count, stride: stride as usize })
    }
}

/// A message whose declared sizes match its bytes.
#[derive(Clone, Copy, Debug)]
pub struct Message<'a>(Fields<'a>);

impl<'a> Message<'a> {
    /// Reads the header.
    ///
    /// # Errors
    /// The sizes do not match, or there are unknown flags.
    pub fn read(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let header = Fields { message: bytes, own: bytes.get(..HEADER).ok_or(Malformed::Size)? };
        let size = header.u32(offset_of!(abi::Msg, struct_size)) as usize;
        let total = header.u32(offset_of!(abi::Msg, total_size)) as usize;
        let message = bytes.get(..total).ok_or(Malformed::Size)?;
        if size < HEADER || size > total {
            return Err(Malformed::Size);
        }
        let flags = header.u32(offset_of!(abi::Msg, flags));
        if flags != 0 {
            return Err(Malformed::Flags(flags));
        }
        Ok(Self(Fields { message, own: &message[..size] }))
    }

    /// Reads the fixed part of a message that must have this kind.
    ///
    /// # Errors
    /// Those of [`Self::read`], and another kind.
    pub fn expect(bytes: &'a [u8], kind: u32) -> Result<Fields<'a>, Malformed> {
        let message = Self::read(bytes)?;
        if message.kind() != kind {
            return Err(Malformed::Kind(message.kind()));
        }
        Ok(message.fields())
    }

    /// The kind of the message.
    pub fn kind(&self) -> u32 {
        self.0.u32(offset_of!(abi::Msg, kind))
    }

    /// The fixed part.
    pub fn fields(&self) -> Fields<'a> {
        self.0
    }
}

/// A list whose elements are all inside the message.
#[derive(Clone, Copy, Debug)]
pub struct List<'a> {
    message: &'a [u8],
    off: usize,
    count: u32,
    stride: usize,
}

impl<'a> List<'a> {
    /// Number of elements.
    pub fn len(&self) -> usize {
        self.count as usize
    }

    /// Whether the list is empty.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The elements.
    #[inline]
    pub fn iter(&self) -> impl ExactSizeIterator<Item = Fields<'a>> + use<'a> {
        let Self { message, off, stride, .. } = *self;
        let all = message.get(off..off + self.len() * stride).unwrap_or_default();
        all.chunks_exact(stride.max(1)).map(move |own| Fields { message, own })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;
    use proptest::prelude::*;

    fn message(words: &[u32]) -> Vec<u8> {
        words.iter().flat_map(|word| word.to_le_bytes()).collect()
    }

    #[test]
    fn wrong_sizes_are_refused() {
        let read = |words: &[u32]| Message::read(&message(words)).map(|m| m.kind());
        assert_eq!(read(&[16, 16, 2, 0]), Ok(2));
        assert_eq!(read(&[15, 16, 2, 0]), Err(Malformed::Size), "less than a header");
        assert_eq!(read(&[20, 16, 2, 0]), Err(Malformed::Size), "more than the message");
        assert_eq!(read(&[16, 20, 2, 0]), Err(Malformed::Size), "more than there is");
        assert_eq!(read(&[16, 16, 2, 4]), Err(Malformed::Flags(4)));
        assert_eq!(read(&[16, 16, 2]), Err(Malformed::Size));
    }

    #[test]
    fn trailing_bytes_are_never_read() {
        // A span of one byte, directly after the 24 bytes of the message.
        let bytes = message(&[24, 24, 2, 0, 24, 1, 0xffff_ffff]);
        let fields = Message::expect(&bytes, 2).unwrap();
        assert_eq!(fields.bytes(16), Err(Malformed::Span));
    }

    #[test]
    fn missing_fields_read_as_zero() {
        let bytes = message(&[20, 24, 2, 0, 7, 9]);
        let fields = Message::expect(&bytes, 2).unwrap();
        assert_eq!((fields.u32(16), fields.u32(20), fields.u64(16)), (7, 0, 0));
        assert_eq!(fields.bytes(20), Ok(&[][..]));
    }

    #[test]
    fn overflowing_spans_and_lists_are_refused() {
        let span = |off, len| {
            let bytes = message(&[32, 32, 2, 0, off, len, 0, 0]);
            Message::expect(&bytes, 2).unwrap().bytes(16).map(<[u8]>::len)
        };
        assert_eq!(span(u32::MAX, 0), Ok(0), "absent");
        assert_eq!(span(24, 8), Ok(8));
        assert_eq!(span(u32::MAX - 3, 8), Err(Malformed::Span));
        assert_eq!(span(8, u32::MAX), Err(Malformed::Span));
        let list = |off, count, stride| {
            let bytes = message(&[32, 32, 2, 0, off, count, stride, 0]);
            Message::expect(&bytes, 2).unwrap().list(16, 1000).map(|list| list.len())
        };
        assert_eq!(list(16, 4, 4), Ok(4));
        assert_eq!(list(0, 0, 0), Ok(0));
        assert_eq!(list(16, 4, 5), Err(Malformed::List));
        assert_eq!(list(16, 1, 0), Err(Malformed::List), "no stride");
        assert_eq!(list(u32::MAX, 2, u32::MAX), Err(Malformed::List));
        assert_eq!(list(16, 1001, 4), Err(Malformed::TooMany { count: 1001, most: 1000 }));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(
            mut bytes in proptest::collection::vec(any::<u8>(), 0..200),
            sane in any::<bool>(), offset in 0usize..300,
        ) {
            if sane && bytes.len() >= 16 {
                let len = bytes.len() as u32;
                bytes[0..4].copy_from_slice(&len.to_le_bytes());
                bytes[4..8].copy_from_slice(&len.to_le_bytes());
                bytes[12..16].fill(0);
            }
            let Ok(message) = Message::read(&bytes) else { return Ok(()) };
            let fields = message.fields();
            let all = bytes.as_ptr_range();
            let inside = |part: &[u8]| part.is_empty() || all.contains(&part.as_ptr());
            prop_assert!(fields.bytes(offset).is_ok_and(inside) || fields.bytes(offset).is_err());
            if let Ok(list) = fields.list(offset, 64) {
                for element in list.iter() {
                    prop_assert!(element.bytes(0).map_or(true, inside));
                    let _ = (element.u8(1), element.u16(2), element.u32(4), element.u64(8));
                }
            }
        }
    }
}
