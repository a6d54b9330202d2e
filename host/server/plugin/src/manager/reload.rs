//! Opens a new version beside the old one, passes the old state to it, checks its health, and only
//! then puts it into service. The old version stays open during the probation, for a rollback.

use super::ask::ask_and_wait;
use super::live::Live;
use super::quarantine::Quarantine;
use super::{MS, Manager, NoReply, Previous, State};
use crate::error::{CommandError, LoadError};
use crate::file::PluginFile;
use crate::loader::Loaded;
use crate::runner::Delivery;
use std::sync::Arc;
use zepto_abi::plugin::STOP_REPLACED;
use zepto_core::limits::{
    PLUGIN_OPEN_MS, PLUGIN_PROBATION_MS, PLUGIN_REPLY_MS, PLUGIN_STATE_BYTES_MAX,
};
use zepto_core::time::Nanos;

impl Manager {
    /// Replaces the plugin by a new version and returns its name, version and hash. If the new
    /// version does not get into service, the old one continues.
    pub(super) async fn reload(&mut self, file: PluginFile) -> Result<String, CommandError> {
        let sha256 = file.sha256;
        self.parts.config.check_hash(sha256)?;
        if let Some(why) = self.quarantine.why(sha256, self.env.now()) {
            return Err(LoadError::Quarantined(why.to_owned()).into());
        }
        if self.live.is_some() && sha256 == self.loaded.sha256 {
            return Ok(format!("{sha256} is in service already"));
        }
        if let Err(error) = self.replace(file).await {
            let why = error.to_string();
            tracing::error!(plugin = self.parts.setting.name, %sha256, why, "not reloaded");
            if error.is_caused_by_file() {
                self.quarantine.put(sha256, &why, self.env.now());
            }
            return Err(error.into());
        }
        // The new version may have failed at its first event.
        if let Some(why) = self.quarantine.why(sha256, self.env.now()) {
            return Err(CommandError::RolledBack(why.to_owned()));
        }
        Ok(self.version())
    }

    /// Returns to an earlier version, whether or not it is in quarantine. It has no probation,
    /// whose failure would bring the unwanted version back.
    pub(super) async fn go_back(&mut self, file: PluginFile) -> Result<String, CommandError> {
        let sha256 = file.sha256;
        self.parts.config.check_hash(sha256)?;
        if let Some(old) = self.previous.take_if(|old| old.live.loaded.sha256 == sha256) {
            if let Some(live) = self.live.take() {
                self.stop_instance(live, STOP_REPLACED).await;
            }
            self.reinstate(old.live).await;
        } else if self.loaded.sha256 != sha256 {
            self.replace(file).await?;
        }
        self.end_probation().await;
        if self.loaded.sha256 == sha256 {
            Ok(self.version())
        } else {
            Err(CommandError::EarlierVersionFailed(self.report.borrow().last_error.clone()))
        }
    }

    /// The name, version and hash of the version in service.
    fn version(&self) -> String {
        let Loaded { info, sha256, .. } = &self.loaded;
        format!("{} {} {sha256}", info.name, info.version)
    }

    /// Passes another configuration to the instance. If the instance refuses it, nothing changes.
    pub(super) async fn configure(&mut self, json: String) -> Result<(), CommandError> {
        if json == self.parts.opening.config {
            return Ok(());
        }
        let from = self.generation();
        let live = self.live.as_mut().ok_or(NoReply::Down)?;
        let deadline = Nanos(self.env.now().0 + PLUGIN_REPLY_MS * MS);
        let mut outcomes = Vec::new();
        let config = Delivery::config(&json);
        let taken = ask_and_wait(live, &self.env, config, deadline, &mut outcomes).await;
        // Record the configuration before handling the outcomes, since one of them may cause a
        // rollback.
        if taken.is_ok() {
            // A file may have failed only because of the old configuration.
            self.quarantine = Quarantine::default();
            tracing::info!(plugin = self.parts.setting.name, "new configuration");
            self.report.send_modify(|report| report.configurations += 1);
            live.config.clone_from(&json);
            // Later instances open with it.
            self.parts.opening.config = json;
        }
        for outcome in outcomes {
            if self.generation() == from {
                self.handle_outcome(outcome).await;
            }
        }
        taken.map(drop).map_err(|why| match why {
            NoReply::Unsupported(_) => CommandError::NotConfigurable,
            why => why.into(),
        })
    }

    /// Begins a probation again that a restart of the node has interrupted. Call it before
    /// [`Self::run`], with the version to which a failure returns.
    pub(crate) async fn resume_probation(&mut self, before: PluginFile) -> Result<(), LoadError> {
        self.parts.config.check_hash(before.sha256)?;
        let mut old = self.open_other(before).await?;
        old.release().await;
        self.begin_probation(old);
        Ok(())
    }

    /// Logs a warning, and reports it as the plugin's last error.
    pub(crate) fn warn(&self, text: String) {
        tracing::warn!(plugin = self.parts.setting.name, "{text}");
        self.report.send_modify(|report| report.set_error(text, &*self.env));
    }

    fn begin_probation(&mut self, old: Live) {
        let until = Nanos(self.env.now().0 + PLUGIN_PROBATION_MS * MS);
        self.previous = Some(Previous { live: old, until });
    }

    /// Opens another version beside the one in service.
    async fn open_other(&mut self, file: PluginFile) -> Result<Live, LoadError> {
        let loader = Arc::clone(&self.parts.loader);
        let setting = self.parts.setting.clone();
        let loading = tokio::task::spawn_blocking(move || loader.load(&file, &setting));
        let loaded = loading.await.map_err(|error| LoadError::System(error.to_string()))??;
        if loaded.info.kinds != self.loaded.info.kinds {
            let text = "its kinds differ from those of the version in service";
            return Err(LoadError::Kind(text.into()));
        }
        Ok(self.open_instance(&loaded).await?.0)
    }

    async fn replace(&mut self, file: PluginFile) -> Result<(), LoadError> {
        let mut next = self.open_other(file).await?;
        let loaded = next.loaded.clone();
        if let Err(error) = self.hand_over(&loaded, &mut next).await {
            next.close().await;
            return Err(error);
        }
        self.swap(loaded, next).await;
        Ok(())
    }

    /// Passes the state of the old instance to the new one, and checks the new one's health.
    async fn hand_over(&mut self, loaded: &Loaded, next: &mut Live) -> Result<(), LoadError> {
        let deadline = Nanos(self.env.now().0 + 2 * PLUGIN_OPEN_MS * MS);
        // Outcomes of the new instance are ignored until it is in service.
        let mut outcomes = Vec::new();
        if let Some(bytes) = self.export(loaded.info.min_state_version, deadline).await? {
            let import = Delivery::import_state(self.loaded.info.state_version, bytes);
            let imported = ask_and_wait(next, &self.env, import, deadline, &mut outcomes).await;
            if let Err(why) = imported {
                tracing::info!(%why, "state not imported; the new version starts without it");
            }
        }
        let health = Delivery::health();
        let healthy = ask_and_wait(next, &self.env, health, deadline, &mut outcomes).await;
        healthy.map(drop).map_err(|why| LoadError::Open(format!("the health check failed: {why}")))
    }

    /// Exports the state of the instance in service; `None` if it has no state of version `oldest`
    /// or later. The instance stays in service, and its outcomes are handled.
    async fn export(&mut self, oldest: u32, deadline: Nanos) -> Result<Option<Vec<u8>>, LoadError> {
        let from = self.generation();
        let Some(old) = &mut self.live else { return Ok(None) };
        if self.loaded.info.state_version < oldest {
            return Ok(None);
        }
        let mut outcomes = Vec::new();
        let export = Delivery::export_state();
        let exported = ask_and_wait(old, &self.env, export, deadline, &mut outcomes).await;
        for outcome in outcomes {
            self.handle_outcome(outcome).await;
            if self.generation() != from {
                let text = "the version in service was rolled back meanwhile; try again";
                return Err(LoadError::System(text.into()));
            }
        }
        match exported {
            Ok(bytes) if bytes.len() <= PLUGIN_STATE_BYTES_MAX => return Ok(Some(bytes)),
            Ok(bytes) => tracing::warn!(
                bytes = bytes.len(),
                "state too large; the new version starts without it"
            ),
            Err(why) => tracing::info!(%why, "no state; the new version starts without it"),
        }
        Ok(None)
    }

    async fn swap(&mut self, loaded: Loaded, next: Live) {
        let old = self.live.take();
        self.abandon();
        if let Some(previous) = self.previous.take() {
            previous.live.close().await;
        }
        if let Some(mut old) = old {
            self.send_stop(&mut old, STOP_REPLACED).await;
            self.begin_probation(old);
        }
        let plugin = &self.parts.setting.name;
        tracing::info!(plugin, sha256 = %loaded.sha256, "new version in service");
        self.loaded = loaded;
        self.live = Some(next);
        self.begin_roster();
        self.restarts.forget();
        self.restart_at = None;
        let loaded = &self.loaded;
        self.report.send_modify(|report| {
            report.set_loaded(loaded);
            report.end_tally();
            report.reloads += 1;
            report.last_error.clear();
        });
        // Boxed, since a fault at the first event causes a rollback, which begins again.
        Box::pin(self.begin()).await;
    }

    /// Returns to the previous version after the new one failed, if the previous one is still open.
    pub(super) async fn roll_back(&mut self, why: &str) {
        let Some(old) = self.previous.take() else { return };
        let plugin = &self.parts.setting.name;
        let sha256 = self.loaded.sha256;
        tracing::error!(plugin, %sha256, why, "new version failed; rolled back");
        self.quarantine.put(sha256, why, self.env.now());
        if let Some(live) = self.live.take() {
            live.close().await;
        }
        self.report.send_modify(|report| report.set_error(why.to_owned(), &*self.env));
        self.reinstate(old.live).await;
    }

    /// Puts the previous version into service again.
    async fn reinstate(&mut self, old: Live) {
        self.abandon();
        self.loaded = old.loaded.clone();
        self.live = Some(self.fit_for_service(old).await);
        self.begin_roster();
        let loaded = &self.loaded;
        self.report.send_modify(|report| {
            report.set_loaded(loaded);
            report.end_tally();
            report.rollbacks += 1;
            report.state = State::Running;
        });
        Box::pin(self.begin()).await;
    }

    /// A working instance of the previous version that has the configuration in force. A new one is
    /// opened if the old one has failed as it was replaced, or if the configuration has changed: a
    /// `CONFIG` event could only follow the start, and not every plugin handles it.
    async fn fit_for_service(&mut self, old: Live) -> Live {
        let has_config = old.config == self.parts.opening.config;
        if has_config && !old.has_failed {
            return old;
        }
        let error = match self.open_again().await {
            Ok((new, _)) => {
                old.close().await;
                return new;
            }
            // Its start fails, and it is restarted as after any fault.
            Err(_) if has_config => return old,
            Err(error) => error,
        };
        let text = format!(
            "the version before runs with its earlier configuration, because it does not open with \
             the new one ({error}); correct that before the node's next start"
        );
        tracing::error!(plugin = self.parts.setting.name, "{text}");
        self.report.send_modify(|report| {
            let cause = report.last_error.lines().next().map(|cause| format!("{cause}; "));
            report.set_error(cause.unwrap_or_default() + &text, &*self.env);
        });
        // Put the earlier configuration back in force: this version must be able to restart after a
        // fault, and the next SIGHUP must see the new configuration as a change.
        self.parts.opening.config.clone_from(&old.config);
        old
    }

    /// Closes the previous version, since the new one has not failed.
    pub(super) async fn end_probation(&mut self) {
        let Some(old) = self.previous.take() else { return };
        tracing::info!(plugin = self.parts.setting.name, "probation is over");
        old.live.close().await;
        self.report.send_modify(|report| report.state = State::Running);
    }
}
