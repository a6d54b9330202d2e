//! Opens the lanes of a producer.
//!
//! Tasks do the waiting; the producer only starts them and polls for results. They wake it when a
//! lane has opened, and when the view has changed.

use crate::client::Inner;
use crate::producer::Lanes;
use crate::task::{Task, spawn};
use crate::{Client, Durability, Refusal};
use core::time::Duration;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use tokio::sync::oneshot;
use zepto_cluster::topology::writers::WriterStep;
use zepto_cluster::view::{Destination, View};
use zepto_core::Incarnation;
use zepto_protocol::lane::ucx::{Dialer, NodeAddress};
use zepto_protocol::message::LaneRequest;
use zepto_transport::AnyTransport;
use zepto_transport::mailbox::Opened;
use zepto_transport::waiting::Poller;

/// Pause before a lane that could not be opened may be requested again.
pub(crate) const RETRY_AFTER: Duration = Duration::from_millis(100);

type Answer = Result<Opened<AnyTransport>, Destination>;

/// Opens lanes for one producer.
pub struct Connector {
    client: Client,
    lane_slots: u32,
    durability: Durability,
    /// Destinations whose lanes are being opened.
    pending: BTreeSet<Destination>,
    /// Destinations whose last lane could not be opened.
    failed: BTreeSet<Destination>,
    answer_sender: Sender<Answer>,
    answers: Receiver<Answer>,
    /// What the producer sleeps on, and the task that wakes it for new views.
    poller: Option<(Arc<Poller>, Task)>,
    dialer: Option<Arc<Dialer>>,
    /// The running request for the number of issued symbol ids.
    symbols: Option<Question<u32>>,
    /// The running request to keep the position of a named producer.
    position: Option<Question<Result<u64, Refusal>>>,
}

/// An answer to come, and the task that asks for it.
struct Question<T> {
    answer: oneshot::Receiver<T>,
    _task: Task,
}

fn take_answer<T>(question: &mut Option<Question<T>>) -> Option<T> {
    let answer = question.as_mut()?.answer.try_recv().ok()?;
    *question = None;
    Some(answer)
}

impl Connector {
    pub(crate) fn new(client: Client, lane_slots: u32, durability: Durability) -> Self {
        // Each destination has at most one pending answer, which bounds the channel.
        let (answer_sender, answers) = channel();
        Self {
            client,
            lane_slots,
            durability,
            pending: BTreeSet::new(),
            failed: BTreeSet::new(),
            answer_sender,
            answers,
            poller: None,
            dialer: None,
            symbols: None,
            position: None,
        }
    }

    /// Runs a call in the background, and wakes the producer when its answer is ready.
    fn ask<T: Send + 'static>(
        &mut self,
        call: impl Future<Output = T> + Send + 'static,
    ) -> Question<T> {
        let poller = self.poller().ok().cloned();
        let (answer, answered) = oneshot::channel();
        let task = spawn(&self.client.inner.runtime, async move {
            if answer.send(call.await).is_ok() {
                poller.iter().for_each(|poller| poller.wake());
            }
        });
        Question { answer: answered, _task: Task(task) }
    }

    /// What the producer sleeps on. It is made when it is first needed, which fails while the
    /// process has no descriptor left.
    pub(crate) fn poller(&mut self) -> io::Result<&Arc<Poller>> {
        if let Some((ref poller, _)) = self.poller {
            return Ok(poller);
        }
        let poller = Poller::new().map_err(io::Error::other)?;
        let woken = Arc::clone(&poller);
        let task = on_new_views(&self.client.inner, move || woken.wake());
        Ok(&self.poller.insert((poller, task)).0)
    }
}

/// Calls `wake` when the view has changed.
pub(crate) fn on_new_views(client: &Inner, wake: impl Fn() + Send + 'static) -> Task {
    let mut index = client.index.subscribe();
    Task(spawn(&client.runtime, async move {
        while index.changed().await.is_ok() {
            wake();
        }
    }))
}

impl Lanes for Connector {
    type Transport = AnyTransport;

    fn request(&mut self, to: Destination, incarnation: Incarnation, view: &View) {
        let Some(member) = view.placement().member(to.node) else { return };
        if self.pending.contains(&to) {
            return;
        }
        let Ok(poller) = self.poller().cloned() else { return };
        self.pending.insert(to);
        let request = LaneRequest {
            node: to.node,
            incarnation,
            shard: to.shard,
            slots: self.lane_slots,
            purpose: self.durability.purpose(),
        };
        let dialer = Arc::clone(self.dialer.get_or_insert_with(|| self.client.dialer(&poller)));
        let at = NodeAddress::from(member);
        let has_failed = self.failed.contains(&to);
        let answer = self.answer_sender.clone();
        let task = async move {
            let opened = dialer.open_lane(&at, request).await;
            let NodeAddress { name: node, address } = at;
            let watched = opened
                .map_err(io::Error::other)
                .and_then(|mut opened| opened.sender.link().watch(&poller).map(|()| opened));
            let opened = match watched {
                Ok(opened) => {
                    if has_failed {
                        tracing::info!(node, address, "the node takes ticks again");
                    }
                    Ok(opened)
                }
                Err(error) => {
                    if has_failed {
                        tracing::debug!(address, %error, "cannot open a lane");
                    } else {
                        tracing::warn!(node, address, %error, "ticks wait for a node");
                    }
                    tokio::time::sleep(RETRY_AFTER).await;
                    Err(to)
                }
            };
            // If the producer is gone, the lane closes with the message.
            drop(answer.send(opened));
            poller.wake();
        };
        spawn(&self.client.inner.runtime, task);
    }

    fn poll(&mut self) -> Option<Answer> {
        let answer = self.answers.try_recv().ok()?;
        let to = match &answer {
            Ok(opened) => opened.to,
            Err(to) => *to,
        };
        self.pending.remove(&to);
        match answer {
            Ok(_) => self.failed.remove(&to),
            Err(_) => self.failed.insert(to),
        };
        Some(answer)
    }

    fn count_symbols(&mut self, wanted: u32) {
        let client = Arc::clone(&self.client.inner);
        self.symbols = Some(self.ask(async move { client.count_symbols(wanted).await }));
    }

    fn poll_symbols(&mut self) -> Option<u32> {
        take_answer(&mut self.symbols)
    }

    #[inline]
    fn are_symbols_void(&self) -> bool {
        self.client.inner.forks.is_undone()
    }

    #[inline]
    fn note_acknowledged(&mut self, view_index: u64) {
        self.client.inner.unsynced.add(self.durability, view_index);
    }

    fn keep_position(&mut self, holder: u64, step: WriterStep) {
        let client = self.client.clone();
        self.position = Some(self.ask(async move { client.keep_position(holder, step).await }));
    }

    fn poll_position(&mut self) -> Option<Result<u64, Refusal>> {
        take_answer(&mut self.position)
    }
}
