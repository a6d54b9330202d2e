//! Discovery of the nodes behind a name in DNS: `{"name": "zepto.internal", "port": 9000}`.
//!
//! [`search`] decides what to look up and which nodes there are; this file calls the host. Records
//! have no ids, so the id of a node is its address.
#![deny(unsafe_code)]

mod config;
mod search;

use config::Config;
use core::hash::{BuildHasher, BuildHasherDefault};
use search::{Answer, Outcome, Place, Query, Search};
use std::collections::BTreeMap;
use std::hash::DefaultHasher;
use zepto_sdk::{
    About, Error, Host, Level, Node, Open, Plugin, Records, Status, Token, capability, is_node_id,
};

/// The timer of the next round.
const NEXT_ROUND: u64 = 1;
/// Lookups in flight.
const LOOKUPS_MAX: usize = 8;

/// The plugin: the search and its connection to the host.
#[derive(Debug)]
pub struct Dns {
    search: Search,
    is_started: bool,
    /// The lookups in flight; none between two rounds.
    lookups: BTreeMap<Token, Query>,
    /// The problem that was logged last.
    problem: Option<String>,
    revision: u64,
}

/// The id of a node: its address, or a hash of it if it is too long for an id.
fn id(place @ (host, port): &Place) -> String {
    let id = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
    if is_node_id(&id) {
        return id;
    }
    format!("{:016x}", BuildHasherDefault::<DefaultHasher>::new().hash_one(place))
}

impl Dns {
    /// Begins a round with `search`. If the host refuses its first lookup, nothing changes.
    fn replace_search(&mut self, host: &Host, mut search: Search) -> Result<(), Error> {
        search.begin();
        let first = search
            .next_query()
            .map(|query| host.resolve(query.kind, &query.name).map(|token| (token, query)));
        let first = first.transpose()?;
        self.lookups.keys().for_each(|token| host.cancel(*token));
        host.clear_timer(NEXT_ROUND);
        (self.search, self.lookups) = (search, first.into_iter().collect());
        self.advance(host)
    }

    fn begin(&mut self, host: &Host) -> Result<(), Error> {
        if !self.lookups.is_empty() {
            return Ok(());
        }
        self.search.begin();
        self.advance(host)
    }

    /// Starts further lookups, or ends the round.
    fn advance(&mut self, host: &Host) -> Result<(), Error> {
        while self.lookups.len() < LOOKUPS_MAX
            && let Some(query) = self.search.next_query()
        {
            match host.resolve(query.kind, &query.name) {
                Ok(token) => self.lookups.extend([(token, query)]),
                Err(error) => self.search.answered(query, Answer::Failed(error.text)),
            }
        }
        if !self.lookups.is_empty() {
            return Ok(());
        }
        host.set_timer(NEXT_ROUND, self.search.config.interval_ms * 1_000_000, 0)?;
        let Outcome { nodes, problem } = self.search.finish();
        if problem != self.problem {
            match &problem {
                Some(problem) => host.log(Level::Warn, problem),
                None => host.log(Level::Info, "all lookups succeed now"),
            }
            self.problem = problem;
        }
        let Some(places) = nodes else { return Ok(()) };
        let ids: Vec<String> = places.iter().map(id).collect();
        let nodes = ids.iter().zip(&places);
        let nodes =
            nodes.map(|(id, (host, port))| Node { id, host, port: *port, ..Node::default() });
        self.revision += 1;
        host.emit_all(self.revision, &nodes.collect::<Vec<_>>())
    }
}

impl Plugin for Dns {
    const ABOUT: About =
        About::discovery("dns", env!("CARGO_PKG_VERSION"), "zepto").needs(capability::DNS);

    fn open(_: &Host, open: &Open<'_>) -> Result<Self, Error> {
        let config = Config::parse(open.config).map_err(Error::invalid)?;
        let own_port = open.address.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
        let own_port = own_port.or(config.port).ok_or_else(|| {
            Error::invalid("configuration: this node has no port of its own; give \"port\"")
        })?;
        let (search, lookups) = (Search::new(config, own_port), BTreeMap::new());
        Ok(Self { search, is_started: false, lookups, problem: None, revision: 0 })
    }

    fn start(&mut self, host: &Host) -> Result<(), Error> {
        self.is_started = true;
        self.begin(host)
    }

    fn stop(&mut self, _: &Host) -> Result<(), Error> {
        self.is_started = false;
        self.lookups.clear();
        Ok(())
    }

    fn timer(&mut self, host: &Host, _: u64) -> Result<(), Error> {
        self.begin(host)
    }

    fn resync(&mut self, host: &Host) -> Result<(), Error> {
        self.begin(host)
    }

    fn resolved(
        &mut self,
        host: &Host,
        token: Token,
        status: Status,
        records: &Records<'_>,
    ) -> Result<(), Error> {
        let Some(query) = self.lookups.remove(&token) else { return Ok(()) };
        let places = records.records.iter().map(|record| (record.host.to_owned(), record.port));
        let answer = match status {
            Status::Ok | Status::NotFound => Answer::Records(places.collect()),
            _ => Answer::Failed(records.why.to_owned()),
        };
        self.search.answered(query, answer);
        self.advance(host)
    }

    fn config(&mut self, host: &Host, json: &str) -> Result<(), Error> {
        let config = Config::parse(json).map_err(Error::invalid)?;
        if config.server != self.search.config.server {
            return Err(Error::invalid("configuration: restart the node to change the server"));
        }
        let search = self.search.with(config);
        if self.is_started {
            return self.replace_search(host, search);
        }
        self.search = search;
        Ok(())
    }
}

zepto_sdk::export!(Dns);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_place_has_its_own_valid_id() {
        assert_eq!(id(&("10.0.0.1".into(), 9)), "10.0.0.1:9");
        assert_eq!(id(&("fd00::1".into(), 9)), "[fd00::1]:9");
        let [a, b] = [1, 2].map(|port| id(&("name.".repeat(50), port)));
        assert!(is_node_id(&a) && is_node_id(&b) && a != b, "{a} {b}");
    }
}
