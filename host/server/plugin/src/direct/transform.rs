//! A plugin that derives ticks or rows from others, and whose state can be saved between batches.

use super::{CallError, Configured, Opened, messages_in};
use crate::config::Limits;
use crate::file::{PluginFile, Target};
use crate::loader::Loader;
use crate::runner::Delivery;
use crate::wasm::with_exported_globals;
use std::sync::Arc;
use zepto_abi::plugin::{EV_BATCH, EV_FIELDS, KIND_TRANSFORM, PluginStatus};

/// The refusals of calls after which output may be missing.
const LOSING: [&str; 4] = ["bad_address", "bad_handle", "too_big", "too_much"];

/// A loaded transform with its configuration.
pub struct Transform {
    plugin: Configured,
    file: PluginFile,
}

impl Transform {
    /// As [`Decoder::load`](super::Decoder::load).
    ///
    /// # Errors
    /// The file is refused, is no transform, or does not open.
    pub fn load(
        loader: Arc<Loader>,
        file: PluginFile,
        config: String,
        limits: Limits,
    ) -> Result<Self, CallError> {
        let code = match file.target {
            Target::Wasm => PluginFile::of(&file.path, with_exported_globals(&file.bytes)?.into())?,
            Target::Native => file.clone(),
        };
        Ok(Self { plugin: Configured::load(loader, &code, KIND_TRANSFORM, config, limits)?, file })
    }

    /// The file that it was loaded from.
    pub fn file(&self) -> &PluginFile {
        &self.file
    }

    /// Its configuration: JSON, or empty.
    pub fn config(&self) -> &str {
        &self.plugin.config
    }

    /// Opens and starts an instance for an input with some fields, which are text.
    ///
    /// # Errors
    /// It does not open, or refuses the input.
    pub fn open(&self, input_fields: &str) -> Result<Transforming, CallError> {
        let mut instance = self.plugin.open()?;
        let question = Delivery::question(EV_FIELDS, input_fields.into());
        let fields = String::from_utf8_lossy(&instance.ask("ZP_EV_FIELDS", &question)?).into();
        Ok(Transforming { instance, fields, state_version: self.plugin.loaded.info.state_version })
    }
}

/// An instance of a transform.
pub struct Transforming {
    instance: Opened,
    fields: String,
    state_version: u32,
}

impl Transforming {
    /// The fields of its output as text, not yet checked.
    pub fn fields(&self) -> &str {
        &self.fields
    }

    /// The batches that it emits for one, not yet checked.
    ///
    /// # Errors
    /// The handler has failed, or the host has refused some of its output.
    pub fn transform(&mut self, batch: Vec<u8>) -> Result<Vec<Vec<u8>>, CallError> {
        let delivered = self.instance.deliver(&Delivery::notice(EV_BATCH, 0, 0, batch))?;
        // The plugin may have ignored the status of a call.
        if !delivered.error.is_empty() {
            let refusals = self.instance.runner()?.tally().refusals;
            if LOSING.iter().any(|reason| refusals.contains_key(reason)) {
                return Err(CallError::Failed(delivered.error));
            }
        }
        messages_in(delivered)
    }

    /// Its state: all that a Wasm module has, or what native code exports.
    ///
    /// # Errors
    /// Native code does not export its state.
    pub fn save(&mut self) -> Result<Vec<u8>, CallError> {
        if let Some(image) = self.instance.runner()?.image() {
            return Ok(image);
        }
        let delivered = self.instance.deliver(&Delivery::export_state())?;
        let why = match messages_in(delivered).map(|mut replies| replies.pop()) {
            Ok(Some(state)) => return Ok(state),
            Ok(None) => PluginStatus::Unsupported.to_string(),
            Err(error) => error.to_string(),
        };
        Err(CallError::NotSaved(format!(
            "native code has to answer ZP_EV_EXPORT_STATE ({why}); a Wasm module need not"
        )))
    }

    /// Gives a new instance the state that one of the same file and configuration has saved.
    ///
    /// # Errors
    /// The state exceeds its memory, or native code refuses it.
    pub fn restore(&mut self, state: &[u8]) -> Result<(), CallError> {
        if let Some(restored) = self.instance.runner()?.restore(state) {
            return Ok(restored?);
        }
        let question = Delivery::import_state(self.state_version, state.into());
        self.instance.ask("ZP_EV_IMPORT_STATE", &question).map(drop)
    }
}
