//! A plugin that turns the bytes of a feed into ticks.

use super::{CallError, Configured, Opened};
use crate::config::Limits;
use crate::file::PluginFile;
use crate::loader::Loader;
use crate::runner::Delivery;
use std::sync::Arc;
use zepto_abi::plugin::{EV_INPUT, KIND_DECODER};
use zepto_message::{Info, Input};

/// A loaded decoder with its configuration.
pub struct Decoder(Configured);

impl Decoder {
    /// Loads a decoder, and checks that it takes its configuration: JSON, or empty. The loader's
    /// ticker must run for as long as the decoder is used.
    ///
    /// # Errors
    /// The file is refused, is no decoder, or does not open.
    pub fn load(
        loader: Arc<Loader>,
        file: PluginFile,
        config: String,
        limits: Limits,
    ) -> Result<Self, CallError> {
        Configured::load(loader, &file, KIND_DECODER, config, limits).map(Self)
    }

    /// Its descriptor.
    pub fn info(&self) -> &Info {
        &self.0.loaded.info
    }

    /// Opens and starts an instance.
    ///
    /// # Errors
    /// It does not open, or fails at its start.
    pub fn open(&self) -> Result<Decoding, CallError> {
        self.0.open().map(Decoding)
    }
}

/// An instance of a decoder.
pub struct Decoding(Opened);

impl Decoding {
    /// The reply to some bytes, not yet checked.
    ///
    /// # Errors
    /// The handler has failed, or has not replied.
    pub fn decode(&mut self, input: &Input<'_>) -> Result<Vec<u8>, CallError> {
        self.0.ask("ZP_EV_INPUT", &Delivery::question(EV_INPUT, input.write()))
    }
}
