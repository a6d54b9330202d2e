//! Which processes can share memory: those with the same kernel, user and network namespace.
//!
//! Shared memory is passed over an abstract Unix socket, whose name belongs to a network namespace.
//! So two containers on one machine are two hosts, and use lanes over RPC.
//!
//! A node that shares memory with a producer of another user answers its HELLO with the identity of
//! the producer, and has its own user in the `extra` of the answer.

use std::os::unix::fs::MetadataExt;
use zepto_core::hash::{digest, mix};

/// Bytes that are equal for two processes exactly if they can share memory. Empty if this is
/// unknown, which equals nothing.
pub fn identity() -> Vec<u8> {
    std::fs::metadata("/proc/self").map_or(Vec::new(), |own| identity_as(own.uid()))
}

/// The [`identity`] of a process with the same kernel and network namespace that runs as `user`.
pub fn identity_as(user: u32) -> Vec<u8> {
    let Ok(boot) = std::fs::read("/proc/sys/kernel/random/boot_id") else { return Vec::new() };
    let Ok(namespace) = std::fs::metadata("/proc/self/ns/net") else {
        return Vec::new();
    };
    let place = mix(namespace.ino() ^ mix(namespace.dev() ^ mix(u64::from(user))));
    [digest(&boot).to_le_bytes(), place.to_le_bytes()].concat()
}

/// Whether two processes with these identities can share memory.
pub fn is_same(ours: &[u8], theirs: &[u8]) -> bool {
    !ours.is_empty() && ours == theirs
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_host_matches_nothing() {
        let mine = identity();
        assert!(is_same(&mine, &identity()));
        assert!(!is_same(&mine, &[0; 16]));
        assert!(!is_same(&[], &[]));
    }
}
