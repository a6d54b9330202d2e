//! Fuzz targets: one function `fn(&[u8])` for each decoder of zepto, which accepts any bytes.
//!
//! A target panics if its decoder panics or breaks another rule: decoded values can be encoded and
//! decoded again, the size of the pieces changes nothing, every call makes progress, and an error
//! changes no state. Each [`Target`] also limits how much memory an input may allocate.
//!
//! Targets do not depend on a fuzzer. The tests of this crate run them on seeds and thousands of
//! mutations, the program `fuzz` on any number of mutations, and cargo-fuzz with the help of
//! coverage (`cargo-fuzz/README.md`). Code creates the seeds, so that they follow the formats.
//! Inputs that once failed are files in `regressions/`.
//!
//! Invariant: the product does not depend on this crate, and a target depends only on its input.
#![deny(unsafe_code)]

pub mod access;
pub mod bytes;
pub mod chunk;
pub mod config;
pub mod credentials;
pub mod csv;
pub mod dbn;
pub mod entry;
pub mod fetch;
pub mod frame;
pub mod grant;
pub mod header_json;
pub mod heartbeat;
pub mod hello;
pub mod image;
pub mod itch;
pub mod journal;
pub mod json;
pub mod lane;
pub mod line_protocol;
pub mod mailbox_receiver;
pub mod mailbox_sender;
pub mod message;
pub mod mutate;
pub mod parquet;
pub mod plugin_file;
pub mod plugin_message;
pub mod position;
pub mod reading;
pub mod rows;
pub mod runner;
pub mod slot;
pub mod subscriber;
pub mod ucx_address;
pub mod ucx_message;

/// A decoder under test.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// The name on the command line.
    pub name: &'static str,
    /// Decodes any bytes. Panics if the decoder is wrong.
    pub run: fn(&[u8]),
    /// Valid inputs, from which mutations are made.
    pub seeds: fn() -> Vec<Vec<u8>>,
    /// Bytes that a run may allocate for any input, for example for buffers.
    pub bytes_fixed: usize,
    /// Bytes that a run may allocate for each byte of its input. A run decodes more than once.
    pub bytes_per_byte: usize,
}

impl Target {
    /// Bytes that a run may allocate for an input of this length.
    pub fn bytes_allowed(&self, input_bytes: usize) -> usize {
        self.bytes_fixed + self.bytes_per_byte * input_bytes
    }
}

/// Every target, by name.
pub const TARGETS: [Target; 32] = [
    chunk::TARGET,
    access::TARGET,
    config::TARGET,
    credentials::TARGET,
    csv::TARGET,
    dbn::TARGET,
    entry::TARGET,
    fetch::TARGET,
    frame::TARGET,
    grant::TARGET,
    header_json::TARGET,
    heartbeat::TARGET,
    hello::TARGET,
    image::TARGET,
    itch::TARGET,
    journal::TARGET,
    json::TARGET,
    lane::TARGET,
    line_protocol::TARGET,
    mailbox_receiver::TARGET,
    mailbox_sender::TARGET,
    message::TARGET,
    parquet::TARGET,
    plugin_file::TARGET,
    plugin_message::TARGET,
    position::TARGET,
    reading::TARGET,
    rows::TARGET,
    slot::TARGET,
    subscriber::TARGET,
    ucx_message::TARGET,
    ucx_address::TARGET,
];
