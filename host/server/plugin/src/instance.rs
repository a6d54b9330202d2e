//! One instance of a plugin, of either target.

use crate::context::{Context, clip};
use crate::native::NativeInstance;
use crate::wasm::WasmInstance;
use core::time::Duration;

/// Why an instance ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultKind {
    /// A trap or a panic.
    Trap,
    /// A call exceeded its deadline.
    Deadline,
    /// It violated the plugin interface.
    Broken,
    /// A call exceeded its deadline and cannot be interrupted: its thread is abandoned.
    Hung,
}

impl FaultKind {
    /// All kinds.
    pub const ALL: [Self; 4] = [Self::Trap, Self::Deadline, Self::Broken, Self::Hung];

    /// The label in metrics.
    pub const fn text(self) -> &'static str {
        match self {
            Self::Trap => "trap",
            Self::Deadline => "deadline",
            Self::Broken => "broken",
            Self::Hung => "hung",
        }
    }
}

/// The end of an instance. The host does not call it again.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{}: {text}", .kind.text())]
pub struct Fault {
    /// The kind of fault.
    pub kind: FaultKind,
    /// What happened, in one line that begins with the cause.
    pub text: String,
}

impl Fault {
    pub(crate) fn new(kind: FaultKind, text: String) -> Self {
        Self { kind, text: clip(text.as_bytes(), text.len()) }
    }
}

/// An instance of a plugin. One thread calls it, one call at a time.
pub enum Instance {
    /// In a sandbox.
    Wasm(Box<WasmInstance>),
    /// In this process, without a sandbox.
    Native(Box<NativeInstance>),
}

impl Instance {
    /// The host's state for this instance.
    #[inline]
    pub fn context(&mut self) -> &mut Context {
        match self {
            Self::Wasm(instance) => instance.context(),
            Self::Native(instance) => instance.context(),
        }
    }

    /// Opens the instance. Returns the plugin's handle, or a negative status.
    ///
    /// # Errors
    /// When the instance faults.
    pub fn open(&mut self, message: &[u8], within: Duration) -> Result<i64, Fault> {
        match self {
            Self::Wasm(instance) => instance.open(message, within),
            Self::Native(instance) => Ok(instance.open(message)),
        }
    }

    /// Delivers an event and returns the plugin's status.
    ///
    /// # Errors
    /// When the instance faults.
    #[inline]
    pub fn event(&mut self, message: &[u8], within: Duration) -> Result<i32, Fault> {
        match self {
            Self::Wasm(instance) => instance.event(message, within),
            Self::Native(instance) => Ok(instance.event(message)),
        }
    }

    /// Size of its memory in bytes; `None` for native code.
    pub fn memory_bytes(&self) -> Option<usize> {
        match self {
            Self::Wasm(instance) => Some(instance.memory_bytes()),
            Self::Native(_) => None,
        }
    }

    /// Closes the instance and returns the plugin's status.
    ///
    /// # Errors
    /// When the instance faults.
    pub fn close(&mut self, within: Duration) -> Result<i32, Fault> {
        match self {
            Self::Wasm(instance) => instance.close(within),
            Self::Native(instance) => Ok(instance.close()),
        }
    }
}
