//! Decides from a plugin's descriptor whether the plugin fits this host: versions, kinds and
//! capabilities. The descriptor of a native plugin is read before any of its code runs.

use crate::error::LoadError;
use zepto_abi::plugin::{
    ABI_MAJOR, ABI_MINOR, CAP_DNS, CAP_FILES, CAP_HTTP, CAP_KV, CAP_METRIC, CAP_RANDOM, CAP_UDP,
    FLAG_STAY_ON_FAILURE, KIND_DECODER, KIND_DISCOVERY, KIND_MIGRATION, KIND_SNAPSHOT,
    KIND_TRANSFORM,
};
use zepto_message::Info;

use crate::file::Target;

const KINDS: [(u32, &str); 5] = [
    (1 << KIND_DISCOVERY, "discovery"),
    (1 << KIND_MIGRATION, "migration_strategy"),
    (1 << KIND_SNAPSHOT, "snapshot_hooks"),
    (1 << KIND_DECODER, "decoder"),
    (1 << KIND_TRANSFORM, "transform"),
];

const CAPABILITIES: [(u64, &str); 7] = [
    (CAP_RANDOM, "random"),
    (CAP_HTTP, "http"),
    (CAP_UDP, "udp"),
    (CAP_KV, "kv"),
    (CAP_METRIC, "metric"),
    (CAP_DNS, "dns"),
    (CAP_FILES, "files"),
];

/// The names of kinds.
pub fn kind_names(kinds: u32) -> Vec<&'static str> {
    KINDS.iter().filter(|(bit, _)| kinds & bit != 0).map(|(_, name)| *name).collect()
}

/// The names of capabilities.
pub fn capability_names(caps: u64) -> Vec<&'static str> {
    CAPABILITIES.iter().filter(|(bit, _)| caps & bit != 0).map(|(_, name)| *name).collect()
}

/// Checks whether a plugin may be loaded under this name with these capabilities granted.
///
/// # Errors
/// The reason why it is refused.
pub fn judge(info: &Info, target: Target, name: &str, granted: u64) -> Result<(), LoadError> {
    judge_versions(info, target)?;
    judge_kinds(info)?;
    let missing = info.caps & !granted;
    if missing & !known_capabilities() != 0 {
        let text = format!("needs capabilities {missing:#x}, which this host does not have");
        return Err(LoadError::Version(text));
    }
    if missing != 0 {
        let names = capability_names(missing);
        let flags: Vec<_> = names.iter().map(|cap| format!("--grant {name}:{cap}...")).collect();
        return Err(LoadError::NotGranted(format!(
            "{name} asks for {}, which is not granted; add {}",
            names.join(" and "),
            flags.join(" ")
        )));
    }
    Ok(())
}

/// Checks versions, pointer size and flags.
fn judge_versions(info: &Info, target: Target) -> Result<(), LoadError> {
    if info.abi_major != ABI_MAJOR {
        return Err(LoadError::Version(format!(
            "needs plugin ABI {}, this host speaks {ABI_MAJOR} (zepto-host {})",
            info.abi_major,
            env!("CARGO_PKG_VERSION")
        )));
    }
    if info.min_host_minor > ABI_MINOR {
        return Err(LoadError::Version(format!(
            "needs a host with plugin ABI {ABI_MAJOR}.{} or newer, this one has \
             {ABI_MAJOR}.{ABI_MINOR} (zepto-host {})",
            info.min_host_minor,
            env!("CARGO_PKG_VERSION")
        )));
    }
    let bits = match target {
        Target::Wasm => 32,
        Target::Native => 64,
    };
    if info.ptr_bits != bits {
        let text = format!("its descriptor has {}-bit pointers, not {bits}-bit", info.ptr_bits);
        return Err(LoadError::NotAPlugin(text));
    }
    if info.flags & !FLAG_STAY_ON_FAILURE != 0 {
        let text = format!("its descriptor has flags {:#x}: it needs a newer host", info.flags);
        return Err(LoadError::Version(text));
    }
    Ok(())
}

/// Checks the kinds.
fn judge_kinds(info: &Info) -> Result<(), LoadError> {
    let known = KINDS.iter().fold(0, |all, (bit, _)| all | bit);
    if info.kinds != 0 && info.kinds & !known == 0 {
        return Ok(());
    }
    let text = "this host knows discovery, migration_strategy, snapshot_hooks and decoder; in C, \
                write 1u << ZP_KIND_...";
    Err(LoadError::Kind(format!("kinds {:#x}: {text}", info.kinds)))
}

/// All capabilities that this host has.
pub fn known_capabilities() -> u64 {
    CAPABILITIES.iter().fold(0, |all, (bit, _)| all | bit)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn info() -> Info {
        let bytes = Info::bytes((1, 0, 0), (1, 1), ("p", "1", "v"));
        Info::read(&bytes).unwrap()
    }

    fn refused(change: impl FnOnce(&mut Info), text: &str) {
        let mut info = info();
        change(&mut info);
        let error = judge(&info, Target::Native, "k8s", CAP_KV).unwrap_err().to_string();
        assert!(error.contains(text), "{error}");
    }

    #[test]
    fn incompatible_plugin_is_refused_with_advice() {
        judge(&info(), Target::Native, "k8s", 0).unwrap();
        refused(|i| i.abi_major = 2, "needs plugin ABI 2, this host speaks 1 (zepto-host ");
        let newer = format!("ABI 1.{} or newer, this one has 1.{ABI_MINOR}", ABI_MINOR + 1);
        refused(|i| i.min_host_minor = ABI_MINOR + 1, &newer);
        refused(|i| i.ptr_bits = 32, "32-bit pointers, not 64-bit");
        refused(|i| i.flags = 2, "needs a newer host");
        refused(|i| i.kinds = 0, "this host knows");
        refused(|i| i.kinds = 0x101, "this host knows");
        refused(
            |i| i.caps = CAP_HTTP | CAP_KV,
            "k8s asks for http, which is not granted; add --grant k8s:http",
        );
        refused(|i| i.caps = 1 << 40, "which this host does not have");
    }

    #[test]
    fn optional_capabilities_need_no_grant() {
        let mut info = info();
        info.caps = CAP_KV;
        info.optional_caps = CAP_HTTP;
        // Built with a newer header, but for hosts from this version on.
        info.abi_minor = 7;
        judge(&info, Target::Native, "k8s", CAP_KV).unwrap();
    }
}
