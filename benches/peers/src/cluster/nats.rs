//! Peer: NATS JetStream, three servers and a stream with three replicas, in memory or in files.
//!
//! The client uses the text protocol, and connects to the leader of the stream, which saves a hop.
//! Every publish has a reply subject with the number of its tick. An acknowledgement on this
//! subject means that a majority has the tick. A window limits the ticks in flight.

use super::delivery::{Measure, Receiver, Sender, symbol_of};
use super::engine::{Flow, Ledger, Load, Pace, Publisher, flat_out, paced};
use super::nats_client::{Connection, contains, last_token, push_number};
use super::system::{Role, Running, System, number_in, payload};
use crate::failure::{Context as _, Result, fail};
use crate::percentiles::Percentiles;
use crate::server::{Output, Server, directory, free_ports, wait_until};
use serde::Deserialize;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tempfile::TempDir;

const SERVERS: usize = 3;
const START_WITHIN: Duration = Duration::from_secs(60);
/// Time for one attempt. JetStream may not answer at all before its servers have formed a cluster.
const CREATE_WITHIN: Duration = Duration::from_secs(2);
const ANSWER_WITHIN: Duration = Duration::from_secs(10);

/// Where the messages of the stream are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Storage {
    /// In memory.
    Memory,
    /// In files, which the servers sync every two minutes: their default.
    File,
}

/// A JetStream cluster that can be started.
pub struct Nats {
    /// `nats-server`.
    pub program: PathBuf,
    /// Where the messages are stored.
    pub storage: Storage,
}

impl System for Nats {
    fn name(&self) -> String {
        let storage = match self.storage {
            Storage::Memory => "memory",
            Storage::File => "files, not synced",
        };
        format!("NATS JetStream R3, {storage}")
    }

    fn role(&self) -> Role {
        Role::Peer
    }

    fn knob(&self) -> Option<(&'static str, &'static [usize])> {
        Some(("window", &[256, 1024, 4096]))
    }

    fn start(&self, window: usize) -> Result<Box<dyn Running>> {
        let dir = directory()?;
        let ports: [u16; 2 * SERVERS] = free_ports()?;
        let (clients, routes) = ports.split_at(SERVERS);
        let url = |port: &u16| format!("nats://127.0.0.1:{port}");
        let all = routes.iter().map(url).collect::<Vec<_>>().join(",");
        let mut servers = Vec::with_capacity(SERVERS);
        for (number, (client, route)) in clients.iter().zip(routes).enumerate() {
            let name = format!("server-{number}");
            let place = ["-a".to_owned(), "127.0.0.1".into(), "-p".into(), client.to_string()];
            let store = dir.path().join(&name).display().to_string();
            let stream = ["-n".into(), name.clone(), "-js".into(), "-sd".into(), store];
            let cluster = ["--cluster_name".into(), "peers".into(), "--cluster".into(), url(route)];
            let others = ["--routes".into(), all.clone()];
            let arguments = place.into_iter().chain(stream).chain(cluster).chain(others);
            let program = &self.program;
            servers.push(Server::start(&name, program, arguments, dir.path(), Output::Log)?);
        }
        let clients = clients.to_vec();
        let mut started = Started { servers, clients, leader: 0, window, sent: 0, _dir: dir };
        for (server, port) in started.servers.iter_mut().zip(&started.clients) {
            server.wait_for_port(*port, START_WITHIN)?;
        }
        started.make_stream(self.storage)?;
        Ok(Box::new(started))
    }
}

struct Started {
    servers: Vec<Server>,
    /// Ports for clients.
    clients: Vec<u16>,
    /// Index of the server that leads the stream.
    leader: usize,
    window: usize,
    sent: u64,
    /// Removed after the servers are gone.
    _dir: TempDir,
}

/// The fields of a JetStream API answer that are used.
#[derive(Deserialize)]
struct Info {
    cluster: Option<InfoCluster>,
    state: Option<InfoState>,
}

#[derive(Deserialize)]
struct InfoCluster {
    leader: Option<String>,
    replicas: Option<Vec<InfoReplica>>,
}

#[derive(Deserialize)]
struct InfoReplica {
    current: bool,
}

#[derive(Deserialize)]
struct InfoState {
    messages: u64,
}

fn info(connection: &mut Connection) -> Result<Info> {
    let answer = connection.ask("$JS.API.STREAM.INFO.TICKS", "", ANSWER_WITHIN)?;
    serde_json::from_slice(&answer).doing("JetStream's answer")
}

impl Started {
    /// Creates the stream as soon as the servers have formed a cluster, and finds its leader.
    fn make_stream(&mut self, storage: Storage) -> Result<()> {
        let mut connection = Connection::open(self.clients[0], "setup")?;
        let storage = if storage == Storage::Memory { "memory" } else { "file" };
        let config = serde_json::json!({
            "name": "TICKS", "subjects": ["ticks.*"], "storage": storage, "num_replicas": 3,
            "retention": "limits",
        });
        let config = config.to_string();
        wait_until("JetStream creating the stream", START_WITHIN, || {
            self.check()?;
            // Refused until the cluster has a leader.
            let asked = connection.ask("$JS.API.STREAM.CREATE.TICKS", &config, CREATE_WITHIN);
            Ok(asked.is_ok())
        })?;
        wait_until("JetStream's replicas", START_WITHIN, || {
            let info = info(&mut connection)?;
            let Some(cluster) = info.cluster else { return Ok(false) };
            let leader = cluster.leader.and_then(|name| name.strip_prefix("server-")?.parse().ok());
            let replicas = cluster.replicas.unwrap_or_default();
            self.leader = leader.unwrap_or(SERVERS);
            let current = replicas.iter().filter(|replica| replica.current).count();
            Ok(self.leader < SERVERS && current + 1 == SERVERS)
        })
    }

    fn check(&mut self) -> Result<()> {
        self.servers.iter_mut().try_for_each(Server::check)
    }

    /// Checks that the stream has exactly the acknowledged ticks.
    fn check_stored(&mut self, more: u64) -> Result<()> {
        self.check()?;
        self.sent += more;
        let info = info(&mut Connection::open(self.clients[self.leader], "count")?)?;
        match info.state.map_or(0, |state| state.messages) {
            messages if messages == self.sent => Ok(()),
            messages => fail(format!("{} ticks acknowledged, {messages} stored", self.sent)),
        }
    }

    fn publisher(&self, number: usize) -> Result<Stream> {
        let name = format!("p{number}");
        let connection = Connection::open(self.clients[self.leader], &name)?;
        let head = format!("PUB ticks.{number} _INBOX.{name}.").into_bytes();
        Ok(Stream { connection, head, window: self.window, open: 0 })
    }
}

impl Running for Started {
    fn flat_out(&mut self, producers: usize, load: Load) -> Result<Flow> {
        let publishers = (0..producers).map(|number| self.publisher(number));
        let flow = flat_out(publishers.collect::<Result<_>>()?, load)?;
        self.check_stored(flow.ticks)?;
        Ok(flow)
    }

    fn paced(&mut self, pace: Pace) -> Result<Percentiles> {
        let (latency, sent) = paced(&mut self.publisher(0)?, pace)?;
        self.check_stored(sent)?;
        Ok(latency)
    }
}

/// One connection that publishes into the stream.
struct Stream {
    connection: Connection,
    /// A publish, up to the number in its reply subject.
    head: Vec<u8>,
    window: usize,
    /// Number of published ticks that are not acknowledged.
    open: usize,
}

impl Publisher for Stream {
    fn offer(&mut self, number: u64) -> Result<bool> {
        if self.open >= self.window {
            return Ok(false);
        }
        self.open += 1;
        let out = self.connection.link().out();
        out.extend_from_slice(&self.head);
        push_number(out, number);
        out.extend_from_slice(b" 64\r\n");
        out.extend_from_slice(&payload(number));
        out.extend_from_slice(b"\r\n");
        Ok(true)
    }

    fn poll(&mut self, ledger: &mut Ledger) -> Result<bool> {
        let mut moved = self.connection.link().pump()?;
        let open = &mut self.open;
        while self.connection.take(|subject, body| {
            if contains(body, b"\"error\"") {
                return fail(format!("JetStream error: {}", String::from_utf8_lossy(body)));
            }
            let Some(tick) = last_token(subject) else {
                return fail("an acknowledgement without the number of a tick");
            };
            ledger.acknowledge(tick);
            *open = open.saturating_sub(1);
            Ok(())
        })? {
            moved = true;
        }
        Ok(moved)
    }

    fn sleep(&mut self, within: Duration) -> Result<()> {
        self.connection.link().wait(within)
    }
}

/// Measures deliveries by one server that stores nothing. Each symbol is a subject in the
/// subscriber's inbox, which is one subscription with a wildcard.
pub fn deliver(program: &Path, measure: Measure<'_>) -> Result<()> {
    let dir = directory()?;
    let [port] = free_ports()?;
    let arguments = ["-a", "127.0.0.1", "-p", &port.to_string()];
    let mut server = Server::start("nats", program, arguments, dir.path(), Output::Log)?;
    server.wait_for_port(port, START_WITHIN)?;
    measure(&mut Connection::open(port, "producer")?, &mut Connection::open(port, "ticks")?)
}

impl Sender for Connection {
    fn offer(&mut self, number: u64) -> Result<()> {
        let out = self.link().out();
        out.extend_from_slice(b"PUB _INBOX.ticks.");
        push_number(out, symbol_of(number));
        for part in [&b" 64\r\n"[..], &payload(number), b"\r\n"] {
            out.extend_from_slice(part);
        }
        Ok(())
    }

    fn rest(&mut self, within: Duration) -> Result<()> {
        if !self.link().pump()? {
            self.link().wait(within)?;
        }
        while self.take(|_, _| Ok(()))? {}
        Ok(())
    }
}

impl Receiver for Connection {
    fn receive(&mut self, numbers: &mut Vec<u64>) -> Result<()> {
        let begun = Instant::now();
        while numbers.is_empty() {
            if begun.elapsed() > ANSWER_WITHIN {
                return fail("no tick arrives");
            }
            self.link().wait(ANSWER_WITHIN)?;
            self.link().pump()?;
            while self.take(|_, tick| {
                numbers.extend(number_in(tick));
                Ok(())
            })? {}
        }
        Ok(())
    }
}
