//! The failure detector: sends this node's heartbeats, receives those of the other members, and
//! forms an opinion of each member.
//!
//! It has its own thread and socket, so slow work elsewhere does not make this node look dead. It
//! sends only while every other agent makes progress, so a node that hangs falls silent, and ends
//! when others would take over. Changes of opinion go to the membership task through a bounded
//! queue; the control log decides.
//!
//! Between its rounds it sleeps until a packet comes, the members change, or something is due.

use crate::heartbeat::opinions::Opinions;
use crate::heartbeat::recorded::Recordings;
use crate::heartbeat::tally::HeartbeatTally;
use crate::shards::ShardPort;
use crate::tasks::NodeFailure;
use arc_swap::ArcSwap;
use core::time::Duration;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use tokio::sync::mpsc::Sender;
use zepto_cluster::breakdown::{Broken, Reaction, reaction};
use zepto_cluster::detect::{Detector, Ignored, Observed, Opinion, Profile, Transition};
use zepto_cluster::topology::MemberState;
use zepto_control::State;
use zepto_core::env::Env;
use zepto_core::heartbeat::{BYTES, Heartbeat, Trailer};
use zepto_core::progress::Progress;
use zepto_core::time::Nanos;
use zepto_core::{Incarnation, NodeId};
use zepto_protocol::message::HeartbeatCounters;
use zepto_rpc::HeartbeatKeys;
use zepto_transport::Wakeup;

/// Heartbeat address of each member, resolved by another task.
pub type Addresses = Arc<ArcSwap<BTreeMap<NodeId, SocketAddr>>>;

/// Pause before the next attempt at a heartbeat that was held back, or at a full queue.
const RETRY_AFTER: Duration = Duration::from_millis(10);
/// Packets handled in one round, so that a flood does not delay this node's heartbeats.
const PACKETS_PER_ROUND: usize = 256;

/// What the detector needs.
pub struct Setup {
    /// The socket, on the RPC port.
    pub socket: UdpSocket,
    /// This node.
    pub me: NodeId,
    /// The incarnation of this node.
    pub incarnation: Incarnation,
    /// The times.
    pub profile: Profile,
    /// The applied topology.
    pub state: Arc<State>,
    /// The addresses of the other members.
    pub addresses: Addresses,
    /// Where opinions are published.
    pub opinions: Opinions,
    /// Where changes of opinion go.
    pub transitions: Sender<Transition>,
    /// The counters.
    pub heartbeats: Arc<HeartbeatTally>,
    /// The other agents. Each must do a round between two heartbeats.
    pub shards: Vec<ShardPort>,
    /// Signalled when the topology changes, and when the node stops.
    pub wakeup: Arc<Wakeup>,
    /// Ends the node when an agent stands still.
    pub failure: NodeFailure,
    /// Signs and checks packets, if there is a cluster secret.
    pub keys: Option<HeartbeatKeys>,
    /// Recognises signed packets that were recorded.
    pub recordings: Recordings,
    /// Clocks.
    pub env: Arc<dyn Env>,
}

/// The agent, owned by one thread.
pub struct FailureDetector {
    setup: Setup,
    detector: Detector,
    watched: u64,
    seq: u64,
    sent: Option<Nanos>,
    held_back: Option<Nanos>,
    /// Consecutive heartbeats that were held back.
    skipped: u32,
    progress: Progress,
    undelivered: Vec<Transition>,
    /// Every received packet counts once: as heard, or under one reason.
    counters: HeartbeatCounters,
}

impl FailureDetector {
    /// A detector that has received no heartbeat yet.
    ///
    /// # Errors
    /// The socket cannot be set up.
    pub fn new(setup: Setup) -> io::Result<Self> {
        setup.socket.set_nonblocking(true)?;
        let detector = Detector::new(setup.me, setup.profile);
        Ok(Self {
            setup,
            detector,
            watched: u64::MAX,
            seq: 0,
            sent: None,
            held_back: None,
            skipped: 0,
            progress: Progress::default(),
            undelivered: Vec::new(),
            counters: HeartbeatCounters::default(),
        })
    }

    /// Receives heartbeats, updates the opinions, and sends.
    pub fn do_work(&mut self) {
        self.watch_members();
        self.receive();
        let now = self.setup.env.now();
        let changes = self.detector.poll(now);
        // Publish first: the receiver of a transition must find the opinion that caused it.
        self.publish();
        self.deliver(changes);
        self.send(now);
        self.setup.heartbeats.round(self.counters);
    }

    /// Sleeps until there may be work.
    ///
    /// # Errors
    /// The system cannot wait.
    pub fn wait(&self) -> io::Result<()> {
        let Setup { socket, wakeup, .. } = &self.setup;
        let mut sources = [PollFd::new(socket, PollFlags::IN), PollFd::new(wakeup, PollFlags::IN)];
        let timeout = Timespec::try_from(self.pause()).map_err(io::Error::other)?;
        match poll(&mut sources, Some(&timeout)) {
            Ok(_) | Err(Errno::INTR) => wakeup.clear().map(drop),
            Err(errno) => Err(errno.into()),
        }
    }

    /// The time until the next heartbeat or change of opinion is due.
    fn pause(&self) -> Duration {
        let now = self.setup.env.now();
        let interval = self.setup.profile.interval;
        let heartbeat = match self.sent {
            Some(sent) if self.skipped == 0 && self.undelivered.is_empty() => sent.after(interval),
            _ => now.after(RETRY_AFTER),
        };
        let due = self.detector.next_change().map_or(heartbeat, |change| change.min(heartbeat));
        // Wake early: the detector treats a gap of over one interval as a pause of this node.
        due.since(now).min(interval / 2)
    }

    /// Watches the members of the newest view.
    fn watch_members(&mut self) {
        let view = self.setup.state.view();
        if view.index() == self.watched {
            return;
        }
        self.watched = view.index();
        let members = view.placement().members.iter();
        let running = members.filter(|member| member.state != MemberState::Dead);
        let running = running.map(|member| (member.id, member.incarnation, member.state));
        self.detector.watch(running, self.setup.env.now());
    }

    fn receive(&mut self) {
        let mut bytes = [0; BYTES + 1];
        for _ in 0..PACKETS_PER_ROUND {
            match self.setup.socket.recv_from(&mut bytes) {
                Ok((length, from)) => self.handle_packet(&bytes[..length], from),
                // An earlier heartbeat went to a member whose port is closed by now.
                Err(error) if error.kind() == ErrorKind::ConnectionRefused => {}
                Err(error) => {
                    if error.kind() != ErrorKind::WouldBlock {
                        tracing::warn!(%error, "cannot receive heartbeats");
                    }
                    break;
                }
            }
        }
    }

    fn handle_packet(&mut self, bytes: &[u8], from: SocketAddr) {
        let heartbeat = match Heartbeat::decode(bytes) {
            Ok(heartbeat) => heartbeat,
            Err(error) => {
                self.counters.malformed += 1;
                tracing::debug!(%from, %error, "ignored a packet that is not a heartbeat");
                return;
            }
        };
        if let Some(keys) = &mut self.setup.keys
            && !keys.accepts(bytes)
        {
            self.counters.unauthenticated += 1;
            tracing::debug!(%from, "ignored a heartbeat without the right signature");
            return;
        }
        let incarnation = heartbeat.trailer.as_ref().map(|trailer| trailer.incarnation);
        if self.setup.keys.is_some()
            && let Some(member) = self.setup.state.view().placement().member(heartbeat.node)
            && Some(member.incarnation) == incarnation
            && !self.setup.recordings.is_live(member, heartbeat.timestamp_ns)
        {
            self.counters.replayed += 1;
            return;
        }
        let now = self.setup.env.now();
        let heard = self.detector.heard(heartbeat.node, incarnation, heartbeat.seq, now);
        match heard {
            Ok(_) => self.counters.heard += 1,
            Err(Ignored::Stranger) => self.counters.stranger += 1,
            Err(Ignored::OtherIncarnation) => self.counters.other_incarnation += 1,
            Err(Ignored::Replayed) => self.counters.replayed += 1,
        }
        match heard {
            Ok(change) => self.deliver(change.into_iter().collect()),
            Err(why) => tracing::trace!(node = %heartbeat.node, %from, ?why, "ignored a heartbeat"),
        }
    }

    /// Sends heartbeats if they are due and every agent has advanced since the last ones.
    fn send(&mut self, now: Nanos) {
        let due = self.sent.is_none_or(|sent| now.since(sent) >= self.setup.profile.interval);
        if !due {
            return;
        }
        if !self.progress.has_advanced(self.setup.shards.iter().map(ShardPort::rounds).collect()) {
            // Every round gets here, but a skipped interval counts once.
            if self.held_back.is_none_or(|last| now.since(last) >= self.setup.profile.interval) {
                self.held_back = Some(now);
                self.counters.held_back += 1;
                self.skip();
            }
            return;
        }
        // A shard without work may sleep for longer than an interval.
        self.setup.shards.iter().for_each(ShardPort::wake);
        self.skipped = 0;
        self.held_back = None;
        self.sent = Some(now);
        self.seq += 1;
        let position = self.setup.state.position();
        let heartbeat = Heartbeat {
            node: self.setup.me,
            seq: self.seq,
            timestamp_ns: self.setup.env.wall_ns(),
            trailer: Some(Trailer {
                incarnation: self.setup.incarnation,
                topology_index: position.index,
                topology_hash: position.hash,
                mac: [0; 16],
            }),
        };
        let (mut bytes, length) = heartbeat.encode();
        if let Some(keys) = &mut self.setup.keys {
            keys.sign(&mut bytes);
        }
        for address in self.setup.addresses.load().values() {
            // Lost heartbeats are expected: the suspicion time allows for them.
            let sent = self.setup.socket.send_to(&bytes[..length], address);
            self.counters.sent += u64::from(sent.is_ok());
            self.counters.unsent += u64::from(sent.is_err());
            if let Err(error) = sent {
                tracing::trace!(%address, %error, "a heartbeat was not sent");
            }
        }
    }

    /// Ends the node after so many held back heartbeats that the others may take over. They might
    /// wait for this node to decide that. A pause of the whole process counts as one heartbeat. A
    /// node goes on if ticks would be lost, or if it hears no other.
    fn skip(&mut self) {
        self.skipped += 1;
        let interval = self.setup.profile.interval;
        let dead_after = self.setup.profile.dead_after;
        let silence = interval * self.skipped;
        if silence < dead_after {
            return;
        }
        let view = self.setup.state.view();
        let is_heard = |node| {
            let opinion = self.detector.opinion(node);
            opinion.is_some_and(|(_, opinion)| opinion == Opinion::Alive)
        };
        let seconds = silence.as_secs();
        let broken = Broken::Shard { is_heard: &is_heard };
        if reaction(broken, view.placement(), self.setup.me) == Reaction::End {
            self.setup.failure.end_node(format!(
                "a shard has stood still for {seconds} s; start the node again, and report this if \
                 the machine was not overloaded; a program that polls its node must do so all the \
                 time"
            ));
        } else if silence < dead_after + interval {
            tracing::error!(
                seconds,
                "a shard stands still; the node goes on, since ticks that only it has would be lost"
            );
        }
    }

    /// Sends transitions to the membership task. Those that do not fit wait for the next round.
    fn deliver(&mut self, changes: Vec<Transition>) {
        self.undelivered.extend(changes);
        while let Some(change) = self.undelivered.first() {
            if self.setup.transitions.try_send(*change).is_err() {
                break;
            }
            self.undelivered.remove(0);
        }
        // Keep the newest transitions, two for each member.
        let keep = 2 * zepto_core::limits::MEMBERS_MAX;
        let excess = self.undelivered.len().saturating_sub(keep);
        self.undelivered.drain(..excess);
    }

    fn publish(&self) {
        let view = self.setup.state.view();
        let now = self.setup.env.now();
        let observed = view.placement().members.iter().filter_map(|member| {
            // The detector may still watch an earlier incarnation than the view has.
            let (incarnation, opinion) = self.detector.opinion(member.id)?;
            let silence = self.detector.silence(member.id, now);
            let heard =
                silence.map(|silence| Nanos(now.0.saturating_sub(silence.as_nanos() as u64)));
            Some((member.id, Observed { incarnation, opinion, heard }))
        });
        self.setup.opinions.0.store(Arc::new(observed.collect()));
    }
}
