//! Begins a subscriber: finds its symbols, takes a cut, and opens its lanes.

use super::deletions::Deletions;
use super::opener::Opener;
use super::position::{Origin, other_selection};
use super::prefix::Prefix;
use super::{Position, Receiver, Subscriber};
use crate::connection::ask::impossible;
use crate::query::{KindSet, check_table};
use crate::scan::{Cut, Owners, Symbols, by_partition};
use crate::{Client, ClientError};
use std::sync::Arc;
use tokio::time::{Instant, timeout_at};
use zepto_core::limits::RPC_LANE_SLOTS;
use zepto_core::partitions::Partitions;
use zepto_core::symbols::for_cluster;
use zepto_store::reading::End;
use zepto_store::subscription::{Cursor, Interest, ShardRequest};
use zepto_transport::waiting::Poller;

/// Slots of a lane for one symbol. A program may have hundreds of such subscribers.
const ONE_SYMBOL_SLOTS: u32 = 2048;
const TICKS_MAX_DEFAULT: usize = 1024;
/// The most attempts to get a cut that reaches a saved position. They take about a second in all.
const CUTS_MAX: u32 = 9;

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
        self.begin_subscriber(options, None).await
    }

    /// Continues after the position of an earlier subscriber, without a gap or a double. What was
    /// deleted, dropped or lost meanwhile is an event.
    ///
    /// # Errors
    /// As for [`Client::subscriber`]. The position must be of this cluster, and of the same
    /// symbols, table, kinds and start time.
    pub async fn subscriber_from(
        &self,
        options: SubscriberOptions,
        position: &Position,
    ) -> Result<Subscriber, ClientError> {
        self.begin_subscriber(options, Some(position)).await
    }

    /// Begins several subscribers, as for the parts of [`Client::resolve_symbols`]. `saved` is
    /// empty, or has the position of each, in any order.
    ///
    /// # Errors
    /// As for [`Client::subscriber_from`].
    pub async fn subscribers(
        &self,
        all: Vec<SubscriberOptions>,
        saved: &[Position],
    ) -> Result<Vec<Subscriber>, ClientError> {
        if !saved.is_empty() && saved.len() != all.len() {
            return Err(other_selection());
        }
        let mut subscribers = Vec::new();
        for options in all {
            let origin = Origin::of(self.view().placement().cluster, &options);
            // If no position fits, pass the first, so that its check explains the mismatch.
            let position = saved.iter().find(|it| it.origin == origin).or(saved.first());
            subscribers.push(self.begin_subscriber(options, position).await?);
        }
        Ok(subscribers)
    }

    async fn begin_subscriber(
        &self,
        options: SubscriberOptions,
        saved: Option<&Position>,
    ) -> Result<Subscriber, ClientError> {
        let SubscriberOptions { table, symbols, kinds, from_ns, issues_symbols, ticks_max } =
            options.clone();
        check_table(table)?;
        if self.view().index() == 0 {
            return Err(impossible("a subscriber needs a client that follows the cluster".into()));
        }
        let origin = Origin::of(self.view().placement().cluster, &options);
        saved.map_or(Ok(()), |saved| origin.check(saved))?;
        let client = Self { given: None, is_partial: false, ..self.clone() };
        let (ids, symbols_from) = client.subscribed_ids(&symbols, issues_symbols).await?;
        let mut owners = Owners::of(&client).await?;
        let mut named = by_partition(&owners.view, table, &ids);
        let partitions = match symbols_from {
            Some(_) => Partitions::all(owners.view.partitions() as u32),
            None => named.keys().copied().collect(),
        };
        let cut = cut_after(&mut owners, &partitions, saved).await?;
        let has_past = from_ns.is_some() || saved.is_some();
        let mut lost = Vec::new();
        let cursors = cut.ends.into_iter().map(|end| {
            let symbols = named.remove(&end.partition).unwrap_or_default();
            let mut cursor = Cursor::first(end, has_past, symbols);
            match saved.map(|saved| saved.cursor(end.partition)) {
                Some((base_epoch, next)) if base_epoch == end.life => cursor.next = next,
                Some(_) => lost.push(end.partition),
                None => {}
            }
            cursor
        });
        let interest = Interest { table, kinds, from_ns: from_ns.unwrap_or(0), symbols_from };
        let request = ShardRequest { interest, cursors: cursors.collect() };
        let is_one = ids.len() == 1 && symbols_from.is_none();
        let slots = if is_one { ONE_SYMBOL_SLOTS } else { RPC_LANE_SLOTS as u32 };
        let poller = Poller::new().map_err(|error| {
            let advice = "raise the limit of open files, or let one subscriber take many symbols";
            ClientError::Failed(format!("cannot begin a subscriber: {error}; {advice}"))
        })?;
        let opener = Opener::new(self, Arc::clone(&poller), slots);
        let prefix = match (symbols, symbols_from) {
            (Symbols::Prefix(text), Some(known)) => Some(Prefix::new(client.clone(), text, known)),
            _ => None,
        };
        let delivered = saved.map_or(cut.index, |saved| saved.deletions);
        let deletions =
            Deletions::follow(client.clone(), options, delivered, cut.index, Arc::clone(&poller))
                .await?;
        let mut receiver = Receiver::new(request, has_past, opener);
        lost.into_iter().rev().for_each(|partition| receiver.tell_loss(partition));
        let mut subscriber =
            Subscriber::new(&client, receiver, poller, prefix, deletions, ticks_max.max(1), origin);
        subscriber.open(Instant::now() + self.timeout).await?;
        Ok(subscriber)
    }

    /// The cluster's ids of the selected symbols. For a prefix or all symbols, also a threshold:
    /// any id at or above it may be selected too.
    async fn subscribed_ids(
        &self,
        symbols: &Symbols,
        issues: bool,
    ) -> Result<(Vec<u32>, Option<u32>), ClientError> {
        Ok(match symbols {
            Symbols::All => (Vec::new(), Some(0)),
            Symbols::Named(names) if names.is_empty() => {
                return Err(impossible("a subscriber needs at least one symbol".into()));
            }
            Symbols::Named(names) if issues => {
                let ids = self.intern(names, self.timeout).await?;
                (ids.into_iter().map(for_cluster).collect(), None)
            }
            Symbols::Named(names) => (self.known_ids(names).await?, None),
            Symbols::Prefix(prefix) => {
                let mut ids = Vec::new();
                let known = self.each_symbol(prefix, 0, None, |id, _| ids.push(id)).await?;
                (ids, Some(known))
            }
        })
    }
}

/// Takes a cut that includes all ticks before the position `saved`. It retries, because a shard may
/// deliver a tick shortly before cuts include that tick.
async fn cut_after(
    owners: &mut Owners,
    partitions: &Partitions,
    saved: Option<&Position>,
) -> Result<Cut, ClientError> {
    let is_reached =
        |end: &End| saved.is_none_or(|it| it.cursor(end.partition) <= (end.life, end.sequence));
    for round in 0..CUTS_MAX {
        let (cut, _) = owners.cut(partitions.clone()).await?;
        if cut.ends.iter().all(is_reached) {
            return Ok(cut);
        }
        owners.pause(round, Instant::now() + owners.client.timeout).await;
    }
    let text = "the position is ahead of the cluster, whose disks may be older copies; use an \
                earlier position, or begin without one";
    Err(impossible(text.into()))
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
