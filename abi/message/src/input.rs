//! Bytes for a decoder.

use crate::read::{Malformed, Message};
use crate::write::Writer;
use alloc::vec::Vec;
use core::mem::offset_of;
use zepto_abi::plugin::{self as abi, INPUT_END, MSG_BYTES};

/// The body of `EV_INPUT`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Input<'a> {
    /// The offset of `data` in the input.
    pub offset: u64,
    /// Decompressed bytes, from the first that the decoder has not consumed. They may end anywhere.
    pub data: &'a [u8],
    /// Whether no bytes follow.
    pub is_end: bool,
}

impl<'a> Input<'a> {
    /// Reads the message.
    ///
    /// # Errors
    /// The bytes are not such a message.
    pub fn read(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let fields = Message::expect(bytes, MSG_BYTES)?;
        Ok(Self {
            offset: fields.u64(offset_of!(abi::Input, offset)),
            data: fields.bytes(offset_of!(abi::Input, data))?,
            is_end: fields.u32(offset_of!(abi::Input, flags)) & INPUT_END != 0,
        })
    }

    /// Writes the message.
    pub fn write(&self) -> Vec<u8> {
        let mut writer = Writer::new(MSG_BYTES, size_of::<abi::Input>());
        writer.u64(offset_of!(abi::Input, offset), self.offset);
        writer.u32(offset_of!(abi::Input, flags), if self.is_end { INPUT_END } else { 0 });
        writer.bytes(offset_of!(abi::Input, data), self.data);
        writer.finish()
    }
}
