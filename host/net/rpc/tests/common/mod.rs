//! A node that follows instructions in requests, and peers that send single frames.
#![allow(
    dead_code,
    clippy::unwrap_used,
    clippy::expect_used,
    reason = "shared by several test programs; a helper that fails fails its test"
)]

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;
use zepto_abi::Refusal;
use zepto_rpc::Rejection;
use zepto_rpc::frame::{Body, Frame, FrameReader, Kind, Unmetered, encode_frame};
use zepto_rpc::{
    Authentication, CallError, ClusterSecret, Config, Connection, DrainReport, Handler,
    HandlerError, Hello, HelloRefusal, HelloReply, Identity, OfferedLane, PeerInfo, Peers, Server,
    Welcome,
};

pub const SECOND: Duration = Duration::from_secs(1);
/// Longer than any test needs, so only a hang exceeds it.
pub const LONG: Duration = Duration::from_secs(30);

pub fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// The first byte of a request is one of these commands; the rest is data. Returns the request.
pub const ECHO: u8 = 0;
/// Waits for the milliseconds in the next two bytes, then returns the request.
pub const SLEEP: u8 = 1;
pub const PANIC: u8 = 2;
pub const REFUSE: u8 = 3;
/// Counts one execution for the key in the rest of the request.
pub const EFFECT: u8 = 4;
/// Returns as many KiB as the next two bytes say.
pub const LARGE: u8 = 5;

pub fn sleep_request(ms: u16) -> Vec<u8> {
    let [a, b] = ms.to_le_bytes();
    vec![SLEEP, a, b]
}

pub fn large_request(kib: u16) -> Vec<u8> {
    let [a, b] = kib.to_le_bytes();
    vec![LARGE, a, b]
}

#[derive(Default)]
pub struct TestHandler {
    pub started: AtomicUsize,
    pub finished: AtomicUsize,
    pub hellos: AtomicUsize,
    pub closed: AtomicUsize,
    pub effects: Mutex<BTreeMap<Vec<u8>, usize>>,
    pub offered: Mutex<Vec<OfferedLane>>,
    /// How the peer of the last call authenticated.
    pub authentication: Mutex<Option<Authentication>>,
}

impl Handler for TestHandler {
    fn hello(&self, hello: &Hello, _: SocketAddr) -> Result<Welcome, (HelloRefusal, String)> {
        zepto_rpc::hello::admit(Some(1), None, &hello.identity)?;
        self.hellos.fetch_add(1, Ordering::SeqCst);
        let identity = Identity { cluster: Some(1), ..Identity::client("server") };
        Ok(Welcome { identity, extra: b"extra".to_vec() })
    }

    async fn call(
        &self,
        peer: Arc<PeerInfo>,
        request: Vec<u8>,
        _: Instant,
    ) -> Result<Vec<u8>, HandlerError> {
        self.started.fetch_add(1, Ordering::SeqCst);
        *self.authentication.lock().unwrap() = Some(peer.authentication.clone());
        let number = || u16::from_le_bytes([request[1], request[2]]);
        match request.first() {
            Some(&SLEEP) => tokio::time::sleep(ms(u64::from(number()))).await,
            Some(&PANIC) => panic!("requested by the test"),
            Some(&REFUSE) => return Err(Rejection::new(Refusal::NotOwner, "not mine").into()),
            Some(&EFFECT) => {
                *self.effects.lock().unwrap().entry(request[1..].to_vec()).or_default() += 1;
            }
            Some(&LARGE) => return Ok(vec![1; usize::from(number()) << 10]),
            _ => {}
        }
        self.finished.fetch_add(1, Ordering::SeqCst);
        Ok(request)
    }

    fn take_lane(&self, _: &PeerInfo, lane: OfferedLane) {
        self.offered.lock().unwrap().push(lane);
    }

    fn closed(&self, _: &PeerInfo) {
        self.closed.fetch_add(1, Ordering::SeqCst);
    }
}

/// A server with its own port.
pub struct Node {
    pub address: String,
    pub handler: Arc<TestHandler>,
    stop: oneshot::Sender<()>,
    done: JoinHandle<DrainReport>,
}

impl Node {
    pub async fn start(config: Config) -> Node {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        Node::on(listener, config)
    }

    pub fn on(listener: TcpListener, config: Config) -> Node {
        let address = listener.local_addr().unwrap().to_string();
        let handler = Arc::new(TestHandler::default());
        let (stop, stopped) = oneshot::channel();
        let serving = Server::serve(listener, Arc::clone(&handler), config, async {
            assert!(stopped.await.is_ok(), "a node is stopped, not dropped");
        });
        let done = tokio::spawn(async { serving.await.expect("valid configuration") });
        Node { address, handler, stop, done }
    }

    pub async fn connect(&self) -> Connection {
        connect(&self.address, Config::default()).await
    }

    /// Sends the stop signal. The task returns the report when the drain is over.
    pub fn stop(self) -> JoinHandle<DrainReport> {
        self.stop.send(()).expect("running");
        self.done
    }

    pub async fn stopped(self) -> DrainReport {
        within(self.stop()).await.unwrap()
    }
}

pub fn hello() -> Hello {
    Hello::new(Identity { cluster: Some(1), ..Identity::client("test") })
}

/// Keys for tests, of the minimum length.
pub const OLD_KEY: &str = "old-key-0123456789abcdef01234567";
pub const NEW_KEY: &str = "new-key-0123456789abcdef01234567";

/// A file with these keys, which a test may overwrite, and the secret read from it.
pub fn secret_file(keys: &[&str]) -> (tempfile::NamedTempFile, ClusterSecret) {
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(file.path(), keys.join("\n")).expect("a file");
    let secret = ClusterSecret::open(file.path()).expect("valid keys");
    (file, secret)
}

/// The default configuration with a secret of one key.
pub fn secure(key: &str) -> Config {
    Config { secret: Some(secret_file(&[key]).1), ..Config::default() }
}

pub async fn connect(address: &str, config: Config) -> Connection {
    Connection::connect(address, &hello(), Arc::new(config), LONG).await.expect("a connection")
}

/// Fails the test if the future hangs.
pub async fn within<F: Future>(future: F) -> F::Output {
    tokio::time::timeout(LONG, future).await.expect("must not hang")
}

/// Waits until other tasks make the condition true.
pub async fn until(what: &str, condition: impl Fn() -> bool) {
    let end = Instant::now() + LONG;
    while !condition() {
        assert!(Instant::now() < end, "timed out waiting for: {what}");
        tokio::time::sleep(ms(2)).await;
    }
}

/// One end of a connection that sends only the frames that a test passes to it.
pub struct Raw {
    pub stream: TcpStream,
    reader: FrameReader,
    input: Vec<u8>,
}

impl Raw {
    pub fn new(stream: TcpStream) -> Raw {
        stream.set_nodelay(true).unwrap();
        Raw { stream, reader: FrameReader::new(64 << 20), input: Vec::new() }
    }

    /// A client after an accepted HELLO.
    pub async fn client(address: &str) -> Raw {
        Raw::greeting(address, &hello()).await
    }

    /// The same with another HELLO.
    pub async fn greeting(address: &str, hello: &Hello) -> Raw {
        let mut raw = Raw::new(TcpStream::connect(address).await.unwrap());
        raw.send(Kind::Hello, 0, 0, &hello.encode().unwrap()).await;
        let reply = raw.frame().await.expect("an answer");
        let Body::Whole(payload) = reply.body else { panic!("no payload") };
        let reply = HelloReply::decode(&payload).expect("an answer");
        assert!(matches!(reply, HelloReply::Accepted { .. }), "{reply:?}");
        raw.reader.establish();
        raw
    }

    /// A server that has accepted a client's HELLO.
    pub async fn server(listener: &TcpListener) -> Raw {
        let mut raw = Raw::new(listener.accept().await.unwrap().0);
        let hello = raw.frame().await.expect("a HELLO");
        assert_eq!(hello.header.kind, Kind::Hello);
        let welcome = Welcome { identity: Identity::client("raw"), extra: Vec::new() };
        let reply = HelloReply::Accepted {
            protocol: zepto_rpc::release::PROTOCOL,
            requests_max: 256,
            welcome,
        };
        raw.send(Kind::HelloReply, 0, 0, &reply.encode().unwrap()).await;
        raw.reader.establish();
        raw
    }

    pub async fn send(&mut self, kind: Kind, id: u64, deadline_ms: u32, payload: &[u8]) {
        self.stream.write_all(&encode_frame(kind, id, deadline_ms, payload)).await.unwrap();
    }

    /// The next frame, or `None` at the end of the stream.
    pub async fn frame(&mut self) -> Option<Frame> {
        loop {
            let mut input = self.input.as_slice();
            let frame = self.reader.read(&mut input, &mut Unmetered).expect("valid frames");
            let taken = self.input.len() - input.len();
            self.input.drain(..taken);
            if frame.is_some() {
                return frame;
            }
            let mut buffer = [0; 16 << 10];
            let count = within(self.stream.read(&mut buffer)).await.unwrap_or(0);
            if count == 0 {
                return None;
            }
            self.input.extend_from_slice(&buffer[..count]);
        }
    }

    /// The next frame that is not a ping or pong, and its payload.
    pub async fn next(&mut self) -> Option<(Kind, u64, Vec<u8>)> {
        loop {
            let frame = self.frame().await?;
            let Body::Whole(payload) = frame.body else { panic!("no payload") };
            match frame.header.kind {
                Kind::Ping => self.send(Kind::Pong, frame.header.id, 0, &[]).await,
                Kind::Pong => {}
                kind => return Some((kind, frame.header.id, payload)),
            }
        }
    }
}

/// Listeners whose connections the kernel accepts but that never answer a HELLO, and a running call
/// to each of them.
pub async fn black_holes(
    peers: &Peers,
    deadline: Duration,
) -> (Vec<TcpListener>, JoinSet<Result<Vec<u8>, CallError>>) {
    let mut holes = Vec::new();
    let mut stuck = JoinSet::new();
    for _ in 0..3 {
        let hole = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let peers = peers.clone();
        let address = hole.local_addr().unwrap().to_string();
        stuck.spawn(async move { peers.call(&address, vec![ECHO], deadline).await });
        holes.push(hole);
    }
    (holes, stuck)
}
