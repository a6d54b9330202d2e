//! Loads the one decoder or transform of a command.

use std::sync::Arc;

use tempfile::TempDir;
use zepto_message::Info;
use zepto_plugin::config::{Limits, PluginConfig};
use zepto_plugin::direct::{self, CallError, LIMITS};
use zepto_plugin::file::{PluginFile, Target};
use zepto_plugin::loader::Loader;

use super::Cause;
use super::flags::{self, LimitChanges};
use super::ticking::Ticking;

/// What a plugin needs for as long as it is used.
pub(crate) struct Sandbox {
    ticking: Ticking,
    /// Has the copies of a library. A module needs none, so a killed command leaves nothing.
    directory: Option<TempDir>,
    limits: Limits,
}

impl Sandbox {
    pub fn new(limits: &LimitChanges, allow_native: bool) -> Result<Self, Cause> {
        let directory = tempfile::tempdir()?;
        let ticking = Ticking::start(Arc::new(Loader::for_ticks(directory.path(), allow_native)?));
        Ok(Self { ticking, directory: Some(directory), limits: limits.applied_to(LIMITS) })
    }

    /// The descriptor of a file.
    pub async fn examine(&self, file: PluginFile) -> Result<Info, Cause> {
        let loader = Arc::clone(&self.ticking.loader);
        let setting = direct::setting(&file, self.limits);
        Ok(tokio::task::spawn_blocking(move || loader.examine(&file, &setting)).await??.0)
    }

    /// Calls the function that loads a plugin of one kind. `config` is the value of `--config`.
    pub async fn load<T: Send + 'static>(
        &mut self,
        file: PluginFile,
        config: &str,
        load: fn(Arc<Loader>, PluginFile, String, Limits) -> Result<T, CallError>,
    ) -> Result<T, Cause> {
        let named = PluginConfig::of(String::new(), file.path.clone());
        let config = PluginConfig { config: flags::config(config)?, ..named }.json();
        let (loader, limits, target) = (Arc::clone(&self.ticking.loader), self.limits, file.target);
        let loaded =
            tokio::task::spawn_blocking(move || load(loader, file, config, limits)).await??;
        self.directory.take_if(|_| target == Target::Wasm);
        Ok(loaded)
    }
}
