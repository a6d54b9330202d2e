//! Signs heartbeats, so that only holders of the cluster secret can send them.
//!
//! The trailer ends with a MAC: 16 bytes of BLAKE2s over the rest of the packet, with a key for
//! this purpose and this cluster. Receivers detect a replay by the packet's sequence number and
//! incarnation. Keys are derived again when the secret changes. Nothing here reads a file or waits.

use std::fmt;
use std::sync::Arc;

use blake2::Blake2sMac;
use blake2::digest::consts::U16;
use blake2::digest::{KeyInit, Mac};
use zepto_core::heartbeat::{BYTES, MAC_OFFSET};

use super::file::ClusterSecret;
use super::key::{KeyBytes, Keys};

/// Signs and checks heartbeats. Owned by the thread that sends and receives them.
pub struct HeartbeatKeys {
    secret: ClusterSecret,
    cluster: u128,
    keys: Arc<Keys>,
    /// The first key signs; all are accepted.
    derived: Vec<KeyBytes>,
}

impl HeartbeatKeys {
    /// The keys for the heartbeats of one cluster.
    pub fn new(secret: ClusterSecret, cluster: u128) -> HeartbeatKeys {
        let keys = secret.keys();
        let derived = derive(&keys, cluster);
        HeartbeatKeys { secret, cluster, keys, derived }
    }

    /// Writes the MAC into the trailer of a complete packet.
    pub fn sign(&mut self, packet: &mut [u8; BYTES]) {
        self.refresh();
        let (signed, code) = packet.split_at_mut(MAC_OFFSET);
        if let Some(key) = self.derived.first() {
            code.copy_from_slice(&mac(key, signed).finalize().into_bytes());
        }
    }

    /// True for a complete packet with the MAC of a current key. Compares in constant time.
    pub fn accepts(&mut self, packet: &[u8]) -> bool {
        self.refresh();
        if packet.len() != BYTES {
            return false;
        }
        let (signed, code) = packet.split_at(MAC_OFFSET);
        self.derived.iter().any(|key| mac(key, signed).verify_slice(code).is_ok())
    }

    /// Derives the keys again if the secret was reloaded.
    fn refresh(&mut self) {
        let keys = self.secret.keys();
        if !Arc::ptr_eq(&keys, &self.keys) {
            self.derived = derive(&keys, self.cluster);
            self.keys = keys;
        }
    }
}

impl fmt::Debug for HeartbeatKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HeartbeatKeys").field("secret", &self.secret).finish_non_exhaustive()
    }
}

fn derive(keys: &Keys, cluster: u128) -> Vec<KeyBytes> {
    keys.all().map(|key| key.heartbeat(cluster)).collect()
}

fn mac(key: &KeyBytes, signed: &[u8]) -> Blake2sMac<U16> {
    let key: &[u8; 32] = key;
    let mut mac: Blake2sMac<U16> = KeyInit::new(key.into());
    mac.update(signed);
    mac
}

#[cfg(test)]
mod tests {
    use zepto_abi::{Incarnation, NodeId};
    use zepto_core::heartbeat::{BARE_BYTES, Heartbeat, Trailer};

    use super::*;
    use crate::secure::KeyId;

    const OLD: &str = "old-key-0123456789abcdef01234567";
    const NEW: &str = "new-key-0123456789abcdef01234567";

    fn secret(keys: &[&str]) -> (tempfile::NamedTempFile, ClusterSecret) {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(file.path(), keys.join("\n")).expect("a file");
        let secret = ClusterSecret::open(file.path()).expect("valid keys");
        (file, secret)
    }

    fn keys(lines: &[&str]) -> HeartbeatKeys {
        HeartbeatKeys::new(secret(lines).1, 1)
    }

    fn packet() -> [u8; BYTES] {
        let trailer = Trailer {
            incarnation: Incarnation(2),
            topology_index: 3,
            topology_hash: 4,
            mac: [0; 16],
        };
        let trailer = Some(trailer);
        Heartbeat { node: NodeId(1), seq: 5, timestamp_ns: 6, trailer }.encode().0
    }

    #[test]
    fn only_unchanged_packet_is_accepted() {
        let mut signed = packet();
        keys(&[OLD]).sign(&mut signed);
        assert_eq!(signed[..MAC_OFFSET], packet()[..MAC_OFFSET], "only the MAC is written");
        let mut receiver = keys(&[OLD]);
        assert!(receiver.accepts(&signed));
        for bit in 0..BYTES * 8 {
            let mut changed = signed;
            changed[bit / 8] ^= 1 << (bit % 8);
            assert!(!receiver.accepts(&changed), "bit {bit}");
        }
        for length in 0..BYTES {
            assert!(!receiver.accepts(&signed[..length]), "{length} bytes");
        }
        assert!(!receiver.accepts(&packet()), "a MAC of zeros");
        assert!(!receiver.accepts(&packet()[..BARE_BYTES]), "no trailer");
    }

    #[test]
    fn other_secret_or_cluster_is_rejected() {
        let mut signed = packet();
        keys(&[NEW]).sign(&mut signed);
        assert!(!keys(&[OLD]).accepts(&signed));
        let (_file, secret) = secret(&[OLD]);
        HeartbeatKeys::new(secret.clone(), 2).sign(&mut signed);
        assert!(!HeartbeatKeys::new(secret, 1).accepts(&signed));
    }

    /// The first key signs.
    #[tokio::test]
    async fn rotation_accepts_old_and_new_key() {
        let (file, secret) = secret(&[OLD]);
        let mut node = HeartbeatKeys::new(secret.clone(), 1);
        let mut by_old = packet();
        let mut by_new = packet();
        keys(&[OLD]).sign(&mut by_old);
        keys(&[NEW]).sign(&mut by_new);
        // The keys in the file, and whether the MACs of the old and the new key are accepted.
        let steps: [(&[&str], bool, bool); 3] =
            [(&[OLD, NEW], true, true), (&[NEW, OLD], true, true), (&[NEW], false, true)];
        assert!(node.accepts(&by_old) && !node.accepts(&by_new));
        for (lines, old, new) in steps {
            std::fs::write(file.path(), lines.join("\n")).expect("a file");
            // An unknown key id makes the secret reload its file.
            assert!(secret.key_with(KeyId([0; 8])).await.is_none());
            assert_eq!((node.accepts(&by_old), node.accepts(&by_new)), (old, new), "{lines:?}");
            let mut signed = packet();
            node.sign(&mut signed);
            assert_eq!(signed == by_new, lines[0] == NEW, "{lines:?}");
        }
    }
}
