//! Addresses that peers have reported outside the log.
//!
//! The log has an address of every peer, but only a leader can correct it. If all voters restart at
//! new addresses, they cannot reach each other at the old ones, so none can lead. Therefore peers
//! report their addresses while there is no leader, and they are kept here until the log has new
//! ones.
//!
//! An address only decides where a call goes: each message names its voter, and every other voter
//! refuses it. If a call to one of a peer's two addresses fails, the other one is next.

use super::Raft;
use std::collections::{BTreeMap, BTreeSet};
use zepto_core::limits::{ADDRESS_BYTES_MAX, LOG_PEERS_MAX};

/// The addresses in the log, by voter id.
pub(crate) type Logged = BTreeMap<u64, String>;

/// The reported addresses, by voter id.
#[derive(Debug, Default)]
pub(crate) struct Places(BTreeMap<u64, ReportedAddress>);

/// The reported address of one peer.
#[derive(Debug, Default)]
struct ReportedAddress {
    address: String,
    /// The address in the log at the time of the report, or empty. Once the log has another
    /// address, the report is outdated.
    logged_then: String,
    /// Whether the log's address is next.
    prefers_logged: bool,
    /// How many addresses of other peers this peer was sent.
    sent: usize,
}

impl Places {
    /// Notes the reported address of a peer. `logged` is its address in the log. Reporting an
    /// address again does not make it the next one.
    pub fn report(&mut self, id: u64, address: &str, logged: &str) {
        let has_room = self.0.len() < LOG_PEERS_MAX || self.0.contains_key(&id);
        if !has_room || !(1..=ADDRESS_BYTES_MAX).contains(&address.len()) {
            return;
        }
        let place = self.0.entry(id).or_default();
        if place.address != address || place.logged_then != logged {
            place.address = address.into();
            place.logged_then = logged.into();
            place.prefers_logged = false;
        }
    }

    /// The address for the next call to a peer, whose address in the log is `logged`.
    pub fn of(&self, id: u64, logged: &str) -> String {
        let reported =
            self.0.get(&id).filter(|place| place.logged_then == logged && !place.prefers_logged);
        reported.map_or(logged, |place| &place.address).into()
    }

    /// Notes that a call to this address failed: the other address is next.
    pub fn call_failed(&mut self, id: u64, address: &str) {
        if let Some(place) = self.0.get_mut(&id) {
            place.prefers_logged = place.address == address;
        }
    }

    /// All addresses of peers except one, reported addresses first.
    pub fn all_but(&self, id: u64, logged: &Logged) -> Vec<String> {
        let is_news = |id, place: &ReportedAddress| {
            place.logged_then == logged.get(id).map_or("", String::as_str)
        };
        let reported = self.0.iter().filter(|(id, place)| is_news(*id, place));
        let reported = reported.map(|(id, place)| (id, &place.address));
        let mut seen = BTreeSet::new();
        reported
            .chain(logged)
            .filter(|(other, address)| **other != id && seen.insert(*address))
            .map(|(_, address)| address.clone())
            .collect()
    }

    /// An address of another peer, for a peer that has reported its own: the next one in each call.
    pub fn next_for(&mut self, id: u64, logged: &Logged) -> Option<String> {
        let others = self.all_but(id, logged);
        let place = self.0.get_mut(&id)?;
        let next = others.get(place.sent.checked_rem(others.len())?).cloned();
        place.sent += 1;
        next
    }
}

impl Raft {
    /// Notes the address that another peer reports. Returns an address of a third peer, a different
    /// one each time, so that peers that know only this node find each other.
    pub fn hear(&self, id: u64, address: &str) -> Option<String> {
        let logged = self.logged();
        let known = logged.get(&id).map_or("", String::as_str);
        let mut places = self.wire.places();
        if id != self.id {
            places.report(id, address, known);
        }
        places.next_for(id, &logged)
    }

    /// Notes the address at which a node with this name answers, if it is a peer. An address that
    /// the peer itself has reported takes precedence, because several nodes may share one address.
    pub fn met(&self, name: &str, address: &str) {
        let mut peers = self.peers().into_iter().map(|(peer, _)| peer);
        let Some(peer) = peers.find(|peer| peer.name == name && peer.id != self.id) else { return };
        let mut places = self.wire.places();
        if places.of(peer.id, &peer.address) == peer.address {
            places.report(peer.id, address, &peer.address);
        }
    }

    /// All addresses where other peers may be.
    pub fn places(&self) -> Vec<String> {
        self.wire.places().all_but(self.id, &self.logged())
    }

    /// The addresses of the other peers in the log.
    fn logged(&self) -> Logged {
        let peers = self.peers().into_iter().map(|(peer, _)| peer);
        peers.filter(|peer| peer.id != self.id).map(|peer| (peer.id, peer.address)).collect()
    }
}

#[cfg(test)]
mod tests;
