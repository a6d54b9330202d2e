//! The weight and the zone of this node: it joins with them, and its zone may be found later.
//! [`zepto_cluster::member_settings`] decides which source has priority.

use crate::config::Config;
use crate::log::{Log, propose_fixed};
use crate::plugins::FoundZone;
use core::time::Duration;
use tokio::time::sleep;
use zepto_cluster::member_settings::{MemberSettings, Sources};
use zepto_cluster::topology::{Member, Placement};
use zepto_control::datadir::{DataDir, MemberFile};
use zepto_control::{Command, ControlLog, Outcome};
use zepto_core::NodeId;
use zepto_core::limits::PROPOSE_MS;

/// Pause before a zone is proposed again.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// The settings of this node and their sources.
pub(crate) struct OwnSettings {
    sources: Sources,
    /// The zone that discovery has found, if there is discovery.
    found: Option<FoundZone>,
    file: MemberFile,
}

impl OwnSettings {
    pub fn new(config: &Config, data_dir: &DataDir, found: Option<FoundZone>) -> Self {
        let file = data_dir.member_file();
        // Earlier releases have no file, and gave a node the default unless it was configured.
        let earlier = || data_dir.cluster().map(|_| MemberSettings::default());
        let last = file.read().or_else(earlier);
        let zone = Some(config.zone.clone()).filter(|zone| !zone.is_empty());
        let sources = Sources { weight: config.weight, zone, found_zone: None, last };
        Self { sources, found, file }
    }

    /// Takes the zone that discovery has found by now. Until it finds one, the last zone stays.
    pub async fn update(&mut self) {
        let Some(found) = &mut self.found else { return };
        let found = found.get().await;
        let last = || self.sources.last.as_ref().map(|last| last.zone.clone());
        let zone = found.or_else(last);
        self.sources.found_zone = zone.filter(|zone| !zone.is_empty());
    }

    /// Whether the result of [`Self::to_join`] depends on what the log has.
    pub fn depend_on_log(&self) -> bool {
        self.sources.weight.is_none() || self.sources.zone.is_none()
    }

    /// What this node joins with, if the log has `now`.
    pub fn to_join(&self, now: Option<&MemberSettings>) -> MemberSettings {
        self.sources.to_join(now)
    }

    /// Notes that the log has these settings, unless an operator has changed them.
    pub fn applied(&mut self) {
        let own = self.sources.own();
        if self.sources.last.as_ref() == Some(&own) {
            return;
        }
        if let Err(error) = self.file.write(&own) {
            tracing::warn!(%error, "the next start may take the zone for an operator's");
        }
        self.sources.last = Some(own);
    }

    /// Proposes the zones that discovery finds while the node runs. Ends if it finds none.
    pub async fn follow(mut self, me: NodeId, log: Log) {
        if self.sources.zone.is_some() {
            return;
        }
        loop {
            self.update().await;
            while !self.propose_zone(me, &log).await {
                sleep(RETRY_AFTER).await;
            }
            self.applied();
            let Some(found) = &mut self.found else { return };
            if !found.changed().await {
                return;
            }
        }
    }

    /// Proposes the zone if the log has another one. Returns whether the log has it now.
    async fn propose_zone(&self, me: NodeId, log: &Log) -> bool {
        let view = log.state().view();
        let Some(now) = settings_of(view.placement(), |member| member.id == me) else {
            return true;
        };
        let zone = self.to_join(Some(&now)).zone;
        if zone == now.zone {
            return true;
        }
        tracing::info!(zone, "discovery has found the zone of this node");
        let within = Duration::from_millis(PROPOSE_MS);
        let command = Command::Zone { node: me, zone };
        matches!(propose_fixed(log, within, command).await, Outcome::Committed { .. })
    }
}

/// The weight and the zone that the log has for a member, chosen by id and name.
pub(crate) fn settings_of(
    placement: &Placement,
    is_it: impl Fn(&Member) -> bool,
) -> Option<MemberSettings> {
    let member = placement.members.iter().find(|member| is_it(member))?;
    Some(MemberSettings { weight: member.weight, zone: member.zone.clone() })
}
