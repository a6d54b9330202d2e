//! What connections count: per peer on the side that asks, in total on the side that answers.
//!
//! Relaxed atomics that any task may change and read; a reader may see one number a moment
//! before another, and every number is exact once its connection is quiet. Then the books balance:
//! of a peer, `requests = answered + refused + timed_out + unknown + not_sent`, of a server,
//! `requests = answered + refused + unknown + in_flight`. Nothing here is ever reset, so a rate
//! is the difference of two readings. Lacks histograms: a round trip is the last one and a mean
//! that forgets.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use zepto_core::counters;
use zepto_core::refusals::{Refusals, place_of};

use crate::client::call::{CallError, Outcome, Unknown};
use crate::config::Config;
use crate::connection::budget::ByteBudget;
use crate::connection::close::CloseReason;
use crate::hello::HelloRefusal;
use crate::server::drain::Load;

/// A counter that only grows.
#[derive(Debug, Default)]
pub(crate) struct Count(AtomicU64);

impl Count {
    fn add(&self, amount: u64) {
        self.0.fetch_add(amount, Relaxed);
    }

    pub(crate) fn one(&self) {
        self.add(1);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }
}

/// What sockets took and gave, and how long pings took.
#[derive(Debug, Default)]
pub(crate) struct Traffic {
    sent_bytes: Count,
    received_bytes: Count,
    rtt_last_ns: AtomicU64,
    rtt_smoothed_ns: AtomicU64,
}

impl Traffic {
    pub(crate) fn sent(&self, bytes: usize) {
        self.sent_bytes.add(bytes as u64);
    }

    pub(crate) fn received(&self, bytes: usize) {
        self.received_bytes.add(bytes as u64);
    }

    /// A ping was answered. The mean moves by an eighth, as TCP's does.
    pub(crate) fn round_trip(&self, time: Duration) {
        // A round trip of zero would look like none at all.
        let last = u64::try_from(time.as_nanos()).unwrap_or(u64::MAX).max(1);
        let old = self.rtt_smoothed_ns.load(Relaxed);
        let smoothed = if old == 0 { last } else { old - old / 8 + last / 8 };
        self.rtt_last_ns.store(last, Relaxed);
        self.rtt_smoothed_ns.store(smoothed, Relaxed);
    }
}

counters! {
    /// What a node exchanged with one peer that it calls.
    #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    pub struct PeerCounters {
        /// The address of the peer
        pub address: String,
        /// 1 while there is a usable connection to that address
        pub connected: bool = Gauge "zepto_peer_connected",
        /// Requests for the peer; a request that is sent again over a new connection counts again
        pub requests: u64 = Counter "zepto_peer_requests",
        /// Requests written to a connection, or about to be
        pub sent: u64 = Counter "zepto_peer_requests_sent",
        /// Requests that the peer answered
        pub answered: u64 = Counter "zepto_peer_requests_answered",
        /// Requests that the peer refused, and did not execute
        pub refused: u64 = Counter "zepto_peer_requests_refused",
        /// Sent requests without an answer before the deadline
        pub timed_out: u64 = Counter "zepto_peer_requests_timed_out",
        /// Sent requests with an unknown outcome: the connection ended, or the peer does not know
        pub unknown: u64 = Counter "zepto_peer_requests_unknown",
        /// Requests that were certainly not executed: there was no connection or no room
        pub not_sent: u64 = Counter "zepto_peer_requests_not_sent",
        /// Connections after the first one
        pub reconnects: u64 = Counter "zepto_peer_reconnects",
        /// Failed attempts to connect
        pub connect_failures: u64 = Counter "zepto_peer_connect_failures",
        /// Idle connections that the peer had closed before the next request
        pub stale_connections: u64 = Counter "zepto_peer_stale_connections",
        /// Bytes written to the peer, without handshakes
        pub sent_bytes: u64 = Counter "zepto_peer_sent_bytes",
        /// Bytes read from the peer, without handshakes
        pub received_bytes: u64 = Counter "zepto_peer_received_bytes",
        /// Last round trip of a ping in nanoseconds; 0 before the first ping
        pub rtt_last_ns: u64,
        /// Mean round trip of pings in nanoseconds, in which the last ping weighs an eighth
        pub rtt_smoothed_ns: u64,
    }
}

/// Counts for one peer, over all its connections.
#[derive(Debug, Default)]
pub(crate) struct PeerTally {
    pub traffic: Arc<Traffic>,
    pub(crate) requests: Count,
    pub(crate) sent: Count,
    answered: Count,
    refused: Count,
    timed_out: Count,
    unknown: Count,
    not_sent: Count,
    pub(crate) connects: Count,
    pub(crate) connect_failures: Count,
    pub(crate) stale_connections: Count,
}

impl PeerTally {
    pub(crate) fn ended(&self, outcome: &Outcome) {
        match outcome {
            Ok(_) => self.answered.one(),
            Err(CallError::Refused { .. }) => self.refused.one(),
            Err(CallError::Unknown(Unknown::Deadline)) => self.timed_out.one(),
            Err(CallError::Unknown(_)) => self.unknown.one(),
            Err(CallError::NotSent(_)) => self.not_sent.one(),
        }
    }

    /// A request for which there was no connection.
    pub(crate) fn unreachable(&self) {
        self.requests.one();
        self.not_sent.one();
    }

    pub(crate) fn read(&self, address: &str, connected: bool) -> PeerCounters {
        PeerCounters {
            address: address.to_owned(),
            connected,
            requests: self.requests.get(),
            sent: self.sent.get(),
            answered: self.answered.get(),
            refused: self.refused.get(),
            timed_out: self.timed_out.get(),
            unknown: self.unknown.get(),
            not_sent: self.not_sent.get(),
            reconnects: self.connects.get().saturating_sub(1),
            connect_failures: self.connect_failures.get(),
            stale_connections: self.stale_connections.get(),
            sent_bytes: self.traffic.sent_bytes.get(),
            received_bytes: self.traffic.received_bytes.get(),
            rtt_last_ns: self.traffic.rtt_last_ns.load(Relaxed),
            rtt_smoothed_ns: self.traffic.rtt_smoothed_ns.load(Relaxed),
        }
    }
}

/// Why a connection never became one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TurnedAway {
    /// It was told why.
    Refused(HelloRefusal),
    /// It did not say HELLO in time.
    Late,
    /// It broke off, or spoke another language.
    Broken,
}

/// Names of the places in which connections that were turned away are counted.
const TURNED_AWAY: [&str; 11] = [
    "authentication",
    "broken",
    "cluster",
    "denied",
    "draining",
    "full",
    "incarnation",
    "late",
    "malformed",
    "not_ready",
    "version",
];

impl TurnedAway {
    fn name(self) -> &'static str {
        match self {
            TurnedAway::Late => "late",
            TurnedAway::Broken => "broken",
            TurnedAway::Refused(HelloRefusal::Version) => "version",
            TurnedAway::Refused(HelloRefusal::Cluster) => "cluster",
            TurnedAway::Refused(HelloRefusal::Incarnation) => "incarnation",
            TurnedAway::Refused(HelloRefusal::Full) => "full",
            TurnedAway::Refused(HelloRefusal::Draining) => "draining",
            TurnedAway::Refused(HelloRefusal::NotReady) => "not_ready",
            TurnedAway::Refused(HelloRefusal::Denied) => "denied",
            TurnedAway::Refused(HelloRefusal::Malformed) => "malformed",
            TurnedAway::Refused(HelloRefusal::Secret) => "authentication",
        }
    }
}

/// A byte budget in numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BudgetCounters {
    /// Most bytes.
    pub limit_bytes: u64,
    /// Bytes in use now.
    pub used_bytes: u64,
    /// Times there was no room.
    pub refused: u64,
}

counters! {
    /// What the server of a node did, all connections together.
    #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    pub struct ServerCounters {
        /// Connections to this node
        pub connections: u64 = Gauge "zepto_rpc_connections",
        /// Accepted connections, whatever happened to them
        pub accepted: u64 = Counter "zepto_rpc_connections_accepted",
        /// Connections refused during the handshake, by reason
        pub turned_away: Vec<(String, u64)>,
        /// Connections closed because the peer broke the protocol
        pub ended_faulty: u64,
        /// Connections closed because the peer was silent
        pub ended_silent: u64,
        /// Connections closed because the peer sent or received a frame too slowly
        pub ended_slow: u64,
        /// Pauses in accepting connections because the system refused them
        pub accept_pauses: u64 = Counter "zepto_rpc_accept_pauses",
        /// Received requests; equals answered + refused + unknown + in flight
        pub requests: u64 = Counter "zepto_rpc_requests",
        /// Requests in flight
        pub in_flight: u64 = Gauge "zepto_rpc_requests_in_flight",
        /// Answered requests
        pub answered: u64 = Counter "zepto_rpc_requests_answered",
        /// Requests that were not executed, by reason
        pub refused: Refusals,
        /// Requests whose caller got no definite outcome, or had closed the connection
        pub unknown: u64 = Counter "zepto_rpc_requests_unknown",
        /// Bytes sent to callers, without handshakes
        pub sent_bytes: u64 = Counter "zepto_rpc_sent_bytes",
        /// Bytes received from callers, without handshakes
        pub received_bytes: u64 = Counter "zepto_rpc_received_bytes",
        /// Bytes of requests in flight
        pub request_budget: BudgetCounters,
        /// Bytes of answers that wait to be sent
        pub answer_budget: BudgetCounters,
    }
}

/// Counts for one server. Made before the server, and read while it serves.
#[derive(Debug)]
pub struct ServerTally {
    pub(crate) traffic: Arc<Traffic>,
    pub(crate) load: Load,
    pub(crate) request_budget: Arc<ByteBudget>,
    pub(crate) answer_budget: Arc<ByteBudget>,
    connections: AtomicU64,
    pub(crate) accepted: Count,
    turned_away: [Count; TURNED_AWAY.len()],
    ended_faulty: Count,
    ended_silent: Count,
    ended_slow: Count,
    pub(crate) accept_pauses: Count,
    pub(crate) requests: Count,
    pub(crate) answered: Count,
    refused: [Count; Refusals::PLACES],
    pub(crate) unknown: Count,
}

impl ServerTally {
    /// Counts for a server of this configuration, all zero.
    pub fn new(config: &Config) -> Arc<ServerTally> {
        let reserve_bytes = config.payload_bytes_max as usize;
        Arc::new(ServerTally {
            traffic: Arc::default(),
            load: Load::default(),
            request_budget: ByteBudget::new(config.request_bytes_max, reserve_bytes),
            answer_budget: ByteBudget::new(config.answer_bytes_max, reserve_bytes),
            connections: AtomicU64::new(0),
            accepted: Count::default(),
            turned_away: Default::default(),
            ended_faulty: Count::default(),
            ended_silent: Count::default(),
            ended_slow: Count::default(),
            accept_pauses: Count::default(),
            requests: Count::default(),
            answered: Count::default(),
            refused: Default::default(),
            unknown: Count::default(),
        })
    }

    /// The counts as of now. Any thread.
    pub fn counters(&self) -> ServerCounters {
        let turned_away = TURNED_AWAY.iter().zip(&self.turned_away);
        let refused = core::array::from_fn(|place| self.refused[place].get());
        ServerCounters {
            connections: self.connections.load(Relaxed),
            accepted: self.accepted.get(),
            turned_away: turned_away.map(|(why, n)| ((*why).to_owned(), n.get())).collect(),
            ended_faulty: self.ended_faulty.get(),
            ended_silent: self.ended_silent.get(),
            ended_slow: self.ended_slow.get(),
            accept_pauses: self.accept_pauses.get(),
            requests: self.requests.get(),
            in_flight: self.load.requests() as u64,
            answered: self.answered.get(),
            refused: Refusals::from_places(refused),
            unknown: self.unknown.get(),
            sent_bytes: self.traffic.sent_bytes.get(),
            received_bytes: self.traffic.received_bytes.get(),
            request_budget: self.request_budget.counters(),
            answer_budget: self.answer_budget.counters(),
        }
    }

    pub(crate) fn turned_away(&self, why: TurnedAway) {
        self.count_of(why).into_iter().for_each(Count::one);
    }

    /// The connections that were turned away for a reason so far.
    pub fn refused_hellos(&self, reason: HelloRefusal) -> u64 {
        self.count_of(TurnedAway::Refused(reason)).map_or(0, Count::get)
    }

    fn count_of(&self, why: TurnedAway) -> Option<&Count> {
        self.turned_away.get(TURNED_AWAY.iter().position(|known| *known == why.name())?)
    }

    pub(crate) fn connection_ended(&self, reason: &CloseReason) {
        match reason {
            CloseReason::Silent(_) => self.ended_silent.one(),
            CloseReason::SlowFrame(_) | CloseReason::Stalled(_) => self.ended_slow.one(),
            reason if reason.is_fault() => self.ended_faulty.one(),
            _ => {}
        }
    }

    pub(crate) fn request_refused(&self, code: u16) {
        self.refused[place_of(code)].one();
    }
}

/// One connection of a server, as long as it is open.
pub(crate) struct Open(Arc<ServerTally>);

impl Open {
    pub(crate) fn new(tally: &Arc<ServerTally>) -> Open {
        tally.connections.fetch_add(1, Relaxed);
        Open(Arc::clone(tally))
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        self.0.connections.fetch_sub(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::call::NotSent;

    #[test]
    fn a_mean_round_trip_starts_at_the_first_and_follows_slowly() {
        let traffic = Traffic::default();
        traffic.round_trip(Duration::from_nanos(800));
        assert_eq!(traffic.rtt_smoothed_ns.load(Relaxed), 800);
        traffic.round_trip(Duration::from_nanos(1600));
        assert_eq!(traffic.rtt_last_ns.load(Relaxed), 1600);
        assert_eq!(traffic.rtt_smoothed_ns.load(Relaxed), 900);
    }

    #[test]
    fn every_outcome_of_a_request_is_counted_in_one_place() {
        let tally = PeerTally::default();
        let reason = zepto_abi::Refusal::NotOwner;
        let outcomes = [
            Ok(Vec::new()),
            Err(CallError::Refused { reason, text: String::new() }),
            Err(CallError::Unknown(Unknown::Deadline)),
            Err(CallError::Unknown(Unknown::ConnectionLost(CloseReason::PeerClosed))),
            Err(CallError::NotSent(NotSent::Busy)),
        ];
        for outcome in &outcomes {
            tally.requests.one();
            tally.ended(outcome);
        }
        tally.unreachable();
        let read = tally.read("peer", true);
        assert_eq!((read.requests, read.not_sent), (6, 2));
        let ends = read.answered + read.refused + read.timed_out + read.unknown + read.not_sent;
        assert_eq!(ends, read.requests);
    }

    #[test]
    fn every_way_to_be_turned_away_has_its_place() {
        let tally = ServerTally::new(&Config::default());
        let refusals = (1..=9).map(HelloRefusal::from_code).map(TurnedAway::Refused);
        for why in refusals.chain([TurnedAway::Late, TurnedAway::Broken]) {
            tally.turned_away(why);
        }
        assert!(tally.counters().turned_away.iter().all(|(_, count)| *count == 1));
    }
}
