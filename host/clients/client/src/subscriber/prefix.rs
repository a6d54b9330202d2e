//! A subscription to a prefix. Shards know no names, so they send the symbols that had the prefix
//! when their lanes opened, and all that were issued later. Those are sorted out here.

use super::receiver::{Lanes, Receiver};
use crate::Client;
use crate::connection::ask::TRY_PAUSES;
use crate::task::{Task, spawn};
use std::sync::Arc;
use std::sync::mpsc::{self, sync_channel};
use zepto_cluster::view::View;
use zepto_core::symbols::for_cluster;
use zepto_transport::waiting::Poller;

/// Ticks of other symbols after which the lanes are replaced by narrower ones.
const UNWANTED_MAX: u64 = 1 << 16;

/// The result of a look-up of names.
struct Found {
    /// Further ids that have the prefix.
    ids: Vec<u32>,
    /// The first id that was not looked at.
    known: u32,
}

pub(super) struct Prefix {
    client: Client,
    text: String,
    /// The names of the ids below this one were looked at.
    known: u32,
    /// The ids that have the prefix, in order, without those that the first lanes have named.
    later: Vec<u32>,
    /// `known` when the subscriber began. Shards filter the ids below it themselves.
    first_known: u32,
    /// Ticks that were dropped here because their symbols lack the prefix.
    unwanted: u64,
    /// A look-up of further names.
    asked: Option<(Task, mpsc::Receiver<Found>)>,
}

impl Prefix {
    pub fn new(client: Client, text: String, known: u32) -> Self {
        let first_known = known;
        Self { client, text, known, later: Vec::new(), first_known, unwanted: 0, asked: None }
    }

    /// Makes sure that the names up to that of a symbol are known; returns whether they are. If
    /// not, the poller is woken when they have arrived.
    pub fn learn<L: Lanes>(
        &mut self,
        highest: u32,
        receiver: &mut Receiver<L>,
        view: &View,
        poller: &Arc<Poller>,
    ) -> bool {
        if let Some((_, answer)) = &self.asked {
            let Ok(Found { ids, known }) = answer.try_recv() else { return false };
            receiver.narrow(view, &ids, known);
            self.later.extend(ids);
            self.known = known;
            self.asked = None;
            // An id that is still unknown was never issued.
            return true;
        }
        if highest < self.known {
            return true;
        }
        let client = self.client.clone();
        let text = self.text.clone();
        let from = self.known;
        let (sender, answer) = sync_channel(1);
        let poller = Arc::clone(poller);
        let task = spawn(&self.client.inner.runtime, async move {
            let found = loop {
                let mut ids = Vec::new();
                let issued = Some(highest.saturating_add(1));
                match client.each_symbol(&text, from, issued, |id, _| ids.push(id)).await {
                    Ok(known) => break Found { ids, known },
                    Err(error) => tracing::warn!(%error, "a subscriber waits for new names"),
                }
                tokio::time::sleep(TRY_PAUSES.longest).await;
            };
            drop(sender.try_send(found));
            poller.wake();
        });
        self.asked = Some((Task(task), answer));
        false
    }

    /// Whether a symbol that a lane has brought has the prefix.
    pub fn wants(&mut self, symbol: u32) -> bool {
        let id = for_cluster(symbol);
        let is_wanted = id < self.first_known || self.later.binary_search(&id).is_ok();
        self.unwanted += u64::from(!is_wanted);
        is_wanted
    }

    /// Whether so many unwanted ticks have come that narrower lanes pay off. If so, the count
    /// restarts.
    pub fn take_waste(&mut self) -> bool {
        self.unwanted >= UNWANTED_MAX && core::mem::take(&mut self.unwanted) > 0
    }
}
