//! The plugin of a trial, under the manager that a node has.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime;
use tokio::sync::watch;
use zepto_client::real::Real;
use zepto_node::config::Config;
use zepto_node::plugins::preset::{self, Environment};
use zepto_plugin::config::{Limits, PluginConfig};
use zepto_plugin::context::Partitions;
use zepto_plugin::manager::{Handle, Report};
use zepto_plugin::plugins::{self, Plugins, Surroundings};
use zepto_plugin::runner::Opening;

use super::TrialArgs;
use super::cluster::PartitionsBySymbol;
use super::error::TrialError;
use crate::plugin::flags;
use crate::plugin::ticking::Ticking;

/// What a node provides to a plugin.
pub(super) struct TrialHost {
    configs: Vec<PluginConfig>,
    around: Surroundings,
    ticking: Ticking,
}

/// A plugin that has got its `START`.
pub(super) struct Running {
    pub plugins: Plugins,
    pub handle: Handle,
}

/// The plugin, with what a node adds to the configuration and the grants of a stock module.
fn configs(args: &TrialArgs, snapshot: &Path) -> Result<Vec<PluginConfig>, TrialError> {
    let mut plugin = PluginConfig::of(String::new(), args.file.clone());
    plugin.config = flags::config(&args.config)?;
    plugin.grants = args.grant.clone();
    plugin.limits = args.limit.applied_to(Limits::default());
    let node_id = args.node_id.clone();
    let listen = args.address.clone();
    let seeds = args.seed.clone();
    let mut node = Config { node_id, listen, seeds, plugins: vec![plugin], ..Config::default() };
    node.snapshots.dir = snapshot.parent().map(Path::to_owned);
    let var = |name: &str| std::env::var(name).ok();
    preset::apply(&mut node, &Environment::of_process(&var))
        .map_err(|error| TrialError::Start(error.into()))?;
    Ok(node.plugins)
}

impl TrialHost {
    pub fn new(args: &TrialArgs, directory: &Path, snapshot: &Path) -> Result<Self, TrialError> {
        let configs = configs(args, snapshot)?;
        let threads = runtime::Handle::current();
        let around = Surroundings {
            node_id: args.node_id.clone(),
            opening: Opening {
                incarnation: 1,
                address: args.address.clone(),
                seeds: args.seed.clone(),
                ..Opening::default()
            },
            directory: directory.to_owned(),
            allow_native: args.allow_native,
            signals: true,
            env: Arc::new(Real::new()),
            spawn: Arc::new(move |_, run| {
                drop(threads.spawn_blocking(run));
                Ok(())
            }),
            fail: watch::channel(None).0,
            partitions: Partitions::default(),
        };
        let loader = plugins::loader(&around).map_err(|error| TrialError::Start(error.into()))?;
        Ok(Self { configs, around, ticking: Ticking::start(loader) })
    }

    /// Opens and starts the plugin.
    pub async fn start(&self, symbols: PartitionsBySymbol) -> Result<Running, TrialError> {
        let partition_of =
            move |table: u16, name: &str| symbols.get(&(table, name.to_owned())).copied();
        self.around.partitions.set(partition_of);
        let started = plugins::start(&self.configs, &self.around, &self.ticking.loader).await;
        let (plugins, managers) =
            started.map_err(|failure| TrialError::Start(failure.error.into()))?;
        managers.into_iter().for_each(|manager| drop(tokio::spawn(manager.run())));
        let handle = (0..u32::BITS).find_map(|kind| plugins.of_kind(kind));
        let handle = handle.ok_or(TrialError::NoKind)?.1.clone();
        let running = Running { plugins, handle };
        running.until(|report| report.events > 0).await?;
        Ok(running)
    }
}

impl Running {
    /// The report as it is now.
    pub fn report(&self) -> Report {
        self.handle.report.borrow().clone()
    }

    /// Waits until `is_done` holds for the plugin's report. A trap or an overrun deadline is an
    /// error.
    pub async fn until(&self, is_done: impl Fn(&Report) -> bool) -> Result<(), TrialError> {
        let mut reports = self.handle.report.clone();
        let report = reports.wait_for(|report| is_done(report) || !report.faults.is_empty()).await;
        match report {
            Ok(report) if report.faults.is_empty() => Ok(()),
            Ok(report) => Err(TrialError::Fault { last_error: report.last_error.clone() }),
            Err(_) => Err(TrialError::Stopped),
        }
    }

    /// Waits until the manager has handled all that came before. A fault until then is an error.
    pub async fn settled(&self) -> Result<(), TrialError> {
        // Commands are carried out in order, and this one never reaches the plugin.
        self.handle.is_requesting().await;
        self.until(|_| true).await
    }

    /// Like [`Self::until`], but for at most `time`. The end of that time is no error.
    pub async fn within(
        &self,
        time: Duration,
        is_done: impl Fn(&Report) -> bool,
    ) -> Result<(), TrialError> {
        tokio::time::timeout(time, self.until(is_done)).await.unwrap_or(Ok(()))
    }
}
