//! Opens the lanes of a subscriber. Tasks do the waiting, and wake the subscriber.

use super::Event;
use super::liveness::{Findings, Probe};
use super::receiver::{Lanes, WantedLane};
use crate::client::Inner;
use crate::connection::placement::ANSWER_WITHIN;
use crate::message::{Request, SubscribeRequest};
use crate::producer::connect::{RETRY_AFTER, on_new_views};
use crate::real::random_128;
use crate::task::{Task, spawn};
use crate::{Client, ClientError};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use tokio::sync::{Notify, watch};
use zepto_cluster::view::{Destination, View};
use zepto_core::{Incarnation, NodeId};
use zepto_protocol::ask;
use zepto_protocol::lane::ucx::{Dialer, NodeAddress};
use zepto_transport::AnyTransport;
use zepto_transport::mailbox::LaneReceiver;
use zepto_transport::waiting::Poller;

/// The result of a request for a lane.
struct Answer {
    number: u64,
    /// The name of the node.
    name: String,
    opened: Result<LaneReceiver<AnyTransport>, ClientError>,
    /// The node knows the key, and has denied the lane all the same.
    lacks_right: bool,
}

pub(super) struct Opener {
    client: Arc<Inner>,
    poller: Arc<Poller>,
    dialer: Arc<Dialer>,
    slots: u32,
    /// Each task sends at most one answer.
    answer_sender: Sender<Answer>,
    answers: Receiver<Answer>,
    /// The last request to each shard.
    opening: BTreeMap<Destination, Task>,
    /// Wakes the subscriber for new views.
    _views: Task,
    /// What the probe has found, as of the last [`Self::follow_probe`].
    findings: Findings,
    newest_findings: watch::Receiver<Findings>,
    /// Keeps the probe running, and wakes the subscriber for its findings.
    _probe: Task,
    /// Notified with the poller, for a subscriber that has not begun.
    pub answered: Arc<Notify>,
    /// The last failure that another attempt would not help with.
    pub refusal: Option<ClientError>,
    /// Whether a lane has opened since the last denial that was told.
    had_access: bool,
    /// A denial or failure that the subscriber has not reported yet.
    pub event: Option<Event>,
    /// Whether there was a denial since a lane has last opened.
    is_denied: bool,
}

impl Opener {
    pub fn new(client: &Client, poller: Arc<Poller>, slots: u32) -> Self {
        let dialer = client.dialer(&poller);
        let client = Arc::clone(&client.inner);
        let answered = Arc::<Notify>::default();
        let woken = Arc::clone(&poller);
        let notified = Arc::clone(&answered);
        let views = on_new_views(&client, move || {
            woken.wake();
            notified.notify_one();
        });
        let probe = Probe::of(&client);
        let newest_findings = probe.findings.clone();
        let probe = spawn(&client.runtime, wake_for_findings(probe, Arc::clone(&poller)));
        let (answer_sender, answers) = channel();
        Self {
            client,
            poller,
            dialer,
            slots,
            answer_sender,
            answers,
            opening: BTreeMap::new(),
            _views: views,
            findings: Findings::default(),
            newest_findings,
            _probe: Task(probe),
            answered,
            refusal: None,
            had_access: false,
            event: None,
            is_denied: false,
        }
    }

    /// Takes the newest findings of the probe.
    pub fn follow_probe(&mut self) {
        if self.newest_findings.has_changed().unwrap_or(false) {
            let had_failed = self.findings.failure.is_some();
            self.findings = self.newest_findings.borrow_and_update().clone();
            if let Some(why) = self.findings.failure.clone().filter(|_| !had_failed) {
                self.event = Some(Event::Failed(why));
            }
        }
    }
}

async fn wake_for_findings(probe: Arc<Probe>, poller: Arc<Poller>) {
    let mut findings = probe.findings.clone();
    while findings.changed().await.is_ok() {
        poller.wake();
    }
}

impl Lanes for Opener {
    type Transport = AnyTransport;

    fn absence(&self, node: NodeId, incarnation: Incarnation) -> Option<&String> {
        self.findings.absent.get(&(node, incarnation))
    }

    fn request(&mut self, lane: WantedLane, view: &View) {
        let WantedLane { number, from, incarnation, terms, follows_failure } = lane;
        let Some(member) = view.placement().member(from.node) else { return };
        let at = NodeAddress::from(member);
        let Destination { node, shard } = from;
        let slots = self.slots;
        let nonce = random_128();
        let request =
            SubscribeRequest { node, incarnation, shard, slots, nonce, is_shared: true, terms };
        let dialer = Arc::clone(&self.dialer);
        let poller = Arc::clone(&self.poller);
        let answer = self.answer_sender.clone();
        let answered = Arc::clone(&self.answered);
        let peers = self.client.peers.clone();
        let task = spawn(&self.client.runtime, async move {
            if follows_failure {
                tokio::time::sleep(RETRY_AFTER).await;
            }
            let is_denied = |opened: &Result<_, _>| matches!(opened, Err(ClientError::Denied(_)));
            let mut opened = dialer.open_subscriber_lane(&at, request.clone()).await;
            let mut lacks_right = false;
            // A key that is being replaced is denied, too, but only until its file has the new one.
            if is_denied(&opened)
                && ask(&peers, &at.address, &Request::Ping, ANSWER_WITHIN).await.is_ok()
            {
                let again = SubscribeRequest { nonce: random_128(), ..request };
                opened = dialer.open_subscriber_lane(&at, again).await;
                lacks_right = is_denied(&opened);
            }
            // If the subscriber is gone, the lane closes with the message.
            drop(answer.send(Answer { number, name: at.name, opened, lacks_right }));
            poller.wake();
            answered.notify_one();
        });
        self.opening.insert(from, Task(task));
    }

    fn poll(&mut self) -> Option<(u64, Result<LaneReceiver<AnyTransport>, String>)> {
        use ClientError::{Denied, Refused, Unsupported};
        use zepto_core::Refusal::{LimitReached, Malformed};
        let Answer { number, name, opened, lacks_right } = self.answers.try_recv().ok()?;
        self.had_access |= opened.is_ok();
        self.is_denied &= opened.is_err();
        let opened = opened.map_err(|error| {
            let why = format!("cannot subscribe at node {name:?}: {error}");
            if matches!(error, Denied(_)) && core::mem::take(&mut self.had_access) {
                tracing::warn!("{why}");
                // So far the subscriber has only told that its lane has ended.
                self.event.get_or_insert(Event::Interrupted(why.clone()));
            }
            if lacks_right && !core::mem::replace(&mut self.is_denied, true) {
                self.event = Some(Event::Denied(why.clone()));
            }
            if let Denied(_) | Unsupported(_) | Refused { reason: LimitReached | Malformed, .. } =
                error
            {
                self.refusal = Some(error);
            }
            why
        });
        Some((number, opened))
    }
}
