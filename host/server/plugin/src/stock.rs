//! The plugins that come with zepto. Their modules are part of the program, so `--plugin k8s.wasm`
//! works without a file.

use crate::error::LoadError;
use crate::file::{PluginFile, Sha256};
use std::path::Path;

/// A plugin that comes with zepto.
#[derive(Clone, Copy, Debug)]
pub struct Stock {
    /// The file name without `.wasm`.
    pub name: &'static str,
    /// The Wasm module.
    pub bytes: &'static [u8],
}

/// All stock plugins.
pub const STOCK: &[Stock] = &[
    Stock { name: "bars", bytes: include_bytes!("../../../../plugins/bars/bars.wasm") },
    Stock { name: "dns", bytes: include_bytes!("../../../../plugins/dns/dns.wasm") },
    Stock { name: "gossip", bytes: include_bytes!("../../../../plugins/gossip/gossip.wasm") },
    Stock { name: "itch", bytes: include_bytes!("../../../../plugins/itch/itch.wasm") },
    Stock { name: "k8s", bytes: include_bytes!("../../../../plugins/k8s/k8s.wasm") },
    Stock {
        name: "migrate-family",
        bytes: include_bytes!("../../../../plugins/migrate-family/migrate-family.wasm"),
    },
    Stock {
        name: "migrate-load",
        bytes: include_bytes!("../../../../plugins/migrate-load/migrate-load.wasm"),
    },
    Stock {
        name: "migrate-steady",
        bytes: include_bytes!("../../../../plugins/migrate-steady/migrate-steady.wasm"),
    },
    Stock { name: "s3", bytes: include_bytes!("../../../../plugins/s3/s3.wasm") },
    Stock {
        name: "snapshot-veto",
        bytes: include_bytes!("../../../../plugins/snapshot-veto/snapshot-veto.wasm"),
    },
    Stock { name: "static", bytes: include_bytes!("../../../../plugins/static/static.wasm") },
];

/// Opens a plugin's file, or a stock module if `path` is only its name and no such file exists.
///
/// # Errors
/// As for [`PluginFile::read`].
pub fn open(path: &Path) -> Result<PluginFile, LoadError> {
    let named = path.to_str().and_then(|name| name.strip_suffix(".wasm"));
    let stock = STOCK.iter().find(|stock| Some(stock.name) == named);
    match stock {
        Some(stock) if !path.exists() => PluginFile::of(path, stock.bytes.into()),
        _ => PluginFile::read(path),
    }
}

/// The name of the stock module with this hash.
pub fn which(sha256: Sha256) -> Option<&'static str> {
    STOCK.iter().find(|stock| Sha256::of(stock.bytes) == sha256).map(|stock| stock.name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_committed_module_is_part_of_the_program() {
        let plugins = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../plugins");
        for entry in std::fs::read_dir(&plugins).unwrap() {
            let name = entry.unwrap().file_name().into_string().unwrap();
            let is_module = plugins.join(format!("{name}/{name}.wasm")).exists();
            assert_eq!(STOCK.iter().any(|stock| stock.name == name), is_module, "{name}");
        }
    }

    #[test]
    fn stock_module_opens_without_a_file() {
        for stock in STOCK {
            let file = open(format!("{}.wasm", stock.name).as_ref()).unwrap();
            assert_eq!(which(file.sha256), Some(stock.name));
        }
        assert!(open("other.wasm".as_ref()).is_err());
        assert!(open("/nowhere/k8s.wasm".as_ref()).is_err(), "a path names a file");
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("k8s.wasm");
        std::fs::write(&path, b"\0asm\x01\0\0\0").unwrap();
        assert_eq!(which(open(&path).unwrap().sha256), None, "another module of that name");
    }
}
