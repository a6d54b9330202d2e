//! Errors from loading a plugin, each with a code that scripts may compare, and from commands to a
//! running plugin.

use crate::manager::NoReply;
use std::path::PathBuf;

/// An error from loading a plugin. Nothing was changed.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LoadError {
    /// The file cannot be read, or must not be used.
    #[error("ZP-LOAD-000 {}: {text}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The reason.
        text: String,
    },
    /// The file does not have the configured hash.
    #[error("ZP-LOAD-001 sha256 mismatch: the file has {found}, the configuration {wanted}")]
    Hash {
        /// The hash of the file.
        found: String,
        /// The configured hash.
        wanted: String,
    },
    /// The file is not a plugin.
    #[error("ZP-LOAD-002 not a zepto plugin: {0}")]
    NotAPlugin(String),
    /// It needs another version of the plugin ABI.
    #[error("ZP-LOAD-003 {0}")]
    Version(String),
    /// Its kind is unknown to this host, or not allowed here.
    #[error("ZP-LOAD-004 {0}")]
    Kind(String),
    /// It needs capabilities that are not granted.
    #[error("ZP-LOAD-005 {0}")]
    NotGranted(String),
    /// It is native code, which is not allowed.
    #[error(
        "ZP-LOAD-006 a native plugin has all rights of zepto-host: add --allow-native if you trust \
                  it, or build it for wasm32"
    )]
    NativeNotAllowed,
    /// It cannot be linked, compiled or instantiated.
    #[error("ZP-LOAD-007 {0}")]
    Link(String),
    /// The plugin did not open.
    #[error("ZP-LOAD-008 the plugin did not open: {0}")]
    Open(String),
    /// The same file failed before.
    #[error("ZP-LOAD-009 this file failed before and is in quarantine for ten minutes: {0}")]
    Quarantined(String),
    /// An error of the operating system.
    #[error("ZP-LOAD-010 {0}")]
    System(String),
}

impl LoadError {
    /// Whether the file itself is the cause, so that it would fail again.
    pub(crate) fn is_caused_by_file(&self) -> bool {
        matches!(
            self,
            Self::NotAPlugin(_) | Self::Version(_) | Self::Kind(_) | Self::Link(_) | Self::Open(_)
        )
    }
}

/// Why a running plugin was not replaced or configured, or its answer not confirmed.
#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    /// The node runs no plugin at all.
    #[error("this node has no plugins")]
    NoPlugins,
    /// The node runs only plugins with other names.
    #[error("no plugin is named {name:?}; this node has {}", known.join(", "))]
    UnknownPlugin {
        /// The requested name.
        name: String,
        /// The names of the node's plugins.
        known: Vec<String>,
    },
    /// The command is for discovery, which the node does not use.
    #[error("this node has no discovery plugin")]
    NoDiscovery,
    /// The plugin was added to the configuration after the node's start.
    #[error("a new plugin needs a restart")]
    NotStarted,
    /// A reload must not replace the deployed version of this plugin.
    #[error(
        "{0} runs a deployed version; replace it with `zepto-host plugin deploy`, or end that \
         with `zepto-host plugin deploy --undo {0}`"
    )]
    Deployed(String),
    /// The requested version does not load or open.
    #[error(transparent)]
    Load(#[from] LoadError),
    /// The task that compiles the module panicked or was cancelled.
    #[error(transparent)]
    Compiler(#[from] tokio::task::JoinError),
    /// The new version failed at its first event, for this reason.
    #[error("rolled back at once: {0}")]
    RolledBack(String),
    /// The earlier version did not stay in service; with the plugin's last error.
    #[error("it failed at once: {0}")]
    EarlierVersionFailed(String),
    /// The plugin takes a configuration only when it opens.
    #[error("it does not handle ZP_EV_CONFIG; restart the node")]
    NotConfigurable,
    /// The plugin is down, or did not accept the configuration.
    #[error(transparent)]
    NoReply(#[from] NoReply),
    /// The manager ended before it answered the command.
    #[error("the plugin is stopping")]
    Stopping,
    /// The manager had ended before the command was sent.
    #[error("the plugin has been stopped")]
    Stopped,
}

/// An error with its cause. Those of hyper and of the dynamic linker name only the step that has
/// failed.
pub(crate) fn with_cause(error: &dyn core::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"))
}
