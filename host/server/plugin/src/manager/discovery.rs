//! Publishes the answers of a discovery plugin, or holds them back.

use super::{DiscoveryReport, HeldReport, MS, Manager};
use crate::vet::{Answer, Change, Discovered, Offer};
use std::sync::Arc;
use zepto_core::limits::PLUGIN_HOLD_MS;
use zepto_core::time::Nanos;

/// Time before a full answer is requested.
const RESYNC_AFTER_NS: u64 = 1_000_000_000;
/// Time for the cluster to explain a held answer: more than it takes to declare a node dead.
const EXPLAINED_WITHIN_NS: u64 = 20_000 * MS;
const REMOVES_TOO_MANY: &str = "its answer removes too many nodes";
const _: () = assert!(EXPLAINED_WITHIN_NS < PLUGIN_HOLD_MS * MS);

impl Manager {
    /// Notes how many other members are active.
    pub(super) fn set_members(&mut self, active: usize) {
        let now = self.env.now();
        if let Some(change) = self.roster.as_mut().and_then(|it| it.set_active(active, now)) {
            let plugin = &self.parts.setting.name;
            tracing::info!(plugin, removed = ?change.removed, "the held answer is right");
            self.resync_at = None;
            self.publish();
        }
    }

    /// Rolls back a new version whose held answer the cluster has not explained in time.
    pub(super) async fn check_held(&mut self, now: Nanos) {
        let held = self.roster.as_ref().and_then(|roster| roster.held());
        if held.is_some_and(|held| now.0 >= held.since.0 + EXPLAINED_WITHIN_NS) {
            self.roll_back(REMOVES_TOO_MANY).await;
        }
    }

    /// Applies and publishes an answer, or holds it back.
    pub(super) async fn offer(&mut self, answer: &Answer) {
        let name = self.parts.setting.name.clone();
        let now = self.env.now();
        let Some(roster) = &mut self.roster else { return };
        let before = roster.held().cloned();
        let is_first = !roster.has_base();
        match roster.offer(answer, now) {
            Offer::Applied(change) => {
                self.resync_at = None;
                if before.is_some() {
                    tracing::info!(plugin = name, "no answer is held any more");
                }
                if change != Change::default() {
                    let Change { added, removed, changed } = change;
                    tracing::info!(
                        plugin = name,
                        ?added,
                        ?removed,
                        ?changed,
                        "discovered nodes changed"
                    );
                }
                self.publish();
            }
            Offer::Held(held) => {
                let (removes, known) = held.removes;
                let wants = if held.wants_operator {
                    "until an operator confirms it with `zepto-host member confirm`"
                } else {
                    "until it is repeated, or confirmed with `zepto-host member confirm`"
                };
                // Discovery may repeat the same answer every minute.
                if before.is_none_or(|before| before.removes != held.removes) {
                    tracing::warn!(plugin = name, removes, known, "answer held {wants}");
                }
                self.report.send_modify(|report| report.held += 1);
                // After the hold a repeated answer is applied, unless only an operator may do that.
                let repeat = Nanos(now.0.max(held.since.0 + PLUGIN_HOLD_MS * MS) + MS);
                self.resync_at = (!held.wants_operator).then_some(repeat);
                self.publish();
                // The version before has just listed these nodes. A single one may be missing
                // because its own plugin is being replaced.
                if is_first && removes > 1 {
                    self.roll_back(REMOVES_TOO_MANY).await;
                }
            }
            Offer::NoBase => {
                tracing::warn!(
                    plugin = name,
                    "a change came before any full answer; requesting one"
                );
                self.resync_at = Some(Nanos(now.0 + RESYNC_AFTER_NS));
            }
        }
    }

    /// Prepares for the answers of another instance.
    pub(super) fn begin_roster(&mut self) {
        if let Some(roster) = &mut self.roster {
            roster.begin();
            self.resync_at = None;
            self.publish();
        }
    }

    fn publish(&self) {
        let Some(roster) = &self.roster else { return };
        let held = roster.held().map(|held| {
            let (removes, known) = held.removes;
            HeldReport { removes, known, wants_operator: held.wants_operator }
        });
        let all: Vec<Discovered> = roster.all().cloned().collect();
        // The list comes first: a node that reads of an answer must not find an older list.
        self.nodes.send_if_modified(|known| {
            let is_other = **known != all;
            if is_other {
                *known = Arc::new(all);
            }
            is_other
        });
        let nodes = roster.others().count();
        let discovery = DiscoveryReport { nodes, answered: roster.answered(), held };
        self.report.send_modify(|report| report.discovery = Some(discovery));
    }

    /// Applies the held answer, which an operator has confirmed.
    pub(super) fn confirm(&mut self) -> Option<String> {
        let change = self.roster.as_mut()?.confirm(self.env.now())?;
        tracing::info!(plugin = self.parts.setting.name, removed = ?change.removed, "confirmed");
        self.resync_at = None;
        self.publish();
        Some(format!("{} removed, {} added", change.removed.len(), change.added.len()))
    }
}
