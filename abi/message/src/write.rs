//! Writes a message: first the fixed part, then the content of its spans and lists.

use alloc::vec::Vec;
use core::mem::offset_of;
use zepto_abi::plugin as abi;

/// A message that is being written. If a size does not fit into 32 bits, no reader accepts it.
#[derive(Debug)]
pub struct Writer(Vec<u8>);

fn u32_of(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

impl Writer {
    /// Begins a message of one kind. Its fixed part has `size` bytes, all zero.
    pub fn new(kind: u32, size: usize) -> Self {
        Self::over(Vec::new(), kind, size)
    }

    /// The same in a buffer that is reused.
    pub fn over(mut bytes: Vec<u8>, kind: u32, size: usize) -> Self {
        bytes.clear();
        bytes.resize(size, 0);
        let mut writer = Self(bytes);
        writer.u32(offset_of!(abi::Msg, struct_size), u32_of(size));
        writer.u32(offset_of!(abi::Msg, kind), kind);
        writer
    }

    fn put(&mut self, at: usize, bytes: &[u8]) {
        if let Some(field) = self.0.get_mut(at..at + bytes.len()) {
            field.copy_from_slice(bytes);
        }
    }

    /// Sets a number of 8 bits.
    pub fn u8(&mut self, at: usize, value: u8) {
        self.put(at, &[value]);
    }

    /// Sets a number of 16 bits.
    pub fn u16(&mut self, at: usize, value: u16) {
        self.put(at, &value.to_le_bytes());
    }

    /// Sets a number of 32 bits.
    pub fn u32(&mut self, at: usize, value: u32) {
        self.put(at, &value.to_le_bytes());
    }

    /// Sets a number of 64 bits.
    pub fn u64(&mut self, at: usize, value: u64) {
        self.put(at, &value.to_le_bytes());
    }

    /// Appends bytes, and sets the span that leads to them.
    pub fn bytes(&mut self, at: usize, bytes: &[u8]) {
        self.u32(at + offset_of!(abi::Span, off), u32_of(self.0.len()));
        self.u32(at + offset_of!(abi::Span, len), u32_of(bytes.len()));
        self.0.extend_from_slice(bytes);
    }

    /// Appends a message with the alignment that it needs, and sets the span.
    pub fn message(&mut self, at: usize, bytes: &[u8]) {
        self.align();
        self.bytes(at, bytes);
    }

    /// Appends a list whose elements are all zero, and sets the field that leads to it. Returns the
    /// offset of the first element.
    pub fn list(&mut self, at: usize, count: usize, stride: usize) -> usize {
        let begin = self.begin_list(at, count, stride);
        self.0.resize(begin + count * stride, 0);
        begin
    }

    /// Appends a list of finished elements, and sets the field that leads to it.
    pub(crate) fn list_of<const STRIDE: usize>(&mut self, at: usize, elements: &[[u8; STRIDE]]) {
        self.begin_list(at, elements.len(), STRIDE);
        self.append(elements.as_flattened());
    }

    /// Appends bytes, whose spans the caller sets.
    pub(crate) fn append(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    fn begin_list(&mut self, at: usize, count: usize, stride: usize) -> usize {
        self.align();
        let begin = self.0.len();
        self.u32(at + offset_of!(abi::List, off), u32_of(begin));
        self.u32(at + offset_of!(abi::List, count), u32_of(count));
        self.u32(at + offset_of!(abi::List, stride), u32_of(stride));
        begin
    }

    fn align(&mut self) {
        self.0.resize(self.0.len().next_multiple_of(8), 0);
    }

    /// Completes the message and returns its bytes.
    pub fn finish(mut self) -> Vec<u8> {
        let total = u32_of(self.0.len());
        self.u32(offset_of!(abi::Msg, total_size), total);
        self.0
    }
}
