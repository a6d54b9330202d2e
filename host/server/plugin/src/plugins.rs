//! All plugins of a node.

use crate::config::PluginConfig;
use crate::context::{Partitions, Setting};
use crate::error::{CommandError, LoadError};
use crate::file::PluginFile;
use crate::grant::Grants;
use crate::loader::Loader;
use crate::manager::{Command, Handle, Manager, Parts, Report, Spawn};
use crate::runner::Opening;
use crate::stock;
use crate::vet::Discovered;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use tokio::sync::{mpsc, oneshot, watch};
use zepto_abi::plugin::KIND_DISCOVERY;
use zepto_core::env::Env;
use zepto_core::limits::{PLUGIN_STOP_MS, PLUGINS_MAX};
use zepto_core::lock::Lock;

/// What a node provides to its plugins.
pub struct Surroundings {
    /// The node's text id.
    pub node_id: String,
    /// What plugins learn about the node when they open. Each gets its own configuration.
    pub opening: Opening,
    /// Directory of compiled modules and stored values.
    pub directory: PathBuf,
    /// Whether native code may be loaded.
    pub allow_native: bool,
    /// Whether signal handlers may be installed.
    pub signals: bool,
    /// Clocks and random numbers.
    pub env: Arc<dyn Env>,
    /// Answers `zp_partition_of`.
    pub partitions: Partitions,
    /// Starts threads.
    pub spawn: Spawn,
    /// Receives the error of a failed plugin whose policy is to stop the node.
    pub fail: watch::Sender<Option<String>>,
}

/// An error that keeps the plugins of a node from starting.
#[derive(Clone, Debug, thiserror::Error)]
#[error("plugin {name}: {error}")]
pub struct StartPluginError {
    /// The name of the plugin.
    pub name: String,
    /// The reason.
    pub error: LoadError,
}

/// A deployed version with which a plugin starts.
pub struct Deployed {
    /// Its module.
    pub file: PluginFile,
    /// If it is on probation, the file to which a failure returns.
    pub before: Option<PathBuf>,
    /// Why it has failed its probation already, and must not be opened.
    pub refusal: Option<String>,
}

/// Receives the version in service after a replacement, or why there was none.
type Replaced = oneshot::Sender<Result<String, CommandError>>;

/// The plugins of a node.
pub struct Plugins {
    handles: BTreeMap<String, Handle>,
    /// The settings with which they were started.
    started: Vec<PluginConfig>,
    /// The file that each plugin is reloaded from.
    files: Mutex<BTreeMap<String, PathBuf>>,
    /// The plugins that run a deployed version in place of that file.
    deployed: Mutex<BTreeSet<String>>,
    loader: Arc<Loader>,
    partitions: Partitions,
}

/// Creates the loader. Its ticker must run before [`start`].
///
/// # Errors
/// When the directory cannot be used.
pub fn loader(around: &Surroundings) -> Result<Arc<Loader>, LoadError> {
    Loader::new(&around.directory, around.allow_native, around.signals).map(Arc::new)
}

/// Opens all plugins.
///
/// # Errors
/// The first plugin that does not open. The plugins opened before it are discarded.
pub async fn start(
    configs: &[PluginConfig],
    around: &Surroundings,
    loader: &Arc<Loader>,
) -> Result<(Plugins, Vec<Manager>), StartPluginError> {
    start_deployed(configs, BTreeMap::new(), around, loader).await
}

/// Like [`start`], with deployed versions by the names of their plugins. Where one does not open,
/// the version before its probation is used, or else the configured file.
///
/// # Errors
/// As for [`start`].
pub async fn start_deployed(
    configs: &[PluginConfig],
    mut deployed: BTreeMap<String, Deployed>,
    around: &Surroundings,
    loader: &Arc<Loader>,
) -> Result<(Plugins, Vec<Manager>), StartPluginError> {
    let mut handles: BTreeMap<String, Handle> = BTreeMap::new();
    let mut files = BTreeMap::new();
    let mut running = BTreeSet::new();
    let mut managers = Vec::new();
    for config in configs.iter().take(PLUGINS_MAX) {
        let name = config.called();
        let failed = |error| StartPluginError { name: name.clone(), error };
        let mut opened = None;
        if let Some(deployed) = deployed.remove(&name) {
            let warn = |error: &LoadError| {
                tracing::warn!(plugin = name, %error, "the deployed version does not open");
            };
            opened = open_deployed(config, deployed, around, loader).await.inspect_err(warn).ok();
            running.extend(opened.is_some().then(|| name.clone()));
        }
        let (manager, handle) = match opened {
            Some(opened) => opened,
            None => {
                let file = read(&config.file).await.map_err(failed)?;
                open(config, file, around, loader).await.map_err(failed)?
            }
        };
        let is_discovery = |handle: &Handle| handle.kinds & (1 << KIND_DISCOVERY) != 0;
        if let Some((other, _)) = handles.iter().find(|(_, other)| is_discovery(other))
            && is_discovery(&handle)
        {
            let text =
                format!("{other} is for discovery already, and a node has only one such plugin");
            return Err(failed(LoadError::Kind(text)));
        }
        tracing::info!(plugin = name, file = %handle.report.borrow().file, "opened");
        managers.push(manager);
        handles.insert(name.clone(), handle);
        files.insert(name, config.file.clone());
    }
    Ok((
        Plugins {
            loader: Arc::clone(loader),
            deployed: Mutex::new(running),
            handles,
            started: configs.to_vec(),
            files: Mutex::new(files),
            partitions: around.partitions.clone(),
        },
        managers,
    ))
}

/// Opens a deployed version, and goes on with its probation. If it fails at that, the version
/// before is opened.
async fn open_deployed(
    config: &PluginConfig,
    Deployed { file, before, refusal }: Deployed,
    around: &Surroundings,
    loader: &Arc<Loader>,
) -> Result<(Manager, Handle), LoadError> {
    let opened = match refusal {
        Some(why) => Err(LoadError::Quarantined(why)),
        None => open(config, file, around, loader).await,
    };
    let Some(before) = before else { return opened };
    match opened {
        Ok((mut manager, handle)) => {
            let resumed = async { manager.resume_probation(read(&before).await?).await };
            if let Err(error) = resumed.await {
                let text = "the probation ends, because the version before does not open";
                manager.warn(format!("{text}: {error}"));
            }
            Ok((manager, handle))
        }
        Err(error) => {
            let earlier = async { open(config, read(&before).await?, around, loader).await };
            let Ok((manager, handle)) = earlier.await else { return Err(error) };
            manager.warn(format!("the deployed version does not open: {error}"));
            Ok((manager, handle))
        }
    }
}

async fn open(
    config: &PluginConfig,
    file: PluginFile,
    around: &Surroundings,
    loader: &Arc<Loader>,
) -> Result<(Manager, Handle), LoadError> {
    config.check_hash(file.sha256)?;
    let setting = Setting {
        name: config.called(),
        node_id: around.node_id.clone(),
        grants: Arc::new(Grants::of(&config.grants)),
        limits: config.limits,
        env: Arc::clone(&around.env),
        waker: Arc::new(|| {}),
        partitions: around.partitions.clone(),
    };
    let parts = Parts {
        config: config.clone(),
        setting,
        opening: Opening { config: config.json(), ..around.opening.clone() },
        loader: Arc::clone(loader),
        spawn: Arc::clone(&around.spawn),
        directory: around.directory.clone(),
        fail: around.fail.clone(),
    };
    Manager::open(parts, file).await
}

/// Reads a file on a thread for blocking calls, since it may take long.
async fn read(path: &Path) -> Result<PluginFile, LoadError> {
    let path = path.to_owned();
    let reading = tokio::task::spawn_blocking(move || stock::open(&path));
    reading.await.map_err(|error| LoadError::System(error.to_string()))?
}

impl Plugins {
    /// The report of each plugin.
    pub fn reports(&self) -> Vec<Report> {
        self.handles.values().map(|handle| handle.report.borrow().clone()).collect()
    }

    /// The grants of each plugin, as in a configuration.
    pub fn grants(&self) -> BTreeMap<String, Vec<String>> {
        let texts = |plugin: &PluginConfig| plugin.grants.iter().map(ToString::to_string).collect();
        self.started.iter().map(|plugin| (plugin.called(), texts(plugin))).collect()
    }

    /// The nodes that discovery has found, maybe with this one; `None` without a discovery plugin.
    pub fn nodes(&self) -> Option<watch::Receiver<Arc<Vec<Discovered>>>> {
        self.discovery().map(|handle| handle.nodes.clone())
    }

    /// What answers `zp_partition_of` for these plugins.
    pub fn partitions(&self) -> &Partitions {
        &self.partitions
    }

    fn discovery(&self) -> Option<&Handle> {
        self.of_kind(KIND_DISCOVERY).map(|(_, handle)| handle)
    }

    /// The first plugin of a kind, with its name.
    pub fn of_kind(&self, kind: u32) -> Option<(&str, &Handle)> {
        self.all_of_kind(kind).next()
    }

    /// All plugins of a kind, in the order of their names.
    pub fn all_of_kind(&self, kind: u32) -> impl Iterator<Item = (&str, &Handle)> {
        let all = self.handles.iter().filter(move |(_, handle)| handle.kinds & (1 << kind) != 0);
        all.map(|(name, handle)| (name.as_str(), handle))
    }

    fn handle(&self, name: &str) -> Result<&Handle, CommandError> {
        self.handles.get(name).ok_or_else(|| {
            if self.handles.is_empty() {
                return CommandError::NoPlugins;
            }
            let known = self.handles.keys().cloned().collect();
            CommandError::UnknownPlugin { name: name.into(), known }
        })
    }

    /// Replaces a plugin by a new version and returns its name, version and hash. Until the node
    /// stops, later reloads read this file.
    ///
    /// # Errors
    /// The reason why the new version is refused. The old version stays in service.
    pub async fn reload(&self, name: &str, path: &Path) -> Result<String, CommandError> {
        self.handle(name)?;
        let file = read(path).await?;
        if self.is_deployed(name) {
            return Err(CommandError::Deployed(name.into()));
        }
        let reloaded = self.replace(name, Command::Reload, file).await?;
        self.files.locked().insert(name.to_owned(), path.to_owned());
        Ok(reloaded)
    }

    /// Like [`Self::reload`], for a module that later reloads do not read.
    ///
    /// # Errors
    /// As for [`Self::reload`].
    pub async fn deploy(&self, name: &str, file: PluginFile) -> Result<String, CommandError> {
        // A large module takes many seconds to compile, and the version in service gets no events
        // while its manager loads one. This way, the manager finds it in the cache.
        let loader = Arc::clone(&self.loader);
        let module = file.clone();
        tokio::task::spawn_blocking(move || loader.engines().load(&module)).await??;
        self.replace(name, Command::Reload, file).await
    }

    async fn replace(
        &self,
        name: &str,
        command: impl FnOnce(Box<PluginFile>, Replaced) -> Command,
        file: PluginFile,
    ) -> Result<String, CommandError> {
        let (reply, answer) = oneshot::channel();
        send(&self.handle(name)?.commands, command(Box::new(file), reply)).await?;
        answer.await.unwrap_or(Err(CommandError::Stopping))
    }

    /// Returns a plugin to an earlier version, or with `None` to its own file. There is no
    /// probation, and no quarantine.
    ///
    /// # Errors
    /// As for [`Self::reload`].
    pub async fn go_back(
        &self,
        name: &str,
        file: Option<PluginFile>,
    ) -> Result<String, CommandError> {
        let path = self.files.locked().get(name).cloned().unwrap_or_default();
        let file = match file {
            Some(file) => file,
            None => read(&path).await?,
        };
        self.replace(name, Command::GoBack, file).await
    }

    /// Whether a plugin runs a deployed version, which no reload replaces.
    pub fn is_deployed(&self, name: &str) -> bool {
        self.deployed.locked().contains(name)
    }

    /// Sets what [`Self::is_deployed`] returns.
    pub fn set_deployed(&self, name: &str, is_deployed: bool) {
        if is_deployed {
            self.deployed.locked().insert(name.to_owned())
        } else {
            self.deployed.locked().remove(name)
        };
    }

    /// The reports of a plugin; `None` if there is none of this name.
    pub fn watch(&self, name: &str) -> Option<watch::Receiver<Report>> {
        self.handles.get(name).map(|handle| handle.report.clone())
    }

    /// Reloads all plugins whose files changed, and passes changed configurations to their plugins.
    /// It warns of the changes that only a restart applies.
    pub async fn reload_all(&self, configs: &[PluginConfig]) {
        for started in &self.started {
            let plugin = started.called();
            let changes = match configs.iter().find(|config| config.called() == plugin) {
                Some(config) => started.fixed_keys_changed_in(config).join(", "),
                None => "its removal".to_owned(),
            };
            if !changes.is_empty() {
                tracing::warn!(plugin, "not applied until the node is restarted: {changes}");
            }
        }
        let files = self.files.locked().clone();
        for (name, path) in files.iter().filter(|(name, _)| !self.is_deployed(name)) {
            match self.reload(name, path).await {
                Ok(text) => tracing::info!(plugin = name, text, "reloaded"),
                Err(error) => {
                    let error = error.to_string();
                    tracing::error!(plugin = name, error, "not reloaded");
                }
            }
        }
        for config in configs {
            if let Err(error) = self.configure(config).await {
                let plugin = config.called();
                let error = error.to_string();
                tracing::error!(plugin, error, "the old configuration stays in force");
            }
        }
    }

    async fn configure(&self, config: &PluginConfig) -> Result<(), CommandError> {
        let handle = self.handles.get(&config.called()).ok_or(CommandError::NotStarted)?;
        let (reply, answer) = oneshot::channel();
        send(&handle.commands, Command::Configure(config.json(), reply)).await?;
        answer.await.unwrap_or(Err(CommandError::Stopping))
    }

    /// Applies the answer that discovery holds back and returns a summary of the changes. `None` if
    /// no answer is held.
    ///
    /// # Errors
    /// When there is no discovery plugin.
    pub async fn confirm(&self) -> Result<Option<String>, CommandError> {
        let handle = self.discovery().ok_or(CommandError::NoDiscovery)?;
        let (reply, answer) = oneshot::channel();
        send(&handle.commands, Command::Confirm(reply)).await?;
        answer.await.map_err(|_| CommandError::Stopping)
    }

    /// Tells discovery how many other members of the cluster are active. The loss of other entries
    /// in its answers needs no explanation.
    pub async fn tell_members(&self, active: usize) {
        if let Some(handle) = self.discovery() {
            // A plugin that has stopped has no use for it.
            let _stopped = send(&handle.commands, Command::Members(active)).await;
        }
    }

    /// Stops all plugins at the same time and waits until they have stopped.
    pub async fn stop(&self) {
        let stops = self.handles.values().map(|handle| async {
            let (reply, stopped) = oneshot::channel();
            if send(&handle.commands, Command::Stop(reply)).await.is_ok() {
                // If the manager is gone, the plugin has stopped.
                let _gone = stopped.await;
            }
        });
        let all = futures_util::future::join_all(stops);
        let within = Duration::from_millis(2 * PLUGIN_STOP_MS);
        if tokio::time::timeout(within, all).await.is_err() {
            tracing::error!("a plugin did not stop in time; the node stops without waiting for it");
        }
    }
}

async fn send(commands: &mpsc::Sender<Command>, command: Command) -> Result<(), CommandError> {
    commands.send(command).await.map_err(|_| CommandError::Stopped)
}
