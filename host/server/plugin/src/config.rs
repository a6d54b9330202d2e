//! The configuration of one plugin, from the command line or from `[[plugins]]` in the file.

use crate::error::LoadError;
use crate::file::{PluginFile, Sha256};
use crate::grant::Grant;
use core::fmt;
use core::str::FromStr;
use core::time::Duration;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use zepto_core::limits::{
    PLUGIN_CONFIG_BYTES_MAX, PLUGIN_EVENT_MS_DEFAULT, PLUGIN_EVENT_MS_MAX, PLUGIN_GRANTS_MAX,
    PLUGIN_MEMORY_DEFAULT, PLUGIN_MEMORY_MAX, PLUGIN_MEMORY_MIN, PLUGIN_MESSAGE_BYTES_DEFAULT,
    PLUGIN_MESSAGE_BYTES_MAX, PLUGIN_NAME_BYTES_MAX, PLUGIN_NODES_DEFAULT, PLUGIN_NODES_MAX,
    PLUGIN_OPEN_MS, PLUGIN_RESTART_MS_MAX, PLUGIN_RESTART_MS_MIN, PLUGIN_RESTART_WINDOW_MS,
    PLUGIN_RESTARTS_MAX,
};
use zepto_core::size::Size;

/// Why the configuration of a plugin is invalid.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PluginConfigError {
    /// The value of `--plugin` is empty.
    #[error("--plugin needs a file")]
    NoFile,
    /// The name is empty, is too long, or has a forbidden character.
    #[error(
        "{name:?} is not a plugin name (1 to {PLUGIN_NAME_BYTES_MAX} letters, digits, - and _); \
         set a name with --plugin NAME={file}"
    )]
    Name {
        /// The rejected name.
        name: String,
        /// The plugin's file.
        file: PathBuf,
    },
    /// The plugin of this name has too many grants.
    #[error("{0}: at most {PLUGIN_GRANTS_MAX} grants")]
    TooManyGrants(String),
    /// The plugin's own configuration exceeds the size limit.
    #[error("{name}: the configuration has {bytes} bytes, at most {PLUGIN_CONFIG_BYTES_MAX}")]
    TooLarge {
        /// The plugin's name.
        name: String,
        /// The size of the JSON.
        bytes: usize,
    },
    /// A limit is out of range.
    #[error("{name}: {source}")]
    Limits {
        /// The plugin's name.
        name: String,
        /// The limit and its range.
        source: SettingError,
    },
}

/// Why [`Limits`] or an [`OnFailure`] policy are invalid.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum SettingError {
    /// This part of the limits is malformed or unknown.
    #[error("limit {0:?}: write mem=8MiB,event=50ms,msg=4MiB,nodes=10000")]
    Limit(String),
    /// A limit is too low or too high.
    #[error("limit {key}={value}{unit}: use {least}{unit} to {most}{unit}")]
    OutOfRange {
        /// The name of the limit.
        key: &'static str,
        /// The configured value.
        value: u64,
        /// The lowest valid value.
        least: u64,
        /// The highest valid value.
        most: u64,
        /// The suffix of all three numbers.
        unit: &'static str,
    },
    /// This part of the policy is malformed or unknown.
    #[error("on-failure {0:?}: write max=5/10m;backoff=1s..60s;then=keep-last|abort")]
    Policy(String),
    /// A duration is malformed or too long.
    #[error("{0:?} is not a duration of at most one day; write 50ms, 30s or 10m")]
    Duration(String),
    /// A size is malformed.
    #[error("{0}")]
    Size(<Size as FromStr>::Err),
}

/// One plugin of a node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PluginConfig {
    /// The name for grants, state and metrics. If it is empty, the file name is used.
    #[serde(default)]
    pub name: String,
    /// Its file, `.wasm` or `.so`.
    pub file: PathBuf,
    /// The only hash that the file may have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sha256: Option<Sha256>,
    /// Whether `zepto-host plugin deploy` may replace it.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub deploy: bool,
    /// What it may do.
    #[serde(default)]
    pub grants: Vec<Grant>,
    /// How much it may use.
    #[serde(default)]
    pub limits: Limits,
    /// What happens when it fails.
    #[serde(default)]
    pub on_failure: OnFailure,
    /// The plugin's own configuration, which it receives as JSON.
    #[serde(default, skip_serializing_if = "serde_json::Value::is_null")]
    pub config: serde_json::Value,
}

impl PluginConfig {
    /// A plugin without grants.
    pub fn of(name: String, file: PathBuf) -> Self {
        Self {
            name,
            file,
            sha256: None,
            deploy: false,
            grants: Vec::new(),
            limits: Limits::default(),
            on_failure: OnFailure::default(),
            config: serde_json::Value::Null,
        }
    }

    /// The keys that differ in other settings, and that a running plugin cannot change.
    pub(crate) fn fixed_keys_changed_in(&self, other: &Self) -> Vec<&'static str> {
        let Self { name: _, config: _, file, sha256, deploy, grants, limits, on_failure } = other;
        let all = [
            ("file", self.file != *file),
            ("sha256", self.sha256 != *sha256),
            ("deploy", self.deploy != *deploy),
            ("grants", self.grants != *grants),
            ("limits", self.limits != *limits),
            ("on_failure", self.on_failure != *on_failure),
        ];
        all.into_iter().filter_map(|(key, differs)| differs.then_some(key)).collect()
    }

    /// The name of the plugin.
    pub fn called(&self) -> String {
        if self.name.is_empty() { PluginFile::stem(&self.file) } else { self.name.clone() }
    }

    /// Its configuration as JSON; empty when there is none.
    pub fn json(&self) -> String {
        if self.config.is_null() { String::new() } else { self.config.to_string() }
    }

    /// Checks that the plugin may run a file with this hash.
    pub(crate) fn check_hash(&self, found: Sha256) -> Result<(), LoadError> {
        self.sha256.map_or(Ok(()), |pinned| pinned.check(found))
    }

    /// Checks all values.
    ///
    /// # Errors
    /// The first value that is wrong.
    pub fn check(&self) -> Result<(), PluginConfigError> {
        let name = self.called();
        let plain = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
        if name.is_empty() || name.len() > PLUGIN_NAME_BYTES_MAX || !name.chars().all(plain) {
            return Err(PluginConfigError::Name { name, file: self.file.clone() });
        }
        if self.grants.len() > PLUGIN_GRANTS_MAX {
            return Err(PluginConfigError::TooManyGrants(name));
        }
        let bytes = self.json().len();
        if bytes > PLUGIN_CONFIG_BYTES_MAX {
            return Err(PluginConfigError::TooLarge { name, bytes });
        }
        self.limits.check().map_err(|source| PluginConfigError::Limits { name, source })
    }
}

/// How much a plugin may use: `mem=8MiB,event=50ms,msg=4MiB,nodes=10000`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Memory of one instance. It does not limit native code.
    pub memory: Size,
    /// Time for one event.
    pub event: Duration,
    /// Bytes of one message in either direction.
    pub message: Size,
    /// Nodes in one answer.
    pub nodes: u32,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            memory: Size(PLUGIN_MEMORY_DEFAULT),
            event: Duration::from_millis(PLUGIN_EVENT_MS_DEFAULT),
            message: Size(PLUGIN_MESSAGE_BYTES_DEFAULT),
            nodes: PLUGIN_NODES_DEFAULT,
        }
    }
}

impl Limits {
    /// Time to open an instance, or to hand over its state: no less than for an event.
    pub fn open(&self) -> Duration {
        Duration::from_millis(PLUGIN_OPEN_MS).max(self.event)
    }

    fn check(&self) -> Result<(), SettingError> {
        let within = |key, value: u64, least: u64, most: u64, unit| {
            if (least..=most).contains(&value) {
                Ok(())
            } else {
                Err(SettingError::OutOfRange { key, value, least, most, unit })
            }
        };
        within("mem", self.memory.0, PLUGIN_MEMORY_MIN, PLUGIN_MEMORY_MAX, "")?;
        within("event", self.event.as_millis() as u64, 1, PLUGIN_EVENT_MS_MAX, "ms")?;
        within("msg", self.message.0, 4096, PLUGIN_MESSAGE_BYTES_MAX, "")?;
        within("nodes", self.nodes.into(), 1, PLUGIN_NODES_MAX.into(), "")
    }
}

impl FromStr for Limits {
    type Err = SettingError;

    fn from_str(text: &str) -> Result<Self, SettingError> {
        Self::default().changed(text)
    }
}

impl Limits {
    /// These limits, with those that a text such as `mem=16MiB` names changed.
    ///
    /// # Errors
    /// The text is malformed, or a limit is out of range.
    pub fn changed(self, text: &str) -> Result<Self, SettingError> {
        let mut limits = self;
        for part in text.split(',').filter(|part| !part.is_empty()) {
            let wrong = || SettingError::Limit(part.into());
            let (key, value) = part.split_once('=').ok_or_else(wrong)?;
            match key {
                "mem" => limits.memory = value.parse().map_err(SettingError::Size)?,
                "event" => limits.event = duration(value)?,
                "msg" => limits.message = value.parse().map_err(SettingError::Size)?,
                "nodes" => limits.nodes = value.parse().map_err(|_| wrong())?,
                _ => return Err(wrong()),
            }
        }
        limits.check()?;
        Ok(limits)
    }
}

impl fmt::Display for Limits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = self.event.as_millis();
        write!(f, "mem={},event={ms}ms,msg={},nodes={}", self.memory, self.message, self.nodes)
    }
}

/// What happens to a plugin that keeps failing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Then {
    /// Its last good answer stays in use.
    KeepLast,
    /// The node stops.
    Abort,
}

/// What happens when a plugin fails: `max=5/10m;backoff=1s..60s;then=keep-last`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OnFailure {
    /// Restarts within the window.
    pub restarts: u32,
    /// The time over which restarts are counted.
    pub window: Duration,
    /// The pause before the first restart.
    pub backoff_min: Duration,
    /// The longest pause before a restart.
    pub backoff_max: Duration,
    /// What happens after too many restarts.
    pub then: Then,
}

impl Default for OnFailure {
    fn default() -> Self {
        let ms = Duration::from_millis;
        Self {
            restarts: PLUGIN_RESTARTS_MAX as u32,
            window: ms(PLUGIN_RESTART_WINDOW_MS),
            backoff_min: ms(PLUGIN_RESTART_MS_MIN),
            backoff_max: ms(PLUGIN_RESTART_MS_MAX),
            then: Then::KeepLast,
        }
    }
}

impl FromStr for OnFailure {
    type Err = SettingError;

    fn from_str(text: &str) -> Result<Self, SettingError> {
        let mut policy = Self::default();
        for part in text.split(';').filter(|part| !part.is_empty()) {
            let wrong = || SettingError::Policy(part.into());
            match part.split_once('=') {
                Some(("max", value)) => {
                    let (count, window) = value.split_once('/').ok_or_else(wrong)?;
                    policy.restarts = count.parse().map_err(|_| wrong())?;
                    policy.window = duration(window)?;
                }
                Some(("backoff", value)) => {
                    let (first, longest) = value.split_once("..").ok_or_else(wrong)?;
                    policy.backoff_min = duration(first)?;
                    policy.backoff_max = duration(longest)?;
                    if policy.backoff_min.is_zero() || policy.backoff_min > policy.backoff_max {
                        return Err(wrong());
                    }
                }
                Some(("then", "keep-last")) => policy.then = Then::KeepLast,
                Some(("then", "abort")) => policy.then = Then::Abort,
                _ => return Err(wrong()),
            }
        }
        Ok(policy)
    }
}

impl fmt::Display for OnFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let then = match self.then {
            Then::KeepLast => "keep-last",
            Then::Abort => "abort",
        };
        write!(
            f,
            "max={}/{}ms;backoff={}ms..{}ms;then={then}",
            self.restarts,
            self.window.as_millis(),
            self.backoff_min.as_millis(),
            self.backoff_max.as_millis()
        )
    }
}

/// Longest duration of a limit or policy.
const LONGEST: Duration = Duration::from_secs(86_400);

/// Reads a duration such as `50ms`, `30s` or `10m`.
fn duration(text: &str) -> Result<Duration, SettingError> {
    let wrong = || SettingError::Duration(text.into());
    let split = text.find(|c: char| !c.is_ascii_digit()).ok_or_else(wrong)?;
    let (digits, unit) = text.split_at(split);
    let number: u32 = digits.parse().map_err(|_| wrong())?;
    let duration = match unit {
        "ms" => Duration::from_millis(number.into()),
        "s" => Duration::from_secs(number.into()),
        "m" => Duration::from_secs(u64::from(number) * 60),
        _ => return Err(wrong()),
    };
    if duration <= LONGEST { Ok(duration) } else { Err(wrong()) }
}

crate::text::as_text! { Limits OnFailure }

/// Reads the value of `--plugin`: `NAME=FILE`, or a file that also gives the name.
///
/// # Errors
/// When the value is empty.
pub fn named(text: &str) -> Result<PluginConfig, PluginConfigError> {
    match text.split_once('=') {
        Some((name, file)) if !name.contains('/') && !file.is_empty() => {
            Ok(PluginConfig::of(name.into(), file.into()))
        }
        _ if text.is_empty() => Err(PluginConfigError::NoFile),
        _ => Ok(PluginConfig::of(PluginFile::stem(Path::new(text)), text.into())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_and_policies_round_trip() {
        let limits: Limits = "mem=16MiB,event=20ms".parse().unwrap();
        assert_eq!(limits.to_string(), "mem=16MiB,event=20ms,msg=4MiB,nodes=10000");
        assert_eq!(limits.to_string().parse(), Ok(limits));
        let policy: OnFailure = "max=3/1m;backoff=10ms..2s;then=abort".parse().unwrap();
        assert_eq!(policy.to_string(), "max=3/60000ms;backoff=10ms..2000ms;then=abort");
        assert_eq!(policy.to_string().parse(), Ok(policy));
        for wrong in [
            "mem",
            "mem=1",
            "mem=9GiB",
            "event=0ms",
            "event=50",
            "event=1h",
            "nodes=-1",
            "cpu=1",
            "msg=1",
        ] {
            assert!(wrong.parse::<Limits>().is_err(), "{wrong}");
        }
        for wrong in [
            "max=5",
            "max=a/1m",
            "backoff=1s",
            "backoff=2s..1s",
            "then=restart",
            "x",
            "max=1/1441m",
        ] {
            assert!(wrong.parse::<OnFailure>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn plugin_name_defaults_to_file_name() {
        let of = |text: &str| named(text).map(|plugin| (plugin.called(), plugin.file));
        assert_eq!(of("/opt/k8s.wasm"), Ok(("k8s".into(), "/opt/k8s.wasm".into())));
        assert_eq!(of("a=/opt/k8s.wasm"), Ok(("a".into(), "/opt/k8s.wasm".into())));
        assert_eq!(of("/opt/x=y.wasm").map(|(_, file)| file), Ok("/opt/x=y.wasm".into()));
        assert!(named("").is_err());
        let wrong = named("/opt/my plugin.wasm").unwrap().check().unwrap_err().to_string();
        assert!(wrong.contains("--plugin NAME=/opt/my plugin.wasm"), "{wrong}");
    }
}
