//! A proxy in front of a node, as in a service mesh. It can swallow what TCP carries, while
//! heartbeats go on.

use super::site::Node;
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::thread;

#[derive(Debug, Default)]
struct State {
    /// The number of the next connection.
    next: AtomicU64,
    /// Connections below this number lose their bytes.
    swallowed_below: AtomicU64,
    is_dropped: AtomicBool,
}

/// The proxy. Dropping it ends its threads, once their connections have ended.
#[derive(Debug)]
pub struct Proxy {
    address: SocketAddr,
    state: Arc<State>,
}

impl Proxy {
    /// Forwards TCP and UDP to a node. Its first flag makes it advertise the proxy.
    #[track_caller]
    pub fn before(node: &mut Node) -> Self {
        let own: SocketAddr = node.address.parse().expect("an address");
        let address = SocketAddr::new(own.ip(), own.port() + 100);
        node.more.insert(0, format!("--advertise={address}"));
        Self::start(address, own)
    }

    /// Where the proxy listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    #[track_caller]
    fn start(address: SocketAddr, node: SocketAddr) -> Self {
        let state = Arc::new(State::default());
        let listener = TcpListener::bind(address).expect("a free port");
        let datagrams = UdpSocket::bind(address).expect("a free port");
        let shared = Arc::clone(&state);
        spawn(move || accept(&listener, node, &shared));
        let shared = Arc::clone(&state);
        spawn(move || {
            let mut bytes = [0; 2048];
            while let Ok(len) = datagrams.recv(&mut bytes)
                && !shared.is_dropped.load(SeqCst)
            {
                datagrams.send_to(&bytes[..len], node).expect("a datagram on this machine");
            }
        });
        Self { address, state }
    }

    /// Swallows the bytes of the open connections, as a firewall that has forgotten them.
    pub fn swallow_open(&self) {
        self.state.swallowed_below.store(self.state.next.load(SeqCst), SeqCst);
    }

    /// Also swallows those of later connections, until [`Self::swallow_open`].
    pub fn swallow_all(&self) {
        self.state.swallowed_below.store(u64::MAX, SeqCst);
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.state.is_dropped.store(true, SeqCst);
        let datagram = UdpSocket::bind((self.address.ip(), 0))
            .and_then(|socket| socket.send_to(&[], self.address));
        if let Err(error) = TcpStream::connect(self.address).and(datagram) {
            eprintln!("a thread of the proxy was not woken: {error}");
        }
    }
}

fn spawn<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) {
    thread::Builder::new().spawn(work).expect("a thread");
}

fn accept(listener: &TcpListener, node: SocketAddr, state: &Arc<State>) {
    for client in listener.incoming().flatten().take_while(|_| !state.is_dropped.load(SeqCst)) {
        let Ok(server) = TcpStream::connect(node) else { continue };
        let number = state.next.fetch_add(1, SeqCst);
        let [client, server] = [client, server].map(Arc::new);
        for [from, to] in [[&client, &server], [&server, &client]].map(|it| it.map(Arc::clone)) {
            let state = Arc::clone(state);
            // An error is an end of the connection, too.
            spawn(move || {
                let passes = || number >= state.swallowed_below.load(SeqCst);
                let copied = copy(&from, &to, passes);
                copied.and(if passes() { to.shutdown(Shutdown::Both) } else { Ok(()) })
            });
        }
    }
}

fn copy(mut from: &TcpStream, mut to: &TcpStream, passes: impl Fn() -> bool) -> io::Result<()> {
    to.set_nodelay(true)?;
    let mut bytes = vec![0; 1 << 16];
    loop {
        match from.read(&mut bytes)? {
            0 => return Ok(()),
            len if passes() => to.write_all(&bytes[..len])?,
            _ => {}
        }
    }
}
