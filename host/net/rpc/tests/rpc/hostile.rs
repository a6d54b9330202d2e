//! Silent, slow, invalid or too many peers: they get a reason, and others are not affected.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::sync::atomic::Ordering;

use crate::common::*;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use zepto_rpc::frame::{Body, Header, Kind, decode_reason, encode_frame};
use zepto_rpc::{Config, HelloRefusal, HelloReply, Role};

/// The refusal that a server sends.
async fn refusal(raw: &mut Raw) -> (HelloRefusal, String) {
    let frame = raw.frame().await.expect("a refusal, not silence");
    assert_eq!(frame.header.kind, Kind::HelloReply);
    let Body::Whole(payload) = frame.body else { panic!("no payload") };
    match HelloReply::decode(&payload).expect("valid") {
        HelloReply::Refused { code, text } => (HelloRefusal::from_code(code), text),
        reply => panic!("accepted: {reply:?}"),
    }
}

async fn raw(address: &str) -> Raw {
    Raw::new(TcpStream::connect(address).await.unwrap())
}

/// The peer gets a reason. A freed place can be used again.
#[tokio::test]
async fn connection_above_limit_is_refused() {
    let config = Config { connections_max: 1024, hello_timeout: LONG, ..Config::default() };
    let node = Node::start(config).await;
    let mut silent = Vec::new();
    let connection = node.connect().await;
    for _ in 1..1024 {
        silent.push(TcpStream::connect(&node.address).await.unwrap());
    }
    let mut extra = raw(&node.address).await;
    let (reason, text) = refusal(&mut extra).await;
    assert_eq!(reason, HelloRefusal::Full);
    let advice = "use another node, or try again in a few seconds";
    assert_eq!(text, format!("this node has reached its limit of 1024 connections; {advice}"));
    assert!(extra.frame().await.is_none(), "and then closed");
    assert!(connection.call(vec![ECHO], LONG).await.is_ok(), "the others are untouched");

    drop(silent.pop());
    let mut attempts = 0;
    let again = loop {
        let config = std::sync::Arc::new(Config::default());
        match zepto_rpc::Connection::connect(&node.address, &hello(), config, LONG).await {
            Ok(again) => break again,
            Err(error) => assert!(error.to_string().contains("1024 connections"), "{error}"),
        }
        attempts += 1;
        assert!(attempts < 1000, "the freed place is never used");
        tokio::time::sleep(ms(5)).await;
    };
    assert!(again.call(vec![ECHO], LONG).await.is_ok());
    drop((connection, again, silent));
    node.stopped().await;
}

#[tokio::test]
async fn nodes_connect_beyond_the_limit_of_clients() {
    let node = Node::start(Config { clients_max: 2, ..Config::default() }).await;
    let connect = async |role| {
        let mut hello = hello();
        let config = std::sync::Arc::new(Config::default());
        hello.identity.role = role;
        zepto_rpc::Connection::connect(&node.address, &hello, config, LONG).await
    };
    let clients = [node.connect().await, node.connect().await];
    let refused = connect(Role::Client).await.expect_err("no room").to_string();
    assert!(refused.contains("limit of 2 clients") && refused.contains("try again"), "{refused}");
    let member = connect(Role::Node).await.expect("room for nodes");
    assert!(member.call(vec![ECHO], LONG).await.is_ok());
    drop(clients);
    let again = async {
        while connect(Role::Client).await.is_err() {
            tokio::time::sleep(ms(5)).await;
        }
    };
    tokio::time::timeout(LONG, again).await.expect("a freed place is used again");
    drop(member);
    node.stopped().await;
}

/// Only a peer that sends frames gets a reason.
#[tokio::test]
async fn invalid_hello_is_refused_or_closed() {
    let node = Node::start(Config::default()).await;
    let good = encode_frame(Kind::Hello, 0, 0, &hello().encode().unwrap());

    let mut other_version = good.clone();
    other_version[4] = 9;
    let mut peer = raw(&node.address).await;
    peer.stream.write_all(&other_version).await.unwrap();
    let (reason, text) = refusal(&mut peer).await;
    assert_eq!(reason, HelloRefusal::Version);
    assert_eq!(text, "frame version 9 is not supported, this side speaks version 1");

    let mut peer = raw(&node.address).await;
    peer.send(Kind::Hello, 0, 0, &[0xFF; 30]).await;
    assert_eq!(refusal(&mut peer).await.0, HelloRefusal::Malformed);

    let mut peer = raw(&node.address).await;
    peer.send(Kind::Ping, 0, 0, &[]).await;
    assert_eq!(refusal(&mut peer).await.1, "a Ping frame before the HELLO");

    let mut peer = raw(&node.address).await;
    let header = Header { kind: Kind::Hello, id: 0, deadline_ms: 0, payload_bytes: 4096 };
    let mut long = header.encode();
    long[20..24].copy_from_slice(&(64u32 << 20).to_le_bytes());
    peer.stream.write_all(&long).await.unwrap();
    assert!(refusal(&mut peer).await.1.contains("more than the 4096 allowed"));

    let mut peer = raw(&node.address).await;
    peer.stream.write_all(b"GET / HTTP/1.1\r\nHost: example\r\n\r\n").await.unwrap();
    assert!(peer.frame().await.is_none(), "another protocol: closed");

    for cut in [0, 1, 23, 24, good.len() - 1] {
        let mut peer = raw(&node.address).await;
        peer.stream.write_all(&good[..cut]).await.unwrap();
        peer.stream.shutdown().await.unwrap();
        assert!(peer.frame().await.is_none(), "cut at {cut}: closed");
    }
    assert_eq!(node.handler.hellos.load(Ordering::SeqCst), 0);
    assert!(node.connect().await.call(vec![ECHO], LONG).await.is_ok());
    node.stopped().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_handshakes_do_not_delay_others() {
    let config = Config { hello_timeout: ms(300), ..Config::default() };
    let node = Node::start(config).await;
    let connection = node.connect().await;
    let mut peers = tokio::task::JoinSet::new();
    for number in 0..200 {
        let address = node.address.clone();
        peers.spawn(async move {
            let mut stream = TcpStream::connect(&address).await.unwrap();
            let hello = encode_frame(Kind::Hello, 0, 0, &hello().encode().unwrap());
            if number % 2 == 1 {
                // Single bytes, slowly: only a timeout for the whole handshake expires.
                for byte in hello {
                    if stream.write_all(&[byte]).await.is_err() {
                        break;
                    }
                    tokio::time::sleep(ms(20)).await;
                }
            }
            let mut rest = Vec::new();
            // A reset counts as closed: the server had unread bytes.
            within(stream.read_to_end(&mut rest)).await.unwrap_or_default()
        });
    }
    for _ in 0..300 {
        assert!(connection.call(vec![ECHO; 100], SECOND).await.is_ok());
    }
    let answers = within(peers.join_all()).await;
    assert_eq!(answers, [0; 200], "closed without a reply");
    assert_eq!(node.handler.hellos.load(Ordering::SeqCst), 1);
    assert!(connection.call(vec![ECHO], LONG).await.is_ok());
    drop(connection);
    node.stopped().await;
}

#[tokio::test]
async fn unfinished_frame_closes_connection() {
    let config = Config { header_timeout: ms(150), body_timeout: ms(250), ..Config::default() };
    let node = Node::start(config).await;
    let request = encode_frame(Kind::Request, 1, 1000, &[ECHO; 1000]);
    for begun in [1, 23, 24, 500] {
        let mut peer = Raw::client(&node.address).await;
        peer.stream.write_all(&request[..begun]).await.unwrap();
        let limit = if begun < 24 { 150 } else { 250 };
        let (kind, last_accepted, payload) = peer.next().await.expect("a reason");
        assert_eq!((kind, last_accepted), (Kind::GoAway, 0));
        let (_, text) = decode_reason(&payload).unwrap();
        assert_eq!(text, format!("the peer did not finish a frame in {limit} ms"));
        assert_eq!(peer.next().await, None);
    }
    assert_eq!(node.handler.started.load(Ordering::SeqCst), 0);
    node.stopped().await;
}

#[tokio::test]
async fn declared_length_takes_no_budget() {
    // Room for one such payload in the whole server.
    let config = Config { request_bytes_max: 64 << 20, ..Config::default() };
    let node = Node::start(config).await;
    let mut peers = Vec::new();
    for _ in 0..200 {
        let mut peer = Raw::client(&node.address).await;
        let header = Header { kind: Kind::Request, id: 1, deadline_ms: 9, payload_bytes: 64 << 20 };
        peer.stream.write_all(&header.encode()).await.unwrap();
        peer.stream.write_all(b"x").await.unwrap();
        peers.push(peer);
    }
    let connection = node.connect().await;
    let answer = connection.call(vec![ECHO; 32 << 20], LONG).await;
    assert_eq!(answer.map(|answer| answer.len()), Ok(32 << 20), "the bytes are still there");
    drop((peers, connection));
    node.stopped().await;
}

#[tokio::test]
async fn unexpected_frame_closes_connection() {
    let node = Node::start(Config::default()).await;
    let reason = |text: &str| format!("the peer violated the protocol: {text}");
    let cases: [(Vec<u8>, String); 6] = [
        (
            encode_frame(Kind::Response, 1, 0, &[]),
            reason("unexpected Response frame from a client"),
        ),
        (
            encode_frame(Kind::LaneCredit, 1, 0, &[]),
            reason("unexpected LaneCredit frame from a client"),
        ),
        (
            encode_frame(Kind::LaneData, 3, 0, &[0; 72]),
            reason("unexpected LaneData frame from a client"),
        ),
        (encode_frame(Kind::Request, 0, 9, &[]), reason("request id 0 after id 0")),
        (
            encode_frame(Kind::LaneOpen, 0, 9, &[]),
            reason("unexpected LaneOpen frame from a client"),
        ),
        (encode_frame(Kind::Hello, 0, 0, &[]), "a Hello frame after the handshake".to_owned()),
    ];
    for (bytes, text) in cases {
        let mut peer = Raw::client(&node.address).await;
        peer.stream.write_all(&bytes).await.unwrap();
        let (kind, _, payload) = peer.next().await.expect("a reason");
        assert_eq!(kind, Kind::GoAway);
        assert_eq!(decode_reason(&payload).unwrap().1, text);
        assert_eq!(peer.next().await, None);
    }
    node.stopped().await;
}

#[tokio::test]
async fn repeated_request_is_executed_once() {
    let node = Node::start(Config::default()).await;
    let mut peer = Raw::client(&node.address).await;
    let request = [EFFECT, 1, 2, 3];
    peer.send(Kind::Request, 7, 1000, &request).await;
    assert_eq!(peer.next().await, Some((Kind::Response, 7, request.to_vec())));
    peer.send(Kind::Request, 7, 1000, &request).await;
    assert_eq!(peer.next().await.map(|(kind, ..)| kind), Some(Kind::GoAway));
    assert_eq!(node.handler.effects.lock().unwrap().values().sum::<usize>(), 1);
    node.stopped().await;
}

#[tokio::test]
async fn requests_above_connection_limit_are_refused() {
    let node = Node::start(Config::default()).await;
    let mut peer = Raw::client(&node.address).await;
    for id in 1..=300 {
        peer.send(Kind::Request, id, 30_000, &sleep_request(500)).await;
    }
    let mut answered = 0;
    let mut refused = 0;
    for _ in 0..300 {
        match peer.next().await.expect("an answer to each") {
            (Kind::Response, ..) => answered += 1,
            (Kind::Refused, _, payload) => {
                refused += 1;
                let (code, text) = decode_reason(&payload).unwrap();
                assert_eq!(code, zepto_abi::Refusal::Overloaded.code());
                assert_eq!(text, "too many requests in flight on this connection");
            }
            other => panic!("{other:?}"),
        }
    }
    assert!(answered >= 256 && refused > 0, "{answered} answered, {refused} refused");
    assert_eq!(answered + refused, 300);
    node.stopped().await;
}

/// Other peers are not affected.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peer_that_never_reads_is_disconnected() {
    // Long ping times, so that only the unread responses close the connection.
    let ping_after = LONG * 2;
    let ping_dead = LONG * 4;
    let config = Config { body_timeout: ms(500), ping_after, ping_dead, ..Config::default() };
    let node = Node::start(config).await;
    let connection = node.connect().await;
    let mut peer = Raw::client(&node.address).await;
    for id in 1..=20 {
        peer.send(Kind::Request, id, 30_000, &large_request(2048)).await;
    }
    until("cut off", || node.handler.closed.load(Ordering::SeqCst) == 1).await;
    assert!(connection.call(large_request(2048), LONG).await.is_ok());
    drop((peer, connection));
    assert!(node.stopped().await.is_complete());
}

#[tokio::test]
async fn flood_of_refusals_pauses_reading() {
    let config = Config { requests_per_connection_max: 1, ..Config::default() };
    let node = Node::start(config).await;
    let mut peer = Raw::client(&node.address).await;
    peer.send(Kind::Request, 1, 60_000, &sleep_request(60_000)).await;
    // The refusals are not read. When enough of them wait, the server stops reading, and then the
    // kernel accepts no more from the peer. 24 MB are far more than the kernel buffers.
    let flood: Vec<u8> =
        (2..1_000_000).flat_map(|id| encode_frame(Kind::Request, id, 60_000, &[])).collect();
    let mut written = 0;
    while let Ok(result) = tokio::time::timeout(ms(500), peer.stream.write(&flood[written..])).await
    {
        written += result.unwrap();
        assert!(written < flood.len(), "the server took the whole flood");
    }
    let mut refused = 0;
    while refused < 100_000 {
        // Pings stay unanswered: this peer must read before it can write.
        let frame = peer.frame().await.expect("a refusal for each that was read");
        match frame.header.kind {
            Kind::Refused => refused += 1,
            kind => assert_eq!(kind, Kind::Ping),
        }
    }
    let more = within(peer.stream.write(&flood[written..])).await.unwrap();
    assert!(more > 0, "reading went on once the refusals were taken");
    drop(peer);
    node.stopped().await;
}

#[tokio::test]
async fn pong_repeats_ping_id() {
    let node = Node::start(Config::default()).await;
    let mut peer = Raw::client(&node.address).await;
    for id in [1, u64::MAX, 7] {
        peer.send(Kind::Ping, id, 0, &[]).await;
        let frame = peer.frame().await.unwrap();
        assert_eq!((frame.header.kind, frame.header.id), (Kind::Pong, id));
    }
    drop(peer);
    node.stopped().await;
}
