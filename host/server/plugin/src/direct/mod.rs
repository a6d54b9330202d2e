//! Runs a decoder or a transform on the thread of its caller, without a manager: it has nothing to
//! wait for.
//!
//! Invariant: an instance learns only its configuration and its input. It has no grants, its clocks
//! stand still, and it shares no variables with another, so a Wasm module gives the same output
//! whenever it gets the same input.

mod decoder;
mod transform;

pub use decoder::{Decoder, Decoding};
pub use transform::{Transform, Transforming};

use crate::config::Limits;
use crate::context::{Effect, Partitions, Setting, new_generation};
use crate::error::LoadError;
use crate::file::{PluginFile, Target};
use crate::instance::Fault;
use crate::kv::Kv;
use crate::loader::{Loaded, Loader};
use crate::runner::{Delivered, Delivery, Opening, Runner};
use crate::verdict::{capability_names, kind_names};
use core::time::Duration;
use std::sync::Arc;
use zepto_abi::plugin::{KIND_DECODER, KIND_TRANSFORM, PluginStatus};
use zepto_core::env::Env;
use zepto_core::limits::{
    PLUGIN_EVENT_MS_MAX, PLUGIN_MEMORY_MAX, PLUGIN_MESSAGE_BYTES_MAX, PLUGIN_NODES_DEFAULT,
};
use zepto_core::size::Size;
use zepto_core::time::Nanos;
use zepto_message::Info;

/// The bits of the kinds that run here, and in no node.
pub const KINDS: u32 = 1 << KIND_DECODER | 1 << KIND_TRANSFORM;

/// The default limits: the highest. An instance may hold all open orders of an exchange, and no
/// node waits for it.
pub const LIMITS: Limits = Limits {
    memory: Size(PLUGIN_MEMORY_MAX),
    event: Duration::from_millis(PLUGIN_EVENT_MS_MAX),
    message: Size(PLUGIN_MESSAGE_BYTES_MAX),
    nodes: PLUGIN_NODES_DEFAULT,
};

/// Why a plugin does not open, or gives no output.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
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
    #[error("it has not replied to {event} within the handler{last_error}")]
    NoReply {
        /// The name of the event.
        event: &'static str,
        /// A clause with the plugin's last error, or nothing.
        last_error: String,
    },
    /// A handler has set a timer, which would never fire.
    #[error("it has set a timer, but decoders and transforms have none")]
    Timer,
    /// The host cannot save the state of this code.
    #[error("its state cannot be saved: {0}")]
    NotSaved(String),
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

/// The setting of a plugin in a file.
pub fn setting(file: &PluginFile, limits: Limits) -> Setting {
    Setting {
        name: PluginFile::stem(&file.path),
        node_id: String::new(),
        grants: Arc::default(),
        limits,
        env: Arc::new(Still),
        waker: Arc::new(|| {}),
        partitions: Partitions::default(),
    }
}

/// A loaded plugin with its configuration.
struct Configured {
    loader: Arc<Loader>,
    loaded: Loaded,
    setting: Setting,
    config: String,
}

impl Configured {
    /// Loads a plugin that must be of a kind, and checks that it takes its configuration.
    fn load(
        loader: Arc<Loader>,
        file: &PluginFile,
        kind: u32,
        config: String,
        limits: Limits,
    ) -> Result<Self, CallError> {
        let setting = setting(file, limits);
        check(&loader.examine(file, &setting)?.0, kind)?;
        let loaded = loader.load(file, &setting)?;
        let plugin = Self { loader, loaded, setting, config };
        plugin.open()?;
        Ok(plugin)
    }

    /// Opens and starts an instance.
    fn open(&self) -> Result<Opened, CallError> {
        let loaded = self.loader.renew(&self.loaded)?;
        // A module keeps its handle in its memory, which a later process may restore.
        let generation = if loaded.target() == Target::Wasm { 0 } else { new_generation() };
        let mut runner = Runner::new(&loaded, self.setting.clone(), generation, Kv::default())?;
        let done = runner.open(&Opening { config: self.config.clone(), ..Opening::default() })?;
        let mut opened = Opened { runner: Some(runner), limits: self.setting.limits };
        messages_in(done)?;
        let started = opened.deliver(&Delivery::start())?;
        if started.status != Some(PluginStatus::Unsupported.code()) {
            messages_in(started)?;
        }
        Ok(opened)
    }
}

/// Checks that a plugin has a kind, and can do without grants.
fn check(info: &Info, kind: u32) -> Result<(), LoadError> {
    let wanted = kind_names(1 << kind).concat();
    if info.kinds & (1 << kind) == 0 {
        let kinds = kind_names(info.kinds).join(" and ");
        return Err(LoadError::Kind(format!("it is no {wanted}, but of the kind {kinds}")));
    }
    if info.caps != 0 {
        let needs = capability_names(info.caps).join(" and ");
        let text = format!("it needs {needs}, but a {wanted} gets no grants");
        return Err(LoadError::NotGranted(text));
    }
    Ok(())
}

/// An instance. It is closed when it is dropped.
struct Opened {
    /// `None` after a fault.
    runner: Option<Runner>,
    limits: Limits,
}

impl Opened {
    fn runner(&mut self) -> Result<&mut Runner, CallError> {
        self.runner.as_mut().ok_or_else(|| CallError::Failed("it failed before".into()))
    }

    fn deliver(&mut self, delivery: &Delivery) -> Result<Delivered, CallError> {
        let runner = self.runner()?;
        // No second ever passes, so each event gets the log lines of one.
        runner.renew_log_lines();
        Ok(runner.deliver(delivery).inspect_err(|_| self.runner = None)?)
    }

    /// The reply to the question that has this name in the header.
    fn ask(&mut self, event: &'static str, question: &Delivery) -> Result<Vec<u8>, CallError> {
        let delivered = self.deliver(question)?;
        let last_error = match delivered.error.as_str() {
            "" => String::new(),
            error => format!("; its last error: {error}"),
        };
        messages_in(delivered)?.pop().ok_or(CallError::NoReply { event, last_error })
    }
}

impl Drop for Opened {
    fn drop(&mut self) {
        if let Some(runner) = self.runner.take() {
            runner.close(self.limits.open());
        }
    }
}

/// The reply or the batches of a handler that has succeeded.
fn messages_in(
    Delivered { status, effects, error, .. }: Delivered,
) -> Result<Vec<Vec<u8>>, CallError> {
    let mut worst = status.unwrap_or(0);
    let mut messages = Vec::new();
    for effect in effects {
        match effect {
            Effect::Batch(bytes) => messages.push(bytes),
            Effect::Reply { status, bytes, .. } => {
                worst = worst.min(status);
                messages.push(bytes);
            }
            // Without grants, the only other effects are those of timers.
            _ => return Err(CallError::Timer),
        }
    }
    match PluginStatus::from_code(worst) {
        _ if worst >= 0 => Ok(messages),
        _ if !error.is_empty() => Err(CallError::Failed(error)),
        Some(status) => Err(CallError::Failed(status.to_string())),
        None => Err(CallError::Failed(format!("status {worst}"))),
    }
}
