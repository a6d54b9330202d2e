//! Asks a snapshot hook about each complete snapshot of this node, until it does not need the
//! files any more. So a hook that uploads has to remember nothing: whatever was interrupted, the
//! question comes again.

use super::hook::{Hook, kept_message};
use super::part::blocking;
use super::{Snapshots, tidy};
use core::time::Duration;
use futures_util::future::join_all;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use tokio::sync::Notify;
use tokio::time::{MissedTickBehavior, interval, sleep};
use zepto_abi::plugin::{EV_SNAP_KEPT, FLAG_STAY_ON_FAILURE, PluginStatus};
use zepto_core::lock::Lock;
use zepto_plugin::manager::{NoReply, State};
use zepto_plugin::runner::{Delivery, since};
use zepto_snapshot::directory;

/// Time between two rounds of questions, while the node runs and while it stops.
const ASK_EVERY: Duration = Duration::from_secs(1);
const ASK_AT_STOP_EVERY: Duration = Duration::from_millis(100);
/// Time after which the folders are listed again: one may have been mounted meanwhile.
const LIST_EVERY: Duration = Duration::from_secs(60);
/// The minor version of the interface since which hooks are asked.
const SINCE_MINOR: u16 = since(EV_SNAP_KEPT);

/// Which snapshots a hook needs.
#[derive(Default)]
pub(super) struct Kept {
    /// The directories that the hook does not need any more.
    released: Mutex<BTreeSet<PathBuf>>,
    /// The directories not yet released, the newest first, each with its question. Locked for a
    /// round.
    waiting: tokio::sync::Mutex<VecDeque<(PathBuf, Vec<u8>)>>,
    /// The directories of `waiting`, each with its last failure. Reports do not wait for a round.
    shown: Mutex<BTreeMap<PathBuf, Option<String>>>,
    /// The directories about which the hook cannot be asked, and why.
    unreadable: Mutex<BTreeMap<PathBuf, String>>,
    /// Whether the hook has ever needed a snapshot. If not, it only vetoes, and unreadable
    /// snapshots are not part of its backlog.
    has_needed: AtomicBool,
    /// The hook's error count when the last snapshot at which it had failed was released or
    /// deleted.
    errors_overcome: Mutex<Option<u64>>,
    /// Whether `waiting` has every snapshot in the folders that is not released.
    is_listed: AtomicBool,
    changed: Notify,
}

/// The snapshots that a hook still needs.
#[derive(Debug, Default)]
pub(crate) struct Backlog {
    pub waiting: u64,
    /// The number of waiting snapshots at which the hook has failed.
    pub failing: u64,
    /// The error of one failing snapshot.
    pub why: Option<String>,
    /// Whether the hook's last error belongs to a failure that is over.
    pub has_recovered: bool,
}

/// The result of a round. The newest snapshot that the hook needs decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Round {
    /// The hook needs nothing.
    Done,
    /// The hook works on a snapshot, or waits for a failure to pass.
    Busy,
    /// The hook fails for now, whether or not it works on an older snapshot.
    Failing,
}

impl Kept {
    /// Requests a new listing, because the complete snapshots in the folders have changed.
    pub fn look_again(&self) {
        self.is_listed.store(false, Ordering::Release);
        self.changed.notify_one();
    }
}

impl Hook {
    /// Whether the hook may still need the files in a directory.
    pub fn may_need(&self, directory: &Path) -> bool {
        let report = self.handle.report.borrow();
        let is_heard = matches!(report.state, State::Running | State::Probation)
            || report.flags & FLAG_STAY_ON_FAILURE != 0;
        report.minor >= SINCE_MINOR && is_heard && !self.kept.released.locked().contains(directory)
    }

    /// The directories that the hook has not released, each with its last failure.
    fn unfinished(&self) -> BTreeMap<PathBuf, Option<String>> {
        let mut all = self.kept.shown.locked().clone();
        if self.kept.has_needed.load(Ordering::Relaxed) {
            let unreadable = self.kept.unreadable.locked().clone();
            all.extend(unreadable.into_iter().map(|(directory, why)| (directory, Some(why))));
        }
        all
    }

    /// Replaces the directories that cannot be read, given their errors. Logs the new ones.
    fn note_unreadable(&self, mut all: BTreeMap<PathBuf, String>) {
        let mut known = self.kept.unreadable.locked();
        for (directory, why) in &mut all {
            let path = directory.display();
            *why = format!("{why}; the hook does not get {path} until it can be read");
            if !known.contains_key(directory) {
                tracing::warn!(plugin = self.name, "{why}");
            }
        }
        *known = all;
    }
}

/// Runs until the node ends.
pub(super) async fn run(snapshots: Arc<Snapshots>, hook: Arc<Hook>) {
    let kept = &hook.kept;
    let mut report = hook.handle.report.clone();
    let mut listing = interval(LIST_EVERY);
    listing.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut version = report.borrow().sha256.clone();
    loop {
        let (round, has_released) = ask(&snapshots, &hook).await;
        if has_released {
            tidy::after_release(&snapshots).await;
        }
        let other = tokio::select! {
            () = kept.changed.notified() => continue,
            _ = listing.tick() => {
                kept.look_again();
                continue;
            }
            () = sleep(ASK_EVERY), if round != Round::Done => continue,
            other = report.wait_for(|now| now.sha256 != version) => {
                other.map(|report| report.sha256.clone())
            }
        };
        // A new version of the plugin may need snapshots that the old version has released.
        let Ok(other) = other else { return };
        version = other;
        kept.released.locked().clear();
        kept.look_again();
    }
}

/// Asks about the snapshots that wait, up to the one at which the hook is busy. Also returns
/// whether it has released any.
async fn ask(snapshots: &Snapshots, hook: &Hook) -> (Round, bool) {
    let Hook { handle, kept, .. } = hook;
    if handle.report.borrow().minor < SINCE_MINOR {
        return (Round::Done, false);
    }
    let mut waiting = kept.waiting.lock().await;
    let has_failed = kept.shown.locked().values().any(Option::is_some);
    if !kept.is_listed.swap(true, Ordering::AcqRel) {
        *waiting = list(snapshots, hook).await;
        let mut shown = kept.shown.locked();
        *shown =
            waiting.iter().map(|(one, _)| (one.clone(), shown.remove(one).flatten())).collect();
    }
    let mut round = None;
    let mut has_released = false;
    let mut at = 0;
    while let Some((directory, question)) = waiting.get(at) {
        let question = Delivery::question(EV_SNAP_KEPT, question.clone());
        let answer = handle.ask(question).await;
        kept.has_needed.fetch_or(matches!(answer, Err(NoReply::Refused { .. })), Ordering::Relaxed);
        match answer {
            Ok(_) | Err(NoReply::Unsupported(_)) => {
                has_released |= kept.released.locked().insert(directory.clone());
                kept.shown.locked().remove(directory);
                waiting.remove(at);
            }
            Err(NoReply::Refused { status, .. }) if status == PluginStatus::Busy.code() => {
                round.get_or_insert(Round::Busy);
                break;
            }
            Err(why) => {
                let passing = PluginStatus::Timeout.code();
                let will_pass = matches!(why, NoReply::Refused { status, .. } if status == passing);
                round.get_or_insert(if will_pass { Round::Busy } else { Round::Failing });
                kept.shown.locked().insert(directory.clone(), Some(why.to_string()));
                at += 1;
            }
        }
    }
    if has_failed && kept.shown.locked().values().all(Option::is_none) {
        let errors = handle.report.borrow().errors;
        *kept.errors_overcome.locked() = Some(errors);
    }
    (round.unwrap_or(Round::Done), has_released)
}

/// The snapshots in the folders that the hook has not released, the newest first. Notes those that
/// cannot be read.
async fn list(snapshots: &Snapshots, hook: &Hook) -> VecDeque<(PathBuf, Vec<u8>)> {
    let mut all = Vec::new();
    let mut present = BTreeSet::new();
    let mut unreadable = BTreeMap::new();
    let released = hook.kept.released.locked().clone();
    let most_bytes = hook.handle.message_bytes_max;
    for base in snapshots.accepted_bases() {
        let node = snapshots.name.clone();
        let released = released.clone();
        let folder = base.clone();
        // A directory that an operator has named may be that of other clusters, too.
        let cluster = (base != snapshots.base).then(|| format!("{:032x}", snapshots.cluster));
        let found = blocking(move || {
            let mut found = Vec::new();
            let mut present = Vec::new();
            let mut failed = Vec::new();
            let survey = directory::survey(&base)?.unwrap_or_default();
            for (name, error) in survey.unreadable.iter().filter(|_| cluster.is_none()) {
                present.push(base.join(name));
                failed.push((base.join(name), error.to_string()));
            }
            for manifest in survey.manifests {
                let directory = base.join(&manifest.name);
                let is_foreign = cluster.as_ref().is_some_and(|own| *own != manifest.cluster);
                if is_foreign || released.contains(&directory) {
                    present.push(directory);
                    continue;
                }
                match kept_message(&manifest, &directory, &node, most_bytes) {
                    Ok(question) => found.push((manifest.cut_ms, directory, question)),
                    Err(error) => failed.push((directory, error.to_string())),
                }
            }
            Ok((found, present, failed))
        });
        let (found, known, failed) = found
            .await
            .unwrap_or_else(|error| (Vec::new(), Vec::new(), vec![(folder, error.to_string())]));
        all.extend(found);
        present.extend(known);
        unreadable.extend(failed);
    }
    unreadable.retain(|directory, _| !released.contains(directory));
    hook.note_unreadable(unreadable);
    hook.kept.released.locked().retain(|directory| present.contains(directory));
    all.sort_by_key(|(cut_ms, ..)| core::cmp::Reverse(*cut_ms));
    all.into_iter().map(|(_, directory, question)| (directory, question)).collect()
}

impl Snapshots {
    /// What a plugin still needs; nothing unless it is a hook.
    pub(crate) fn backlog(&self, plugin: &str) -> Backlog {
        let Some(hook) = self.hooks.all.iter().find(|hook| hook.name == plugin) else {
            return Backlog::default();
        };
        let mut shown = hook.unfinished();
        shown.retain(|directory, _| hook.may_need(directory));
        let waiting = shown.len() as u64;
        let failing = shown.values().flatten().count() as u64;
        let report = hook.handle.report.borrow();
        let has_recovered = *hook.kept.errors_overcome.locked() == Some(report.errors)
            && report.faults.values().sum::<u64>() + report.rollbacks == 0;
        Backlog { waiting, failing, why: shown.into_values().flatten().next_back(), has_recovered }
    }

    /// Waits while hooks work on snapshots, when the node stops: up to `within`, or until
    /// `interrupt` completes.
    pub(crate) async fn wait_for_hooks(
        &self,
        within: Duration,
        interrupt: impl Future<Output = ()>,
    ) {
        let all = join_all(self.hooks.all.iter().map(|hook| self.wait_for(hook)));
        let has_ended = tokio::select! {
            biased;
            waited = tokio::time::timeout(within, all) => waited.is_ok(),
            () = interrupt => false,
        };
        if !has_ended {
            tracing::warn!(
                "a hook has not finished with all snapshots; keep {}",
                self.base.display()
            );
        }
    }

    /// A hook that cannot tell whether it works is waited for while it makes requests.
    async fn wait_for(&self, hook: &Hook) {
        let plugin = &hook.name;
        let mut is_logged = false;
        loop {
            let (round, _) = ask(self, hook).await;
            let is_requesting = self.hooks.has_told_stop() && hook.handle.is_requesting().await;
            if round == Round::Failing || (round == Round::Done && !is_requesting) {
                for directory in hook.unfinished().into_keys() {
                    let directory = directory.display();
                    tracing::warn!(plugin, "the hook has not finished with {directory}; keep it");
                }
                return;
            }
            if !core::mem::replace(&mut is_logged, true) {
                tracing::info!(plugin, "waiting for the hook; a second signal ends the wait");
            }
            sleep(ASK_AT_STOP_EVERY).await;
        }
    }
}
