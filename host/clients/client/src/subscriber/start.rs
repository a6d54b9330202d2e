//! Begins a subscriber: finds its symbols, takes a cut, and opens its lanes.

use super::cursors::{Beginning, Start};
use super::deletions::Deletions;
use super::opener::Opener;
use super::origin::other_selection;
use super::past::Past;
use super::prefix::Prefix;
use super::{Position, Receiver, Subscriber};
use crate::connection::ask::impossible;
use crate::query::KindSet;
use crate::scan::Symbols;
use crate::{Client, ClientError};
use std::sync::Arc;
use tokio::time::{Instant, timeout_at};
use zepto_core::limits::RPC_LANE_SLOTS;
use zepto_store::subscription::{Interest, ShardRequest};
use zepto_transport::waiting::Poller;

/// Slots of a lane for one symbol. A program may have hundreds of such subscribers.
const ONE_SYMBOL_SLOTS: u32 = 2048;
const TICKS_MAX_DEFAULT: usize = 1024;

/// What a [`Subscriber`] delivers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubscriberOptions {
    /// The table, 0 to 255.
    pub table: u16,
    /// The symbols. A prefix and "all" also cover symbols that are issued later.
    pub symbols: Symbols,
    /// The kinds.
    pub kinds: KindSet,
    /// With an event time, the stored ticks from that time on come first, and no tick with an
    /// earlier time comes. Without one, the subscriber begins with the ticks that arrive from now
    /// on.
    pub from_ns: Option<u64>,
    /// Whether a new name gets an id, for good. Otherwise it is refused.
    pub issues_symbols: bool,
    /// Most ticks of one event; at least one.
    pub ticks_max: usize,
}

impl SubscriberOptions {
    /// All new ticks of some symbols in table 0.
    pub fn of(symbols: impl Into<Symbols>) -> Self {
        let symbols = symbols.into();
        Self {
            table: 0,
            symbols,
            kinds: KindSet::ALL,
            from_ns: None,
            issues_symbols: false,
            ticks_max: TICKS_MAX_DEFAULT,
        }
    }
}

impl Client {
    /// Subscribes. Every selected tick that is sent after the call has returned is delivered once
    /// it is acknowledged.
    ///
    /// # Errors
    /// A name is unknown; an owner has failed, cannot be reached from here, runs a program without
    /// subscribers, or has too many; or the client was not made by [`Client::connect`].
    pub async fn subscriber(&self, options: SubscriberOptions) -> Result<Subscriber, ClientError> {
        self.begin_subscriber(options, Start::Fresh).await
    }

    /// Continues after the position of a subscriber or a read, without a gap or a double. What was
    /// deleted, dropped or lost meanwhile is an event.
    ///
    /// # Errors
    /// As for [`Client::subscriber`]. The position must be of this cluster, and of the same
    /// symbols and table. A subscriber's position also needs the same kinds and start time. Names
    /// may be added to a list: they begin as they would without the position, or join its replay.
    pub async fn subscriber_from(
        &self,
        options: SubscriberOptions,
        position: &Position,
    ) -> Result<Subscriber, ClientError> {
        self.begin_subscriber(options, Start::After(position)).await
    }

    /// Begins several subscribers, as for the parts of [`Client::resolve_symbols`]. `saved` has
    /// the positions of some of them, in any order. The others begin afresh.
    ///
    /// # Errors
    /// As for [`Client::subscriber_from`].
    pub async fn subscribers(
        &self,
        all: Vec<SubscriberOptions>,
        saved: &[Position],
    ) -> Result<Vec<Subscriber>, ClientError> {
        let cluster = self.view().placement().cluster;
        saved.iter().try_for_each(|it| it.origin.check_cluster(cluster))?;
        let mut unused = Vec::from_iter(saved);
        let mut starts = Vec::new();
        for options in &all {
            let is_list = matches!(options.symbols, Symbols::Named(_));
            let same = unused.iter().position(|it| it.origin.fits(options, &[]));
            let shorter = || unused.iter().position(|it| is_list && !it.origin.listed.is_empty());
            starts.push(
                same.or_else(shorter).map_or(Start::Fresh, |at| Start::After(unused.remove(at))),
            );
        }
        if !unused.is_empty() {
            return Err(other_selection());
        }
        let mut subscribers = Vec::new();
        for (options, start) in all.into_iter().zip(starts) {
            subscribers.push(self.begin_subscriber(options, start).await?);
        }
        Ok(subscribers)
    }

    /// A [replay](Client::replay) that continues live. The stored ticks from the start time on, or
    /// all of them, come merged by time. The event `CaughtUp` follows, and all other ticks as they
    /// arrive. [`Client::subscriber_from`] continues at its positions, also within the replay.
    ///
    /// # Errors
    /// Those of [`Client::subscriber`] and [`Client::replay`].
    pub async fn replay_and_follow(
        &self,
        options: SubscriberOptions,
    ) -> Result<Subscriber, ClientError> {
        self.begin_subscriber(options, Start::Replay).await
    }

    /// A client that asks the owners themselves, and accepts only whole answers.
    pub(super) fn for_subscriber(&self) -> Self {
        Self { given: None, is_partial: false, at_cut: None, ..self.clone() }
    }

    async fn begin_subscriber(
        &self,
        options: SubscriberOptions,
        start: Start<'_>,
    ) -> Result<Subscriber, ClientError> {
        if self.view().index() == 0 {
            return Err(impossible("a subscriber needs a client that follows the cluster".into()));
        }
        let client = self.for_subscriber();
        let beginning = Beginning::find(&client, &options, start).await?;
        let poller = Poller::new().map_err(|error| {
            let advice = "raise the limit of open files, or let one subscriber take many symbols";
            ClientError::Failed(format!("cannot begin a subscriber: {error}; {advice}"))
        })?;
        let past = Past::begin(&client, &options, &beginning, &poller).await?;
        let Beginning { origin, symbols_from, index, cursors, floors, lost, has_past, .. } =
            beginning;
        let SubscriberOptions { table, kinds, from_ns, ticks_max, .. } = options;
        let prefix = match (&options.symbols, symbols_from) {
            (Symbols::Prefix(text), Some(known)) => {
                Some(Prefix::new(client.clone(), text.clone(), known))
            }
            _ => None,
        };
        let delivered = if let Start::After(saved) = start { saved.deletions } else { index };
        let deletions =
            Deletions::follow(client.clone(), options, delivered, index, Arc::clone(&poller))
                .await?;
        let slots = if origin.listed.len() == 1 { ONE_SYMBOL_SLOTS } else { RPC_LANE_SLOTS as u32 };
        let opener = Opener::new(self, Arc::clone(&poller), slots);
        let interest = Interest { table, kinds, from_ns: from_ns.unwrap_or(0), symbols_from };
        let mut receiver = Receiver::new(ShardRequest { interest, cursors }, has_past, opener);
        lost.into_iter().rev().for_each(|partition| receiver.tell_loss(partition));
        let mut subscriber = Subscriber {
            past,
            floors,
            ..Subscriber::new(
                &client,
                receiver,
                poller,
                prefix,
                deletions,
                ticks_max.max(1),
                origin,
            )
        };
        // Lanes open only after a replay: their unread sockets would keep the descriptor readable.
        if subscriber.past.is_none() {
            subscriber.open(Instant::now() + self.timeout).await?;
        }
        Ok(subscriber)
    }
}

impl Subscriber {
    /// Waits until all lanes are open.
    async fn open(&mut self, until: Instant) -> Result<(), ClientError> {
        while !self.receiver.connect(self.views.load()) {
            if let Some(refusal) = self.receiver.lanes().refusal.take() {
                return Err(refusal);
            }
            // Sockets of open lanes may be ready, and nothing reads them yet.
            let answered = Arc::clone(&self.receiver.lanes().answered);
            if timeout_at(until, answered.notified()).await.is_err() {
                let why = self.receiver.failure().map_or("no owner has answered", String::as_str);
                return Err(ClientError::NotReady(why.into()));
            }
        }
        Ok(())
    }
}
