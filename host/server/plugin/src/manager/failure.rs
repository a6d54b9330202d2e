//! Handles faults: opens another instance after a pause, or stops doing so after too many failures.

use super::live::{Live, Outcome};
use super::{MS, Manager, NoReply, State};
use crate::config::Then;
use crate::error::LoadError;
use crate::instance::Fault;
use std::sync::Arc;

impl Manager {
    /// Handles a fault of the instance in service.
    pub(super) async fn fault(&mut self, fault: &Fault) {
        let name = self.parts.setting.name.clone();
        tracing::error!(plugin = name, "{fault}");
        self.report.send_modify(|report| {
            *report.faults.entry(fault.kind).or_default() += 1;
            report.set_error(fault.to_string(), &*self.env);
            report.end_tally();
        });
        self.end_questions(&NoReply::Ended(fault.to_string()));
        self.abandon();
        if self.previous.is_some() {
            self.roll_back(&fault.to_string()).await;
            return;
        }
        self.pause_or_fail(&fault.to_string());
    }

    /// Drops the instance and ends its questions.
    pub(super) fn abandon(&mut self) {
        self.live = None;
        self.end_questions(&NoReply::Down);
    }

    fn end_questions(&mut self, why: &NoReply) {
        for question in core::mem::take(&mut self.questions).into_values() {
            drop(question.reply.send(Err(why.clone())));
        }
    }

    fn pause_or_fail(&mut self, why: &str) {
        let name = &self.parts.setting.name;
        let now = self.env.now();
        self.restart_at = self.restarts.after_failure(now, self.env.random());
        let state = match self.restart_at {
            Some(at) => {
                let pause_ms = (at.0 - now.0) / MS;
                tracing::warn!(plugin = name, pause_ms, "restarting after a pause");
                State::Restarting
            }
            None => {
                tracing::error!(
                    plugin = name,
                    "failed too often; its last good answer stays in use"
                );
                State::Failed
            }
        };
        self.report.send_modify(|report| report.state = state);
        if state == State::Failed && self.parts.config.on_failure.then == Then::Abort {
            self.parts.fail.send_replace(Some(format!("plugin {name} failed: {why}")));
        }
    }

    /// Opens another instance of the same version.
    pub(super) async fn restart(&mut self) {
        self.restart_at = None;
        self.report.send_modify(|report| report.restarts += 1);
        match self.open_again().await {
            Ok((live, outcome)) => {
                self.live = Some(live);
                self.begin_roster();
                self.handle_outcome(outcome).await;
                self.begin().await;
            }
            Err(error) => {
                tracing::error!(plugin = self.parts.setting.name, %error, "restart failed");
                self.report.send_modify(|report| report.set_error(error.to_string(), &*self.env));
                self.pause_or_fail(&error.to_string());
            }
        }
    }

    /// Opens the version in service once more, with the configuration in force.
    pub(super) async fn open_again(&mut self) -> Result<(Live, Outcome), LoadError> {
        let loader = Arc::clone(&self.parts.loader);
        let loaded = self.loaded.clone();
        let renewing = tokio::task::spawn_blocking(move || loader.renew(&loaded));
        self.loaded = renewing.await.map_err(|error| LoadError::System(error.to_string()))??;
        self.open_instance(&self.loaded.clone()).await
    }
}
