//! The files that are uploaded in parts and are not complete. They are stored, so that an upload
//! goes on after a restart of the node.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use zepto_sdk::{Error, Host, Level};

const KEY: &str = "multiparts";
/// Time after which an upload is forgotten: its snapshot may have been deleted.
const FORGET_AFTER_NS: u64 = 7 * 24 * 3600 * 1_000_000_000;

/// An upload in parts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Multipart {
    /// Its id at the server.
    pub id: String,
    /// When it began, in nanoseconds since 1970.
    pub begun_ns: u64,
    /// The size of each part but the last.
    pub part_bytes: u64,
    /// The server's tags of the parts that it has, in order.
    pub tags: Vec<String>,
}

impl Multipart {
    /// The bytes that the parts so far cover. After the last part, they may exceed the file.
    pub fn sent_bytes(&self) -> u64 {
        self.part_bytes.saturating_mul(self.tags.len() as u64)
    }
}

/// The uploads, by the URL of their file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Multiparts(pub BTreeMap<String, Multipart>);

impl Multiparts {
    /// Reads the stored uploads.
    pub fn read(host: &Host) -> Result<Self, Error> {
        let Some(bytes) = host.kept(KEY)? else { return Ok(Self::default()) };
        let mut all: BTreeMap<String, Multipart> =
            serde_json::from_slice(&bytes).unwrap_or_else(|error| {
                host.log(Level::Warn, &format!("interrupted files begin again: {error}"));
                BTreeMap::new()
            });
        let oldest = host.moment().wall_ns.saturating_sub(FORGET_AFTER_NS);
        all.retain(|_, one| one.begun_ns > oldest && one.part_bytes > 0);
        Ok(Self(all))
    }

    /// Stores them.
    pub fn write(&self, host: &Host) -> Result<(), Error> {
        let bytes = serde_json::to_vec(&self.0);
        host.keep(KEY, &bytes.map_err(|error| Error::invalid(error.to_string()))?)
    }
}
