//! Peer: Redis Streams with a primary and a replica, with or without append-only files.
//!
//! Each batch of XADD ends with a WAIT for the replica. The answer to WAIT acknowledges the batch.
//! A connection has two batches in flight, so that Redis never waits for the next one.

use super::delivery::{Measure, Receiver, Sender};
use super::engine::{Flow, Ledger, Load, Pace, Publisher, flat_out, paced};
use super::system::{Role, Running, System, number_in, payload};
use super::wire::{Link, line, number};
use crate::failure::{Result, fail};
use crate::percentiles::Percentiles;
use crate::server::{Output, Server, directory, free_ports, wait_until};
use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::TempDir;

const START_WITHIN: Duration = Duration::from_secs(20);
const ANSWER_WITHIN: Duration = Duration::from_secs(10);
/// Number of batches in flight on a connection.
const FLIGHTS: usize = 2;
const XADD: &[u8] = b"*5\r\n$4\r\nXADD\r\n$5\r\nticks\r\n$1\r\n*\r\n$1\r\nt\r\n$64\r\n";
const WAIT: &[u8] = b"*3\r\n$4\r\nWAIT\r\n$1\r\n1\r\n$4\r\n5000\r\n";
const LAST: &[u8] =
    b"*6\r\n$9\r\nXREVRANGE\r\n$5\r\nticks\r\n$1\r\n+\r\n$1\r\n-\r\n$5\r\nCOUNT\r\n$1\r\n1\r\n";

/// A primary and a replica that can be started.
pub struct Redis {
    /// `redis-server`.
    pub program: PathBuf,
    /// When both servers sync their append-only files, if they have any.
    pub fsync: Option<Fsync>,
}

/// A value of `appendfsync`.
#[derive(Clone, Copy, Debug)]
pub enum Fsync {
    /// The file is written before the answer, and synced in the background.
    EverySecond,
    /// The file is synced before the answer.
    Always,
}

impl Fsync {
    fn name(self) -> &'static str {
        match self {
            Self::EverySecond => "everysec",
            Self::Always => "always",
        }
    }
}

impl System for Redis {
    fn name(&self) -> String {
        let files = self.fsync.map(|fsync| format!(", appendfsync {}", fsync.name()));
        format!("Redis Streams, a replica, WAIT 1{}", files.unwrap_or_default())
    }

    fn role(&self) -> Role {
        Role::Peer
    }

    fn knob(&self) -> Option<(&'static str, &'static [usize])> {
        Some(("batch", &[16, 256, 1024, 4096]))
    }

    fn start(&self, batch: usize) -> Result<Box<dyn Running>> {
        let dir = directory()?;
        let ports: [u16; 2] = free_ports()?;
        let start = |name: &str, port: u16, more: &[String]| {
            let common = ["--bind", "127.0.0.1", "--save", ""];
            let file = format!("{name}.aof");
            let files = self.fsync.into_iter().flat_map(|fsync| {
                ["--appendonly", "yes", "--appendfilename", &file, "--appendfsync", fsync.name()]
            });
            let own = ["--port".to_owned(), port.to_string(), "--dbfilename".into(), name.into()];
            let link = ["--repl-diskless-sync-delay", "0", "--repl-backlog-size", "64mb"];
            let arguments = common.into_iter().chain(link).chain(files).map(str::to_owned);
            let arguments = arguments.chain(own).chain(more.iter().cloned());
            let mut server =
                Server::start(name, &self.program, arguments, dir.path(), Output::Log)?;
            server.wait_for_port(port, START_WITHIN)?;
            Ok(server)
        };
        let primary = start("primary", ports[0], &[])?;
        let of = format!("127.0.0.1 {}", ports[0]);
        let replica = start("replica", ports[1], &["--replicaof".into(), of])?;
        let mut started = Started { servers: [primary, replica], ports, batch, sent: 0, _dir: dir };
        let mut link = Link::connect(ports[0])?;
        wait_until("the replica connecting", START_WITHIN, || {
            started.check()?;
            ask(&mut link, b"*2\r\n$4\r\nINFO\r\n$11\r\nreplication\r\n", |reply| {
                let Reply::Text(text) = reply else { return false };
                String::from_utf8_lossy(text).contains("state=online")
            })
        })?;
        // A replica writes its first append-only file in a child process.
        let mut link = Link::connect(ports[1])?;
        wait_until("the replica's files", START_WITHIN, || {
            ask(&mut link, b"*2\r\n$4\r\nINFO\r\n$11\r\npersistence\r\n", |reply| {
                let Reply::Text(text) = reply else { return false };
                String::from_utf8_lossy(text).contains("aof_rewrite_in_progress:0")
            })
        })?;
        Ok(Box::new(started))
    }
}

struct Started {
    servers: [Server; 2],
    ports: [u16; 2],
    batch: usize,
    sent: u64,
    /// Removed after the servers are gone.
    _dir: TempDir,
}

impl Running for Started {
    fn flat_out(&mut self, producers: usize, load: Load) -> Result<Flow> {
        let publishers = (0..producers).map(|_| Stream::connect(self.ports[0], self.batch));
        let flow = flat_out(publishers.collect::<Result<_>>()?, load)?;
        self.check_stored(flow.ticks)?;
        Ok(flow)
    }

    fn paced(&mut self, pace: Pace) -> Result<Percentiles> {
        let mut publisher = Stream::connect(self.ports[0], self.batch)?;
        let (latency, sent) = paced(&mut publisher, pace)?;
        self.check_stored(sent)?;
        Ok(latency)
    }

    fn last(&mut self, lasts: Duration, _: bool) -> Result<Percentiles> {
        let mut link = Link::connect(self.ports[0])?;
        Percentiles::of_calls(lasts, |_| {
            link.out().extend_from_slice(LAST);
            link.answer(ANSWER_WITHIN, |link| {
                // Nested lists with an id, the name of the field, and the tick at the end.
                while let Some((reply, length)) = parse(link.unread())? {
                    let is_tick = matches!(reply, Reply::Text(text) if text.len() == 64);
                    link.take(length);
                    if is_tick {
                        return Ok(Some(()));
                    }
                }
                Ok(None)
            })
        })
    }
}

impl Started {
    fn check(&mut self) -> Result<()> {
        self.servers.iter_mut().try_for_each(Server::check)
    }

    /// Checks that both servers have exactly the acknowledged ticks.
    fn check_stored(&mut self, more: u64) -> Result<()> {
        self.check()?;
        self.sent += more;
        for port in self.ports {
            let mut link = Link::connect(port)?;
            let command = b"*2\r\n$4\r\nXLEN\r\n$5\r\nticks\r\n";
            let length = ask(&mut link, command, |reply| match reply {
                Reply::Integer(length) => *length,
                _ => 0,
            })?;
            if length != self.sent {
                return fail(format!("{} ticks acknowledged, XLEN is {length}", self.sent));
            }
        }
        Ok(())
    }
}

/// One connection that adds to the stream.
struct Stream {
    link: Link,
    batch: u64,
    /// The batch that is being filled: its first number, and the next number.
    filling: (u64, u64),
    /// The batches in flight: the first number, and the number after the last.
    flights: VecDeque<(u64, u64)>,
}

impl Stream {
    fn connect(port: u16, batch: usize) -> Result<Self> {
        let flights = VecDeque::with_capacity(FLIGHTS);
        Ok(Self { link: Link::connect(port)?, batch: batch as u64, filling: (0, 0), flights })
    }
}

impl Publisher for Stream {
    fn offer(&mut self, number: u64) -> Result<bool> {
        let (first, next) = &mut self.filling;
        if *next - *first >= self.batch {
            return Ok(false);
        }
        if first == next {
            *first = number;
        }
        *next = number + 1;
        add(&mut self.link, number);
        Ok(true)
    }

    fn poll(&mut self, ledger: &mut Ledger) -> Result<bool> {
        let (first, next) = self.filling;
        if first < next && self.flights.len() < FLIGHTS {
            self.link.out().extend_from_slice(WAIT);
            self.flights.push_back((first, next));
            self.filling = (next, next);
        }
        let mut moved = self.link.pump()?;
        while let Some((reply, length)) = parse(self.link.unread())? {
            moved = true;
            if let Reply::Integer(replicas) = reply {
                let flight = self.flights.pop_front().filter(|_| replicas > 0);
                let Some((first, behind)) = flight else {
                    return fail("the replica did not confirm in time");
                };
                (first..behind).for_each(|number| ledger.acknowledge(number));
            }
            self.link.take(length);
        }
        Ok(moved)
    }

    fn sleep(&mut self, within: Duration) -> Result<()> {
        self.link.wait(within)
    }
}

fn add(link: &mut Link, number: u64) {
    let out = link.out();
    out.extend_from_slice(XADD);
    out.extend_from_slice(&payload(number));
    out.extend_from_slice(b"\r\n");
}

/// Measures deliveries by one server without a replica. All symbols share a stream, because every
/// XREAD would have to name all streams again.
pub fn deliver(program: &Path, measure: Measure<'_>) -> Result<()> {
    let dir = directory()?;
    let [port] = free_ports()?;
    let arguments = ["--bind", "127.0.0.1", "--save", "", "--port", &port.to_string()];
    let mut server = Server::start("redis", program, arguments, dir.path(), Output::Log)?;
    server.wait_for_port(port, START_WITHIN)?;
    let mut reader = Reader { link: Link::connect(port)?, last_id: b"0-0".to_vec() };
    measure(&mut Adder(Link::connect(port)?), &mut reader)
}

/// Adds to the stream without waiting for answers.
struct Adder(Link);

impl Sender for Adder {
    fn offer(&mut self, number: u64) -> Result<()> {
        add(&mut self.0, number);
        Ok(())
    }

    fn rest(&mut self, within: Duration) -> Result<()> {
        if !self.0.pump()? {
            self.0.wait(within)?;
        }
        while let Some((_, length)) = parse(self.0.unread())? {
            self.0.take(length);
        }
        Ok(())
    }
}

/// Follows the stream with XREAD BLOCK.
struct Reader {
    link: Link,
    last_id: Vec<u8>,
}

impl Receiver for Reader {
    fn receive(&mut self, numbers: &mut Vec<u64>) -> Result<()> {
        let Self { link, last_id } = self;
        for part in [b"XREAD BLOCK 0 STREAMS ticks ", &last_id[..], b"\r\n"] {
            link.out().extend_from_slice(part);
        }
        let mut items = 1;
        link.answer(ANSWER_WITHIN, |link| {
            while items > 0 {
                let Some((reply, length)) = parse(link.unread())? else { return Ok(None) };
                match reply {
                    Reply::List(more) => items += more,
                    Reply::Text(tick) if tick.len() == 64 => numbers.extend(number_in(tick)),
                    Reply::Text(id) if id.contains(&b'-') => id.clone_into(last_id),
                    _ => {}
                }
                items -= 1;
                link.take(length);
            }
            Ok(Some(()))
        })
    }
}

/// An answer of Redis to the commands that are used here.
#[derive(Debug, PartialEq, Eq)]
enum Reply<'a> {
    Text(&'a [u8]),
    Integer(u64),
    /// The start of a list, with the number of items that follow.
    List(u64),
}

/// Parses the first answer, if it is complete. Also returns its length.
fn parse(bytes: &[u8]) -> Result<Option<(Reply<'_>, usize)>> {
    let Some((head, length)) = line(bytes) else { return Ok(None) };
    let Some((kind, rest)) = head.split_first() else { return fail("an empty answer of Redis") };
    match kind {
        b'+' => Ok(Some((Reply::Text(rest), length))),
        b'*' => Ok(Some((Reply::List(number(rest).unwrap_or(0)), length))),
        b':' => match number(rest) {
            Some(number) => Ok(Some((Reply::Integer(number), length))),
            None => fail("Redis sent an invalid number"),
        },
        b'$' => {
            let Some(size) = number(rest) else {
                return fail("Redis sent a text without a valid length");
            };
            let end = length + size as usize;
            let is_whole = bytes.len() >= end + 2;
            Ok(is_whole.then(|| (Reply::Text(&bytes[length..end]), end + 2)))
        }
        _ => fail(format!("Redis error: {}", String::from_utf8_lossy(head))),
    }
}

/// Sends a command, and returns what `read` makes of the answer.
fn ask<T>(link: &mut Link, command: &[u8], read: impl Fn(&Reply<'_>) -> T) -> Result<T> {
    link.out().extend_from_slice(command);
    link.answer(ANSWER_WITHIN, |link| {
        let Some((reply, length)) = parse(link.unread())? else { return Ok(None) };
        let answer = read(&reply);
        link.take(length);
        Ok(Some(answer))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn incomplete_answer_is_not_taken() {
        let bytes = b"$15\r\n1700000000000-0\r\n:1\r\n";
        for end in 0..22 {
            assert!(matches!(parse(&bytes[..end]), Ok(None)), "cut at {end}");
        }
        let whole = parse(bytes).unwrap().unwrap();
        assert_eq!(whole, (Reply::Text(b"1700000000000-0"), 22));
        assert_eq!(parse(&bytes[22..]).unwrap().unwrap(), (Reply::Integer(1), 4));
    }

    #[test]
    fn redis_error_is_a_failure() {
        assert!(parse(b"-OOM command not allowed\r\n").is_err());
        assert!(parse(b"$-1\r\n").is_err());
        assert!(parse(b":many\r\n").is_err());
    }
}
