//! Asks name servers for records: those of /etc/resolv.conf with its search domains, or the one of
//! a grant. A part of an answer is never returned.
//!
//! `hickory-resolver` would add 39 crates to the first build, among them the tables of ICU.

use super::{Failed, Found, read_setting};
use crate::grant::DnsGrant;
use core::time::Duration;
use simple_dns::header_buffer as header;
use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, ResourceRecord, TYPE};
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use zepto_abi::plugin::PluginStatus;

/// The configuration of the system's resolver.
const RESOLV_CONF: &str = "/etc/resolv.conf";
/// Time for a server to answer one query, unless the system's configuration has another.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);
/// Most times that each server is asked for one name.
const ATTEMPTS_MAX: u32 = 5;
/// Longest chain of aliases. They may form a circle.
const ALIASES_MAX: usize = 32;

/// Name servers, and how to ask them.
#[derive(Debug)]
pub(super) struct Servers {
    pub addresses: Vec<SocketAddr>,
    pub search: Vec<String>,
    /// A name with fewer dots is tried with the search domains first.
    pub dots: usize,
    pub attempts: u32,
    pub within: Duration,
    pub is_tcp_only: bool,
}

impl Servers {
    /// One server. It is asked over TCP, since some servers leave records out of a datagram and do
    /// not mark it as truncated.
    pub fn one(address: SocketAddr) -> Self {
        let addresses = vec![address];
        Self {
            addresses,
            search: Vec::new(),
            dots: 0,
            attempts: 2,
            within: ANSWER_WITHIN,
            is_tcp_only: true,
        }
    }

    /// The servers that the system has now.
    pub async fn of_system() -> Result<Self, Failed> {
        let read = || Ok(Self::configured(&read_setting(RESOLV_CONF)?));
        tokio::task::spawn_blocking(read).await.map_err(Failed::io)?
    }

    /// Reads a resolv.conf. Like the C library, it passes over what it does not know.
    pub fn configured(text: &[u8]) -> Self {
        let (config, _unknown) = resolv_conf::Config::parse_with_errors(text);
        let servers = config.get_nameservers_or_local().into_iter();
        let search = config.get_last_search_or_domain().map(|domain| domain.trim_matches('.'));
        Self {
            addresses: servers.map(address_of).collect(),
            search: search.filter(|domain| !domain.is_empty()).map(str::to_owned).collect(),
            dots: config.ndots as usize,
            attempts: config.attempts.clamp(1, ATTEMPTS_MAX),
            within: Duration::from_secs(config.timeout.max(1).into()),
            is_tcp_only: config.use_vc,
        }
    }

    /// The full names that a name may stand for, in the order in which they are tried.
    pub fn candidates(&self, name: &str) -> Vec<String> {
        if name.ends_with('.') {
            return vec![name.to_owned()];
        }
        let mut all: Vec<_> = self.search.iter().map(|end| format!("{name}.{end}.")).collect();
        let place = if name.matches('.').count() >= self.dots { 0 } else { all.len() };
        all.insert(place, format!("{name}."));
        all
    }

    /// The records of the first candidate that has any. A failure ends the search, since the next
    /// domain may be that of another cluster.
    pub async fn records(&mut self, name: &str, kind: TYPE) -> Result<Vec<Found>, Failed> {
        for candidate in self.candidates(name) {
            // With its search domain, a name may be too long to exist.
            let Ok(full) = Name::new(&candidate) else { continue };
            let question = Question::new(full, kind.into(), CLASS::IN.into(), false);
            let found = self.ask_all(&question).await.map_err(|failed| failed.of(&candidate))?;
            if !found.is_empty() {
                return Ok(found);
            }
        }
        Err(Failed::not_found())
    }

    /// Asks one server after another until one answers. That one is asked first from then on.
    async fn ask_all(&mut self, question: &Question<'_>) -> Result<Vec<Found>, Failed> {
        let mut last = Failed::io("there is no name server");
        for _ in 0..self.addresses.len() * self.attempts as usize {
            let Some(&server) = self.addresses.first() else { break };
            let asking = tokio::time::timeout(self.within, self.ask(server, question));
            last = match asking.await {
                Ok(Ok(found)) => return Ok(found),
                Ok(Err(error)) => Failed::io(format!("name server {server}: {error}")),
                Err(_) => Failed::new(
                    PluginStatus::Timeout,
                    format!("name server {server}: no answer within {:?}", self.within),
                ),
            };
            self.addresses.rotate_left(1);
        }
        Err(last)
    }

    async fn ask(&self, server: SocketAddr, question: &Question<'_>) -> io::Result<Vec<Found>> {
        let id = getrandom::u32().map_err(|error| io::Error::other(error.to_string()))? as u16;
        let mut query = Packet::new_query(id);
        query.set_flags(PacketFlag::RECURSION_DESIRED);
        query.questions.push(question.clone());
        let query = query.build_bytes_vec().map_err(io::Error::other)?;
        if !self.is_tcp_only {
            let answer = over_udp(server, &query, id).await?;
            if !is_truncated(&answer) {
                return read(&answer, id, question);
            }
        }
        read(&over_tcp(server, &query).await?, id, question)
    }
}

/// The address of a server, with its interface if it has one, as in `fe80::1%eth0`.
fn address_of(ip: resolv_conf::ScopedIp) -> SocketAddr {
    let scoped = (ip.to_string(), DnsGrant::PORT).to_socket_addrs();
    scoped.into_iter().flatten().next().unwrap_or(SocketAddr::new(ip.into(), DnsGrant::PORT))
}

async fn over_udp(server: SocketAddr, query: &[u8], id: u16) -> io::Result<Vec<u8>> {
    let any: IpAddr = if server.is_ipv4() { [0; 4].into() } else { [0u16; 8].into() };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(server).await?;
    socket.send(query).await?;
    let mut answer = Vec::with_capacity(u16::MAX.into());
    // A late answer to another query may arrive at this port.
    while !header::id(&answer).is_ok_and(|other| other == id) {
        answer.clear();
        socket.recv_buf(&mut answer).await?;
    }
    Ok(answer)
}

async fn over_tcp(server: SocketAddr, query: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(server).await?;
    stream.write_all(&[&(query.len() as u16).to_be_bytes(), query].concat()).await?;
    let mut answer = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut answer).await?;
    Ok(answer)
}

fn is_truncated(answer: &[u8]) -> bool {
    header::has_flags(answer, PacketFlag::TRUNCATION).is_ok_and(|is_set| is_set)
}

/// The records of the requested type, also those behind an alias. None if the name does not exist.
fn read(answer: &[u8], id: u16, question: &Question<'_>) -> io::Result<Vec<Found>> {
    let wrong = |text: String| Err(io::Error::other(text));
    if is_truncated(answer) {
        return wrong("it has more records than fit into one answer".into());
    }
    let packet = match Packet::parse(answer) {
        Ok(packet) => packet,
        Err(error) => return wrong(format!("its answer is malformed: {error}")),
    };
    if !matches!(packet.rcode(), RCODE::NoError | RCODE::NameError) {
        return wrong(format!("it answers with the error {:?}", packet.rcode()));
    }
    let is_asked =
        |other: &Question<'_>| other.qname == question.qname && other.qtype == question.qtype;
    let is_answer = packet.id() == id && packet.has_flags(PacketFlag::RESPONSE);
    if !is_answer || !packet.questions.iter().any(is_asked) {
        return wrong("its answer belongs to another query".into());
    }
    let has = |kind| packet.name_servers.iter().any(|record| record.rdata.type_code() == kind);
    let is_empty = packet.answers.is_empty() && packet.rcode() == RCODE::NoError;
    if is_empty && has(TYPE::NS) && !has(TYPE::SOA) {
        return wrong("it only refers to other servers; name one that resolves the name".into());
    }
    let names = aliases(&question.qname, &packet.answers);
    let records = packet.answers.iter().filter(|record| {
        record.match_qtype(question.qtype)
            && record.class == CLASS::IN
            && names.contains(&lower(&record.name))
    });
    Ok(records.filter_map(found).collect())
}

fn lower(name: &Name<'_>) -> String {
    name.to_string().to_ascii_lowercase()
}

/// A name, and those to which the aliases of an answer lead from there.
fn aliases(name: &Name<'_>, records: &[ResourceRecord<'_>]) -> Vec<String> {
    let next = |name: &String| {
        records.iter().find_map(|record| match &record.rdata {
            RData::CNAME(to) if lower(&record.name) == *name => Some(lower(to)),
            _ => None,
        })
    };
    core::iter::successors(Some(lower(name)), next).take(ALIASES_MAX).collect()
}

fn found(record: &ResourceRecord<'_>) -> Option<Found> {
    let ttl_s = record.ttl;
    match &record.rdata {
        RData::A(a) => Some(Found::address(IpAddr::V4(a.address.into()), ttl_s)),
        RData::AAAA(a) => Some(Found::address(IpAddr::V6(a.address.into()), ttl_s)),
        // The root as a target says that there is no such service.
        RData::SRV(srv) if !srv.target.get_labels().is_empty() => {
            let port = srv.port;
            let priority = srv.priority;
            let weight = srv.weight;
            Some(Found { host: format!("{}.", srv.target), ttl_s, port, priority, weight })
        }
        _ => None,
    }
}
