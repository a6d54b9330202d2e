//! The preset of `dns.wasm`.

use crate::config::{Config, ConfigError};
use zepto_plugin::config::PluginConfig;

pub(super) fn apply(_: &mut Config, _: &mut PluginConfig) -> Result<(), ConfigError> {
    Ok(())
}
