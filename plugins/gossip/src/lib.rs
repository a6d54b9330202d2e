//! Discovery by gossip: nodes find each other with the SWIM protocol, without a server or a full
//! list. A new node contacts its seeds and the addresses that it stored earlier.
//!
//! Gossip only finds addresses. The cluster secret decides which nodes may join.
#![deny(unsafe_code)]

mod addresses;
mod config;
mod identity;
mod join;
mod pauses;
mod protocol;
mod queue;
mod swim;
mod wire;

#[cfg(test)]
mod sim;

use addresses::KnownAddresses;
use config::Settings;
use foca::Member;
use identity::Peer;
use swim::{Received, Swim};
use zepto_sdk::{
    About, Datagram, Error, Host, Level, Node, Open, Plugin, Status, StopReason, Token, capability,
};

/// The only timer.
const TIMER: u64 = 1;
/// Key of the stored addresses. The number is the version of their format.
const PEERS: &str = "peers-1";
/// First and longest pause before the next attempt to bind the socket, ns.
const BIND_RETRY: (u64, u64) = (10 * MS, 5000 * MS);
/// Minimum time between two reports, for each member in the first one, ns. Large reports cost time
/// on both sides.
const REPORT_PAUSE: u64 = 20_000;
/// Intervals after which a node reports that it is alone, if it has other nodes to contact.
const ALONE_AFTER: u32 = 5;
const MS: u64 = 1_000_000;

/// The plugin.
pub struct Gossip {
    settings: Settings,
    /// The granted capabilities, `CAP_*`.
    granted: u64,
    swim: Option<Swim>,
    socket: Option<Token>,
    /// The time of the next attempt to bind the socket, and the failures since it worked.
    bind_at: Option<u64>,
    bind_failures: usize,
    /// The current generation, and the members that the previous instance knew.
    generation: u64,
    inherited: Vec<Member<Peer>>,
    revision: u64,
    /// When the next report is due, and the earliest time for it.
    report_at: (Option<u64>, u64),
    /// When the timer expires.
    armed: u64,
    /// Whether a refused datagram was logged.
    is_warned: bool,
}

impl Gossip {
    fn is_granted(&self, capability: u64) -> bool {
        self.granted & capability != 0
    }

    fn bind(&mut self, host: &Host) -> Result<(), Error> {
        let address = self.settings.bind.to_string();
        let socket = host.bind(&address).map_err(|error| {
            let text = format!(
                "{error}; the socket needs a grant: udp=bind {address} peers NETWORKS, with the \
                 networks of the other nodes"
            );
            Error::new(error.status, text)
        })?;
        self.socket = Some(socket);
        self.bind_at = None;
        Ok(())
    }

    /// Carries out what follows from an event.
    fn follow_up(&mut self, host: &Host) -> Result<(), Error> {
        let now = host.moment().mono_ns;
        if self.bind_at.is_some_and(|at| at <= now) {
            self.bind(host)?;
            // Nothing was sent while there was no socket.
            if let Some(swim) = &mut self.swim {
                swim.announce(now);
            }
        }
        self.send(host);
        let may_store = self.is_granted(capability::KV);
        let Some(swim) = &mut self.swim else { return Ok(()) };
        if may_store
            && let Some(bytes) = swim.addresses().take_write(now)
            && let Err(error) = host.keep(PEERS, &bytes)
        {
            host.log(Level::Warn, &format!("cannot store the known addresses: {error}"));
        }
        if swim.take_change() {
            self.report_at.0 = Some(self.report_at.1.max(now));
        }
        let is_due = self.report_at.0.is_some_and(|at| at <= now);
        let reported = if is_due { self.report(host) } else { Ok(()) };
        self.arm(host, now)?;
        reported
    }

    fn send(&mut self, host: &Host) {
        let Some(swim) = &mut self.swim else { return };
        let datagrams = swim.take_datagrams();
        let Some(socket) = self.socket else { return };
        for (to, bytes) in datagrams {
            let Err(error) = host.send(socket, &to.to_string(), &bytes) else { continue };
            if self.is_granted(capability::METRIC) {
                host.count("gossip_unsent", 1);
            }
            if !self.is_warned && error.status == Status::Denied {
                self.is_warned = true;
                let text = format!(
                    "no permission to send to {to}: add its network to `peers` in the grant \
                     udp=bind {} peers ...",
                    self.settings.bind
                );
                host.log(Level::Warn, &text);
            }
        }
    }

    /// Reports this node and the others, each with its own address.
    fn report(&mut self, host: &Host) -> Result<(), Error> {
        let Some(swim) = &self.swim else { return Ok(()) };
        self.revision += 1;
        let mut peers: Vec<&Peer> = swim.others().chain([swim.me()]).collect();
        peers.sort_unstable();
        let hosts: Vec<String> = peers.iter().map(|peer| peer.host()).collect();
        let nodes: Vec<Node<'_>> = peers
            .iter()
            .zip(&hosts)
            .map(|(peer, host)| Node {
                id: peer.id.as_str(),
                host,
                port: peer.port,
                incarnation: peer.incarnation,
                ..Node::default()
            })
            .collect();
        let pause = REPORT_PAUSE * nodes.len() as u64;
        self.report_at = (None, host.moment().mono_ns.saturating_add(pause));
        if self.is_granted(capability::METRIC) {
            host.gauge("gossip_members", nodes.len() as i64);
            host.gauge("gossip_errors", swim.errors().cast_signed());
            // The earlier name of the same metric, which dashboards may use.
            host.gauge("gossip_hiccups", swim.errors().cast_signed());
        }
        host.emit_all(self.revision, &nodes)
    }

    /// Sets the timer to the next time at which something is due.
    fn arm(&mut self, host: &Host, now: u64) -> Result<(), Error> {
        let Some(swim) = &self.swim else { return Ok(()) };
        let others = [self.report_at.0, self.bind_at].into_iter().flatten();
        let at = others.fold(swim.wakes_at(), u64::min);
        if at != self.armed {
            host.set_timer(TIMER, at.saturating_sub(now), 0)?;
            self.armed = at;
        }
        Ok(())
    }
}

impl Plugin for Gossip {
    const ABOUT: About = About::discovery("gossip", env!("CARGO_PKG_VERSION"), "zepto")
        .needs(capability::UDP | capability::RANDOM)
        .uses(capability::KV | capability::METRIC)
        .state(1, 1);

    fn open(_: &Host, open: &Open<'_>) -> Result<Self, Error> {
        Ok(Self {
            settings: Settings::of(open)?,
            granted: open.granted_caps,
            swim: None,
            socket: None,
            bind_at: None,
            bind_failures: 0,
            generation: 0,
            inherited: Vec::new(),
            revision: 0,
            report_at: (None, 0),
            armed: 0,
            is_warned: false,
        })
    }

    fn start(&mut self, host: &Host) -> Result<(), Error> {
        let (now, wall) = (host.moment().mono_ns, host.moment().wall_ns);
        let mut seed = [0; 32];
        host.random(&mut seed)?;
        self.bind(host)?;
        let stored = if self.is_granted(capability::KV) { host.kept(PEERS)? } else { None };
        let addresses =
            stored.map_or_else(KnownAddresses::default, |bytes| KnownAddresses::read(&bytes));
        // Higher than every earlier generation, even if the previous process left no state.
        self.generation = self.generation.saturating_add(1).max(wall / MS);
        let known = (core::mem::take(&mut self.inherited), addresses);
        let swim = Swim::new(&self.settings, self.generation, known, seed, now);
        let delay = (self.settings.interval * ALONE_AFTER).as_nanos() as u64;
        let delay = if swim.has_no_contacts() { 0 } else { delay };
        self.report_at = (Some(now.saturating_add(delay)), now);
        self.armed = 0;
        self.swim = Some(swim);
        let Settings { bind, me, seeds, .. } = &self.settings;
        let (gossip, seeds) = (me.gossip, seeds.len());
        let text = format!("listening on {bind}, advertised as {gossip}, seeds: {seeds}");
        host.log(Level::Info, &text);
        self.follow_up(host)
    }

    fn stop_because(&mut self, host: &Host, reason: StopReason) -> Result<(), Error> {
        let now = host.moment().mono_ns;
        let Some(swim) = &mut self.swim else { return Ok(()) };
        (self.inherited, self.generation) = (swim.members(), swim.me().generation);
        // If another version takes over, the node does not leave, so the others keep it as a
        // member.
        if reason != StopReason::Replaced {
            swim.leave(now);
            self.send(host);
        }
        (self.swim, self.socket) = (None, None);
        self.bind_at = None;
        self.bind_failures = 0;
        Ok(())
    }

    fn timer(&mut self, host: &Host, _: u64) -> Result<(), Error> {
        self.armed = 0;
        if let Some(swim) = &mut self.swim {
            swim.tick(host.moment().mono_ns);
        }
        self.follow_up(host)
    }

    fn datagram(&mut self, host: &Host, _: Token, datagram: &Datagram<'_>) -> Result<(), Error> {
        self.bind_failures = 0;
        let Some(swim) = &mut self.swim else { return Ok(()) };
        let received = swim.receive(datagram.data, host.moment().mono_ns);
        if received == Received::Dropped && self.is_granted(capability::METRIC) {
            host.count("gossip_foreign", 1);
        }
        self.follow_up(host)
    }

    fn socket_gone(&mut self, host: &Host, token: Token) -> Result<(), Error> {
        if self.socket == Some(token) {
            // The previous version may still have the port, until it stops.
            self.socket = None;
            let pause = pauses::doubled(BIND_RETRY.0, BIND_RETRY.1, self.bind_failures);
            self.bind_at = Some(host.moment().mono_ns + pause);
            self.bind_failures = self.bind_failures.saturating_add(1);
        }
        self.follow_up(host)
    }

    fn resync(&mut self, host: &Host) -> Result<(), Error> {
        self.report(host)?;
        self.follow_up(host)
    }

    fn export_state(&mut self, _: &Host) -> Result<Vec<u8>, Error> {
        let state = match &self.swim {
            Some(swim) => (swim.me().generation, swim.members()),
            None => (self.generation, self.inherited.clone()),
        };
        let failed = |error: postcard1::Error| Error::new(Status::Internal, error.to_string());
        postcard1::to_allocvec(&state).map_err(failed)
    }

    fn import_state(&mut self, _: &Host, _: u32, state: &[u8]) -> Result<(), Error> {
        let (generation, members) = postcard1::from_bytes(state).map_err(|error| {
            Error::invalid(format!("invalid state of the previous version: {error}"))
        })?;
        self.generation = generation;
        self.inherited = swim::running_members(members);
        Ok(())
    }

    fn health(&mut self, _: &Host) -> Result<(), Error> {
        if self.swim.is_some() && self.socket.is_none() {
            let text = format!("the socket {} is not bound", self.settings.bind);
            return Err(Error::new(Status::Io, text));
        }
        Ok(())
    }
}

zepto_sdk::export!(Gossip);
