//! Decides which records to look up in a round, and which nodes they stand for. It never calls the
//! host. Only an answer with records takes a node off the list.

use crate::config::Config;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use zepto_sdk::{RecordType, is_dns_name};

/// A host and a port.
pub type Place = (String, u16);

/// A lookup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Query {
    pub kind: RecordType,
    pub name: String,
}

/// The answer to a lookup.
#[derive(Clone, Debug)]
pub enum Answer {
    /// The records; none if the name has none. Only SRV records have ports.
    Records(Vec<Place>),
    /// Why it is not known which records there are.
    Failed(String),
}

/// The result of a round.
#[derive(Debug)]
pub struct Outcome {
    /// All nodes; `None` if the last list stays in use.
    pub nodes: Option<BTreeSet<Place>>,
    /// What an operator should know.
    pub problem: Option<String>,
}

/// The addresses of one name.
#[derive(Clone, Debug, Default)]
struct Addresses {
    v4: Option<Vec<String>>,
    v6: Option<Vec<String>>,
}

impl Addresses {
    fn all(&self) -> impl Iterator<Item = &String> {
        self.v4.iter().chain(&self.v6).flatten()
    }
}

#[derive(Debug, Default)]
struct Round {
    waiting: VecDeque<Query>,
    /// The names whose addresses are nodes, with their ports.
    targets: BTreeSet<Place>,
    /// A family is `None` unless its lookup has succeeded.
    found: BTreeMap<String, Addresses>,
    /// The lowest text, so that the same problems give the same text in any order.
    problem: Option<String>,
}

/// The search for nodes, over all its rounds.
#[derive(Debug)]
pub struct Search {
    pub config: Config,
    own_port: u16,
    /// Whether only SRV records count: the name is that of a service, or has had such records.
    is_service: bool,
    /// The last addresses of each target.
    known: BTreeMap<String, Addresses>,
    round: Round,
}

impl Search {
    /// A search that has found nothing yet.
    pub fn new(config: Config, own_port: u16) -> Self {
        let (is_service, (known, round)) = (config.name.starts_with('_'), Default::default());
        Self { config, own_port, is_service, known, round }
    }

    /// This search with another configuration. For the same records, it keeps what it knows.
    pub fn with(&self, config: Config) -> Self {
        let next = Self::new(config, self.own_port);
        let (a, b) = (&self.config, &next.config);
        if (&a.name, a.port, a.family) != (&b.name, b.port, b.family) {
            return next;
        }
        Self { is_service: self.is_service, known: self.known.clone(), ..next }
    }

    /// Begins a round, in place of one that has not ended.
    pub fn begin(&mut self) {
        self.round = Round::default();
        let name = self.config.name.clone();
        if self.is_service || self.config.port.is_none() {
            self.round.waiting.push_back(Query { kind: RecordType::Srv, name });
        } else {
            self.add_target(name, 0);
        }
    }

    /// The next lookup. The round is over once there is none and all have been answered.
    pub fn next_query(&mut self) -> Option<Query> {
        self.round.waiting.pop_front()
    }

    /// Takes the answer to a lookup of this round.
    pub fn answered(&mut self, Query { kind, name }: Query, answer: Answer) {
        let records = match answer {
            Answer::Records(records) => records,
            Answer::Failed(why) => {
                let advice = match kind == RecordType::Srv && !self.is_service {
                    true => "; if the name has only addresses, configure \"port\"",
                    false => "",
                };
                let kind = format!("{kind:?}").to_uppercase();
                return self.note(format!("cannot look up {kind} of {name}: {why}{advice}"));
            }
        };
        if kind == RecordType::Srv {
            return self.take_targets(name, records);
        }
        let found = self.round.found.entry(name).or_default();
        let family = if kind == RecordType::A { &mut found.v4 } else { &mut found.v6 };
        *family = Some(records.into_iter().map(|(host, _)| host).collect());
    }

    fn take_targets(&mut self, name: String, records: Vec<Place>) {
        self.is_service |= !records.is_empty();
        if !self.is_service {
            self.add_target(name, 0);
        } else if records.is_empty() {
            self.note(format!("{name} has no SRV records"));
        }
        for (target, port) in records {
            self.add_target(target.to_ascii_lowercase(), port);
        }
    }

    fn add_target(&mut self, name: String, port: u16) {
        let port = self.config.port.unwrap_or(if port == 0 { self.own_port } else { port });
        if let Ok(ip) = name.trim_end_matches('.').parse::<IpAddr>() {
            // Some servers have an address in place of a target.
            let only = Addresses { v4: Some(vec![ip.to_string()]), v6: None };
            self.round.found.insert(name.clone(), only);
        } else if !is_dns_name(&name) {
            return self.note(format!("the target {name:?} is left out: it is not a DNS name"));
        } else if !self.round.found.contains_key(&name) {
            self.round.found.insert(name.clone(), Addresses::default());
            let types = self.config.family.types().iter();
            self.round.waiting.extend(types.map(|&kind| Query { kind, name: name.clone() }));
        }
        self.round.targets.insert((name, port));
    }

    fn note(&mut self, problem: String) {
        self.round.problem = self.round.problem.take().into_iter().chain([problem]).min();
    }

    /// Ends the round.
    pub fn finish(&mut self) -> Outcome {
        let Round { targets, mut found, mut problem, .. } = core::mem::take(&mut self.round);
        let mut is_answer = self.is_service && !targets.is_empty();
        for (name, now) in &mut found {
            let before = self.known.get(name).cloned().unwrap_or_default();
            if now.all().next().is_some() {
                is_answer = true;
                *now =
                    Addresses { v4: now.v4.take().or(before.v4), v6: now.v6.take().or(before.v6) };
            } else {
                problem.get_or_insert_with(|| format!("{name} has no address"));
                *now = before;
            }
        }
        if !is_answer {
            return Outcome { nodes: None, problem };
        }
        let mut nodes = BTreeSet::new();
        for (name, port) in targets {
            match found.get(&name).filter(|found| found.all().next().is_some()) {
                Some(found) => nodes.extend(found.all().map(|host| (host.clone(), port))),
                // The node exists, so that no cluster is founded without it.
                None => nodes.extend([(name, port)]),
            }
        }
        self.known = found;
        Outcome { nodes: Some(nodes), problem }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn search(json: &str) -> Search {
        Search::new(Config::parse(json).unwrap(), 7)
    }

    /// Runs a round. Each line of `zone` has a type, a name, and its records or `fails`.
    fn round(search: &mut Search, zone: &[&str]) -> (Option<String>, String) {
        search.begin();
        while let Some(query) = search.next_query() {
            let start = format!("{:?} {} ", query.kind, query.name);
            let record = |text: &str| {
                let (host, port) = text.split_once('/').unwrap_or((text, "0"));
                (host.to_owned(), port.parse().unwrap())
            };
            let answer = match zone.iter().find_map(|line| line.strip_prefix(&start)) {
                Some("fails") => Answer::Failed("silence".into()),
                line => {
                    Answer::Records(line.iter().flat_map(|l| l.split(' ')).map(record).collect())
                }
            };
            search.answered(query, answer);
        }
        let Outcome { nodes, problem } = search.finish();
        let shown = |(host, port)| format!("{host}/{port}");
        let nodes = nodes.map(|nodes| nodes.into_iter().map(shown).collect::<Vec<_>>().join(" "));
        (nodes, problem.unwrap_or_default())
    }

    fn nodes(search: &mut Search, zone: &[&str]) -> String {
        round(search, zone).0.unwrap()
    }

    #[test]
    fn configuration_chooses_the_records() {
        let zone = ["A z 10.0.0.1 10.0.0.1", "Aaaa z ::1", "Srv z t./5", "A t. 10.0.0.2"];
        for (json, listed) in [
            (r#"{"name": "z", "port": 9}"#, "10.0.0.1/9 ::1/9"),
            (r#"{"name": "z", "port": 9, "family": "ipv4"}"#, "10.0.0.1/9"),
            (r#"{"name": "z", "port": 9, "family": "ipv6"}"#, "::1/9"),
            (r#"{"name": "z"}"#, "10.0.0.2/5"),
        ] {
            assert_eq!(round(&mut search(json), &zone), (Some(listed.into()), String::new()));
        }
        let zone = ["Srv _z t./5", "A t. 10.0.0.2", "A _z 10.0.0.1"];
        assert_eq!(nodes(&mut search(r#"{"name": "_z", "port": 9}"#), &zone), "10.0.0.2/9");
        assert_eq!(round(&mut search(r#"{"name": "_z"}"#), &zone[1..]).0, None);
    }

    #[test]
    fn addresses_count_only_while_there_are_no_srv_records() {
        let mut search = search(r#"{"name": "z"}"#);
        let (listed, problem) = round(&mut search, &["Srv z fails", "A z 10.0.0.1"]);
        assert!(listed.is_none() && problem.contains("configure \"port\""), "{problem}");
        assert_eq!(nodes(&mut search, &["A z 10.0.0.1"]), "10.0.0.1/7", "the node's own port");
        assert_eq!(nodes(&mut search, &["Srv z t./5", "A t. 10.0.0.2"]), "10.0.0.2/5");
        assert_eq!(round(&mut search, &["A z 10.0.0.1"]), (None, "z has no SRV records".into()));
    }

    #[test]
    fn failed_or_empty_answer_removes_nothing() {
        let mut search = search(r#"{"name": "z", "port": 9}"#);
        assert_eq!(round(&mut search, &[]), (None, "z has no address".into()));
        assert_eq!(nodes(&mut search, &["A z 10.0.0.1", "Aaaa z ::1"]), "10.0.0.1/9 ::1/9");
        for zone in [&[][..], &["A z fails"], &["A z fails", "Aaaa z fails"]] {
            assert_eq!(round(&mut search, zone).0, None, "{zone:?}");
        }
        let (listed, problem) = round(&mut search, &["A z 10.0.0.2", "Aaaa z fails"]);
        assert_eq!(listed.unwrap(), "10.0.0.2/9 ::1/9");
        assert_eq!(problem, "cannot look up AAAA of z: silence");
        assert_eq!(nodes(&mut search, &["A z 10.0.0.2"]), "10.0.0.2/9", "no IPv6 any more");
    }

    #[test]
    fn target_without_an_address_stays_listed() {
        let mut search = search(r#"{"name": "_z"}"#);
        let (srv, a) = ("Srv _z a./1 A./2 b./3", "A a. 10.0.0.1");
        assert_eq!(nodes(&mut search, &[srv, a]), "10.0.0.1/1 10.0.0.1/2 b./3");
        let all = "10.0.0.1/1 10.0.0.1/2 10.0.0.2/3";
        assert_eq!(nodes(&mut search, &[srv, a, "A b. 10.0.0.2"]), all);
        assert_eq!(round(&mut search, &["Srv _z fails"]).0, None);
        let mut search = search.with(Config::parse(r#"{"name": "_z"}"#).unwrap());
        assert_eq!(nodes(&mut search, &[srv, "A a. fails"]), all);
        assert_eq!(nodes(&mut search, &["Srv _z a./1", a]), "10.0.0.1/1");
        assert_eq!(search.known.len(), 1, "former targets are forgotten");
    }

    #[test]
    fn unusual_targets_do_not_hide_the_others() {
        let zone = ["Srv _z 10.0.0.3./1 a./0 b!./2", "A a. 10.0.0.1"];
        let (listed, problem) = round(&mut search(r#"{"name": "_z"}"#), &zone);
        assert_eq!(listed.unwrap(), "10.0.0.1/7 10.0.0.3/1");
        assert!(problem.contains("\"b!.\" is left out"), "{problem}");
    }
}
