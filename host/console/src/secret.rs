//! The flag for the cluster secret, which all commands that connect to a cluster share.
//!
//! The file is read once. A file that cannot be used is an error, so no typing mistake leads to a
//! connection without a secret.

use std::path::PathBuf;
use std::sync::OnceLock;

use clap::Args;
use zepto_client::ClusterSecret;

use crate::failure::Failure;

/// The cluster secret.
#[derive(Args, Clone, Debug, Default)]
pub struct SecretArgs {
    /// File with the cluster secret; for a command also the key or certificate of an identity
    #[arg(long, value_name = "FILE", env = "ZEPTO_CLUSTER_SECRET_FILE")]
    pub secret_file: Option<PathBuf>,
    #[arg(skip)]
    read: OnceLock<ClusterSecret>,
}

impl SecretArgs {
    /// The secret in the file, if a file is given. The first call reads the file.
    ///
    /// # Errors
    /// Why the file has no valid secret.
    pub fn read(&self) -> Result<Option<&ClusterSecret>, Failure> {
        let Some(path) = &self.secret_file else { return Ok(None) };
        if self.read.get().is_none() {
            let secret = ClusterSecret::open(path);
            let secret = secret.map_err(|error| Failure::Usage(error.to_string()))?;
            return Ok(Some(self.read.get_or_init(|| secret)));
        }
        Ok(self.read.get())
    }
}
