//! The node's plugins. They start before the node joins, because discovery finds the other nodes.

pub(crate) mod deploy;
mod founding;
mod identify;
mod listed;
pub mod preset;
pub(crate) mod promise;
mod seeds;
mod zone;

pub(crate) use founding::may_found;
pub(crate) use listed::{forget_unlisted, tell_members};
pub(crate) use seeds::Seeds;
pub(crate) use zone::FoundZone;

use crate::config::Config;
use crate::context::Local;
use crate::start_error::StartError;
use crate::tasks::{NodeFailure, Tasks};
use deploy::Deployer;
use std::path::Path;
use std::sync::Arc;
use zepto_core::Refusal;
use zepto_plugin::config::PluginConfig;
use zepto_plugin::context::Partitions;
use zepto_plugin::error::CommandError;
use zepto_plugin::manager::Spawn;
use zepto_plugin::plugins::{self, Plugins, Surroundings};
use zepto_plugin::runner::Opening;
use zepto_protocol::message::PluginRequest;
use zepto_rpc::HandlerError;

/// Directory for the data of plugins, below the node's data directory.
const DIRECTORY: &str = "plugins";
/// Stack of a plugin's thread. The plugin has a limited part of it; if the rest overflowed, the
/// process would end.
const STACK_BYTES: usize = 4 << 20;

/// Starts the plugins and the thread that they need. Returns what carries out their deploys.
pub(crate) async fn start(
    config: &Config,
    local: &Local,
    data_dir: &Path,
    tasks: &mut Tasks,
) -> Result<Deployer, StartError> {
    let deployer = Deployer::new(&config.plugins, &data_dir.join(DIRECTORY));
    if config.plugins.is_empty() {
        return Ok(deployer);
    }
    let around = surroundings(config, local, data_dir, &tasks.failure());
    let failed = |error: zepto_plugin::error::LoadError| StartError::Plugin(error.to_string());
    let loader = plugins::loader(&around).map_err(failed)?;
    let ticker = Arc::clone(loader.engines().ticker());
    tasks.thread("zepto-ticks", move |stop| ticker.run(stop))?;
    let deployed = deployer.last_run(&config.plugins).await;
    let started = plugins::start_deployed(&config.plugins, deployed, &around, &loader).await;
    let (plugins, managers) = started.map_err(|error| StartError::Plugin(error.to_string()))?;
    for manager in managers {
        tasks.spawn(manager.run());
    }
    deployer.started(&plugins);
    local.plugins.get_or_init(|| Arc::new(plugins));
    Ok(deployer)
}

fn surroundings(
    config: &Config,
    local: &Local,
    data_dir: &Path,
    failure: &NodeFailure,
) -> Surroundings {
    Surroundings {
        node_id: local.name.clone(),
        opening: Opening {
            incarnation: local.incarnation.0,
            address: local.address.clone(),
            config: String::new(),
            seeds: config.seeds.clone(),
        },
        directory: data_dir.join(DIRECTORY),
        allow_native: config.allow_native,
        signals: !config.embedded,
        env: Arc::clone(&local.env),
        partitions: Partitions::default(),
        spawn: spawner(),
        fail: failure.sender(),
    }
}

/// Threads are never joined: one that hangs in native code must not keep the node from ending.
fn spawner() -> Spawn {
    Arc::new(|name, run| {
        std::thread::Builder::new().name(name).stack_size(STACK_BYTES).spawn(run).map(drop)
    })
}

/// Carries out an operator's request about plugins. Returns what was done.
pub(crate) async fn answer(
    plugins: Option<&Arc<Plugins>>,
    request: PluginRequest,
) -> Result<String, HandlerError> {
    let done = match (plugins, request) {
        (None, _) => Err(CommandError::NoPlugins),
        (Some(all), PluginRequest::Reload { name, path }) => all.reload(&name, path.as_ref()).await,
        (Some(all), PluginRequest::Confirm) => {
            all.confirm().await.map(|held| held.unwrap_or_else(|| "nothing is held".to_owned()))
        }
    };
    done.map_err(|error| HandlerError::Refused(Refusal::Malformed, error.to_string()))
}

/// Reads the files of all plugins again, and puts changed files and configurations into service.
pub(crate) async fn reload(plugins: Option<&Arc<Plugins>>, configs: &[PluginConfig]) {
    match plugins {
        Some(plugins) => plugins.reload_all(configs).await,
        None if configs.is_empty() => tracing::info!("no plugins to reload"),
        None => tracing::warn!("a new plugin needs a restart"),
    }
}
