//! Runs a decoder on the thread of its feed, without a manager: it has nothing to wait for.
//!
//! Invariant: an instance learns only its configuration and its bytes. It has no grants, its clocks
//! stand still, and it shares no variables with another, so a Wasm module gives the same replies
//! whenever it gets the same bytes.

use crate::config::Limits;
use crate::context::{Effect, Partitions, Setting, new_generation};
use crate::error::LoadError;
use crate::file::PluginFile;
use crate::instance::Fault;
use crate::kv::Kv;
use crate::loader::{Loaded, Loader};
use crate::runner::{Delivered, Delivery, Opening, Runner};
use crate::verdict::{capability_names, kind_names};
use core::time::Duration;
use std::sync::Arc;
use zepto_abi::plugin::{EV_INPUT, KIND_DECODER, PluginStatus};
use zepto_core::env::Env;
use zepto_core::limits::{
    PLUGIN_EVENT_MS_MAX, PLUGIN_MEMORY_MAX, PLUGIN_MESSAGE_BYTES_MAX, PLUGIN_NODES_DEFAULT,
};
use zepto_core::size::Size;
use zepto_core::time::Nanos;
use zepto_message::{Info, Input};

/// The default limits of a decoder: the highest. It may hold all open orders of an exchange, and no
/// node waits for it.
pub const LIMITS: Limits = Limits {
    memory: Size(PLUGIN_MEMORY_MAX),
    event: Duration::from_millis(PLUGIN_EVENT_MS_MAX),
    message: Size(PLUGIN_MESSAGE_BYTES_MAX),
    nodes: PLUGIN_NODES_DEFAULT,
};

/// Why a decoder does not open, or gives no reply.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    /// It does not open.
    #[error(transparent)]
    Load(#[from] LoadError),
    /// It has trapped, or exceeded its deadline.
    #[error(transparent)]
    Fault(#[from] Fault),
    /// A handler has failed, with this text.
    #[error("{0}")]
    Failed(String),
    /// A handler has succeeded without a reply.
    #[error("it has not replied to ZP_EV_INPUT within the handler{0}")]
    NoReply(String),
    /// A handler has set a timer, which would never fire.
    #[error("it has set a timer, but a decoder has none")]
    Timer,
}

/// Clocks that stand still, and the one seed that the runtime of a language may ask for.
struct Still;

impl Env for Still {
    fn now(&self) -> Nanos {
        Nanos(0)
    }

    fn wall_ns(&self) -> u64 {
        0
    }

    fn random(&self) -> u64 {
        0x7a65_7074_6f5f_6463
    }
}

/// A loaded decoder with its configuration.
pub struct Decoder {
    loader: Arc<Loader>,
    loaded: Loaded,
    setting: Setting,
    config: String,
}

impl Decoder {
    /// Loads a decoder, and checks that it takes its configuration: JSON, or empty. The loader's
    /// ticker must run for as long as the decoder is used.
    ///
    /// # Errors
    /// The file is refused, is no decoder, or does not open.
    pub fn load(
        loader: Arc<Loader>,
        file: &PluginFile,
        config: String,
        limits: Limits,
    ) -> Result<Self, DecodeError> {
        let setting = Setting {
            name: PluginFile::stem(&file.path),
            node_id: String::new(),
            grants: Arc::default(),
            limits,
            env: Arc::new(Still),
            waker: Arc::new(|| {}),
            partitions: Partitions::default(),
        };
        check(&loader.examine(file, &setting)?.0)?;
        let loaded = loader.load(file, &setting)?;
        let decoder = Self { loader, loaded, setting, config };
        decoder.open()?;
        Ok(decoder)
    }

    /// Its descriptor.
    pub fn info(&self) -> &Info {
        &self.loaded.info
    }

    /// Opens and starts an instance.
    ///
    /// # Errors
    /// It does not open, or fails at its start.
    pub fn open(&self) -> Result<Decoding, DecodeError> {
        let loaded = self.loader.renew(&self.loaded)?;
        let mut runner =
            Runner::new(&loaded, self.setting.clone(), new_generation(), Kv::default())?;
        let opened = runner.open(&Opening { config: self.config.clone(), ..Opening::default() })?;
        let mut decoding = Decoding { runner: Some(runner), limits: self.setting.limits };
        reply_in(opened)?;
        let started = decoding.deliver(&Delivery::start())?;
        if started.status != Some(PluginStatus::Unsupported.code()) {
            reply_in(started)?;
        }
        Ok(decoding)
    }
}

/// Checks that a plugin is a decoder that can do without grants.
fn check(info: &Info) -> Result<(), LoadError> {
    if info.kinds & (1 << KIND_DECODER) == 0 {
        let kinds = kind_names(info.kinds).join(" and ");
        return Err(LoadError::Kind(format!("it is no decoder, but of the kind {kinds}")));
    }
    if info.caps != 0 {
        let needs = capability_names(info.caps).join(" and ");
        return Err(LoadError::NotGranted(format!(
            "it needs {needs}, but a decoder gets no grants"
        )));
    }
    Ok(())
}

/// An instance of a decoder. It is closed when it is dropped.
pub struct Decoding {
    /// `None` after a fault.
    runner: Option<Runner>,
    limits: Limits,
}

impl Decoding {
    /// The reply to some bytes, not yet checked.
    ///
    /// # Errors
    /// The handler has failed, or has not replied.
    pub fn decode(&mut self, input: &Input<'_>) -> Result<Vec<u8>, DecodeError> {
        let delivered = self.deliver(&Delivery::question(EV_INPUT, input.write()))?;
        let error = &delivered.error;
        let last =
            if error.is_empty() { String::new() } else { format!("; its last error: {error}") };
        reply_in(delivered)?.ok_or(DecodeError::NoReply(last))
    }

    fn deliver(&mut self, delivery: &Delivery) -> Result<Delivered, DecodeError> {
        let mut runner =
            self.runner.take().ok_or_else(|| DecodeError::Failed("it failed before".into()))?;
        let delivered = runner.deliver(delivery)?;
        self.runner = Some(runner);
        Ok(delivered)
    }
}

impl Drop for Decoding {
    fn drop(&mut self) {
        if let Some(runner) = self.runner.take() {
            runner.close(self.limits.open());
        }
    }
}

/// The reply of a handler that has succeeded, if it has given one.
fn reply_in(
    Delivered { status, effects, error, .. }: Delivered,
) -> Result<Option<Vec<u8>>, DecodeError> {
    let mut worst = status.unwrap_or(0);
    let mut reply = None;
    for effect in effects {
        // Without grants, the only other effects are those of timers.
        let Effect::Reply { status, bytes, .. } = effect else { return Err(DecodeError::Timer) };
        worst = worst.min(status);
        reply = Some(bytes);
    }
    match PluginStatus::from_code(worst) {
        _ if worst >= 0 => Ok(reply),
        _ if !error.is_empty() => Err(DecodeError::Failed(error)),
        Some(status) => Err(DecodeError::Failed(status.to_string())),
        None => Err(DecodeError::Failed(format!("status {worst}"))),
    }
}
