//! Keeps the ticks of a journal with their symbols when the control log has gone backward.
//!
//! Ticks have only the ids of symbols. The journal saves the names every two seconds. Say that ES
//! gets the id 7, the node crashes at once, and starts with an older control log. No file knows ES,
//! and the next new symbol would get the id 7 with its ticks. So the id is called `#7` first.

use super::NodeJournal;
use super::start::{OFFER_WITHIN, on_own_thread, propose};
use crate::log::Log;
use crate::start_error::StartError;
use crate::tasks::NodeFailure;
use std::sync::Arc;
use tokio::time::Instant;
use zepto_control::{Command, ControlLog, State};
use zepto_core::limits::INTERN_BATCH_MAX;
use zepto_journal::{Found, LoggedNames, placeholder_name};

/// The journal of a starting node.
pub(super) struct Replayed {
    pub found: Arc<Found>,
    /// The highest symbol id among its ticks in memory, which are the newest ones.
    pub last_symbol: Option<u32>,
    /// Whether the control log beside it was gone.
    pub has_new_log: bool,
}

/// The names of the control log.
struct Logged<'a>(&'a State);

impl LoggedNames for Logged<'_> {
    fn name(&self, id: u32) -> String {
        self.0.symbol_name(id).unwrap_or_default()
    }

    fn are(&self, first: u32, names: &[&str]) -> bool {
        self.0.with_topology(|topology| {
            let logged = (first..).map(|id| topology.symbols.name(id).unwrap_or_default());
            names.iter().zip(logged).all(|(name, logged)| *name == logged)
        })
    }
}

impl NodeJournal {
    /// Makes the journal and the log agree on the name of each id that has ticks, or fails.
    pub(super) async fn agree_on_names(
        self: &Arc<Self>,
        replayed: &Replayed,
        log: &Log,
        failure: &NodeFailure,
    ) -> Result<(), StartError> {
        self.add_placeholders(replayed, log, failure).await?;
        if self.restore_symbols(&replayed.found, log, failure).await? {
            self.restore_symbols(&replayed.found, log, failure).await?;
        }
        Ok(())
    }

    /// Names the ids of replayed ticks for which neither the journal nor the log has a sure name.
    async fn add_placeholders(
        self: &Arc<Self>,
        replayed: &Replayed,
        log: &Log,
        failure: &NodeFailure,
    ) -> Result<(), StartError> {
        let state = Arc::clone(log.state());
        // At a fork, a survivor went on without the majority, and the two sides may have named
        // later ids differently. A lost control log may have been on either side, so only names
        // from before the first fork are certain.
        let fork = state.view().placement().recovery.forks.first().copied();
        let sure =
            fork.filter(|_| replayed.has_new_log).map_or(state.symbols_len(), |it| it.symbols);
        let Some(last) = replayed.last_symbol.filter(|last| *last >= sure) else { return Ok(()) };
        let this = Arc::clone(self);
        let found = Arc::clone(&replayed.found);
        let first = on_own_thread(failure, move || {
            let added = found.add_placeholders(sure..last + 1, &|id| Logged(&state).name(id));
            added.map_err(|error| this.location.failed(error))
        });
        if let Some(name) = first.await?.map(placeholder_name) {
            tracing::warn!(
                "the names of the newest symbols were lost with the control log; their ticks are \
                 under {name} and so on"
            );
        }
        Ok(())
    }

    /// Gives a control log that went backward the names that only the journal has. Otherwise new
    /// symbols would get their ids, and their ticks. Returns whether there were any. If so, call it
    /// again: that fails if a producer's new symbol has taken one of the ids meanwhile.
    async fn restore_symbols(
        self: &Arc<Self>,
        found: &Arc<Found>,
        log: &Log,
        failure: &NodeFailure,
    ) -> Result<bool, StartError> {
        let this = Arc::clone(self);
        let found = Arc::clone(found);
        let state = Arc::clone(log.state());
        let names = on_own_thread(failure, move || {
            let later = found.later_symbols(state.symbols_len(), &Logged(&state));
            later.map_err(|error| this.location.replay_failed(error))
        });
        let names = names.await?;
        if names.is_empty() {
            return Ok(false);
        }
        tracing::warn!(
            symbols = names.len(),
            "the control log is older than the journal, and gets its last symbols from there"
        );
        for batch in names.chunks(INTERN_BATCH_MAX) {
            propose(
                log,
                Command::Intern { names: batch.to_vec() },
                Some(Instant::now() + OFFER_WITHIN),
            )
            .await?;
        }
        Ok(true)
    }

    /// Saves the log's first `count` names in the journal when a fork keeps the node from joining.
    /// The log is put aside next, and ticks without names would get placeholders.
    pub async fn save_names(
        self: &Arc<Self>,
        log: &Log,
        count: u32,
        failure: &NodeFailure,
    ) -> Result<(), StartError> {
        let this = Arc::clone(self);
        let state = Arc::clone(log.state());
        on_own_thread(failure, move || {
            let found = this.location.find(&this.name)?;
            let added = found.add_symbols(count, &Logged(&state));
            added.map_err(|error| this.location.failed(error))
        })
        .await
    }
}
