//! Versions of a tiny plugin `own`, and which ones the nodes run.

use super::write;
use serde_json::Value;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use zepto_tests::harness::Site;

/// Snapshot hooks that only say that they are healthy. They need the capabilities CAPS, and trap
/// at the event TRAP. At a stop, they log its reason.
const HOOKS: &str = r#"(module
  (import "zepto_host_v1" "reply" (func $reply (param i64 i64 i32 i32 i32) (result i32)))
  (import "zepto_host_v1" "log" (func $log (param i64 i32 i32 i32) (result i32)))
  (global $ctx (mut i64) (i64.const 0))
  (memory (export "memory") 2)
  (data (i32.const 1024) "ZEPTOPLG\00\01\00\00\01\00\00\00\00\00\20\00\04\00\00\00\00\00\00\00")
  (data (i32.const 1056) "CAPS")
  (data (i32.const 2048) "stops for reason ?")
  (func (export "zp_plugin_info_v1") (result i32) (i32.const 1024))
  (func (export "zp_plugin_open_v1") (param i64 i32 i32) (result i64)
    (global.set $ctx (local.get 0)) (i64.const 1))
  (func (export "zp_plugin_event_v1") (param i64 i32 i32) (result i32)
    (if (i32.eq (i32.load offset=8 (local.get 1)) (i32.const TRAP)) (then unreachable))
    (if (i32.eq (i32.load offset=8 (local.get 1)) (i32.const 0x101))
      (then (i32.store8 (i32.const 2065)
                        (i32.add (i32.const 48) (i32.load offset=56 (local.get 1))))
            (drop (call $log (global.get $ctx) (i32.const 2) (i32.const 2048) (i32.const 18)))))
    (if (i32.eq (i32.load offset=8 (local.get 1)) (i32.const 0x105))
      (then (return (call $reply (global.get $ctx) (i64.load offset=24 (local.get 1))
                                 (i32.const 0) (i32.const 0) (i32.const 0)))))
    (i32.const -2))
  (func (export "zp_plugin_close_v1") (param i64) (result i32) (i32.const 0))
  (func (export "zp_alloc_v1") (param i32) (result i32) (i32.const 65536))
  (func (export "zp_free_v1") (param i32 i32))
  (@custom "note" "NOTE")
)"#;

/// A version of the plugin `own`.
pub struct Version {
    pub path: String,
    pub sha256: String,
}

impl Version {
    /// A version with these bytes.
    pub fn of(site: &Site, bytes: &[u8]) -> Self {
        let new = write(&site.path().join("new.wasm"), bytes);
        let sum = Command::new("sha256sum").arg(&new).output().expect("sha256sum").stdout;
        let sha256 = String::from_utf8_lossy(&sum[..64]).into_owned();
        let directory = site.path().join(&sha256);
        fs::create_dir(&directory).expect("a directory");
        Self { path: write(&directory.join("own.wasm"), bytes).display().to_string(), sha256 }
    }

    /// [`HOOKS`] with a word replaced.
    pub fn with(site: &Site, word: &str, by: &str) -> Self {
        let text = HOOKS.replace(word, by).replace("CAPS", r"\00").replace("TRAP", "-1");
        Self::of(site, &wat::parse_str(text).expect("a module"))
    }

    /// A version that works, and differs from others by its note.
    pub fn new(site: &Site, note: &str) -> Self {
        Self::with(site, "NOTE", note)
    }

    /// Where a node has this version.
    pub fn kept(&self, site: &Site, node: usize, extension: &str) -> PathBuf {
        let directory = site.path().join(&site.nodes[node].name).join("plugins/deployed");
        fs::create_dir_all(&directory).expect("a directory");
        directory.join(format!("{}.{extension}", self.sha256))
    }
}

/// The plugin as a node lists it; null if the node does not answer.
pub fn listed(site: &Site, node: usize) -> Value {
    let list = site.run(node, &["plugin", "list", "--json"]);
    if list.status.success() { list.json()[0].clone() } else { Value::Null }
}

/// The hashes of the versions that the nodes run.
pub fn running(site: &Site) -> Vec<Value> {
    site.running().into_iter().map(|node| listed(site, node)["sha256"].clone()).collect()
}
