//! The messages of the handshake: limits, versions, and which peers are accepted.

use zepto_abi::{Incarnation, NodeId};
use zepto_rpc::hello::{HelloError, admit};
use zepto_rpc::release::{OtherProtocol, PROTOCOL};
use zepto_rpc::{Hello, HelloRefusal, HelloReply, Identity, Role, Welcome};

fn node() -> Identity {
    Identity {
        cluster: Some(0xABCD << 64),
        node: NodeId(7),
        name: Some("node-7".to_owned()),
        incarnation: Incarnation(99),
        role: Role::Node,
        host: b"machine/namespace".to_vec(),
        topology_index: 12345,
        ping_after_ms: 1000,
        ping_dead_ms: 3000,
    }
}

fn accepted() -> HelloReply {
    let welcome = Welcome { identity: node(), extra: vec![1, 2, 3] };
    HelloReply::Accepted { protocol: PROTOCOL, requests_max: 256, welcome }
}

#[test]
fn hello_and_replies_round_trip() {
    let mut hello = Hello::new(node());
    hello.extra = vec![9; 100];
    assert_eq!(Hello::decode(&hello.encode().expect("short")), Ok(hello));
    for reply in [accepted(), HelloReply::refused(HelloRefusal::Cluster, "another cluster")] {
        assert_eq!(HelloReply::decode(&reply.encode().expect("short")), Ok(reply));
    }
}

#[test]
fn truncated_or_extended_hello_is_rejected() {
    let whole = Hello::new(node()).encode().expect("short");
    for cut in 0..whole.len() {
        assert!(Hello::decode(&whole[..cut]).is_err(), "cut at {cut}");
    }
    let longer = [whole.as_slice(), &[0]].concat();
    assert!(matches!(Hello::decode(&longer), Err(HelloError::Malformed(_))));
    let reply = accepted().encode().expect("short");
    for cut in 0..reply.len() {
        assert!(HelloReply::decode(&reply[..cut]).is_err(), "cut at {cut}");
    }
}

/// Nothing is allocated for the declared length.
#[test]
fn false_length_is_rejected() {
    // Replace the length of the name by the largest one that five bytes can encode.
    let whole = Hello::new(node()).encode().expect("short");
    let at = whole.windows(6).position(|window| window == b"node-7").expect("the name") - 1;
    let mut lying = whole[..at].to_vec();
    lying.extend_from_slice(&[0xFF, 0xFF, 0xFF, 0xFF, 0x0F]);
    lying.extend_from_slice(&whole[at + 1..]);
    assert!(matches!(Hello::decode(&lying), Err(HelloError::Malformed(_))));
}

/// Another protocol may have another payload.
#[test]
fn protocol_is_checked_before_the_rest() {
    let future = Hello { protocol: PROTOCOL + 1, ..Hello::new(node()) };
    let bytes = future.encode().expect("short");
    let other = OtherProtocol { caller: PROTOCOL + 1, node: PROTOCOL };
    assert_eq!(Hello::decode(&bytes[..3]), Err(other.into()));
}

#[test]
fn refusal_names_both_releases_and_the_step() {
    let own = env!("CARGO_PKG_VERSION");
    for (protocol, release) in
        [(1, "0.1.0"), (9, "0.1.0"), (14, "0.1.0"), (25, "0.2.0"), (26, "0.3.0")]
    {
        let of_caller = Hello::decode(&[1, protocol]).expect_err("an earlier caller").to_string();
        assert!(of_caller.contains(&format!("this program is zepto {release}")), "{of_caller}");
        assert!(of_caller.contains(&format!("install zepto {own}")), "{of_caller}");
        let mut reply = accepted().encode().expect("short");
        reply[1] = protocol;
        let of_node = HelloReply::decode(&reply).expect_err("an earlier node").to_string();
        assert!(of_node.contains(&format!("that node runs zepto {release}")), "{of_node}");
        assert!(of_node.contains(&format!("stop all nodes, install zepto {own}")), "{of_node}");
    }
}

#[test]
fn oversized_field_is_named() {
    let expect = |hello: Hello, text: &str| {
        let error = hello.encode().expect_err(text).to_string();
        assert!(error.starts_with(text), "{error}");
    };
    let mut named = Hello::new(node());
    named.identity.name = Some("x".repeat(65));
    expect(named, "the name has 65 bytes");
    let mut hosted = Hello::new(node());
    hosted.identity.host = vec![0; 257];
    expect(hosted, "the host identity has 257 bytes");
    let mut longer = Hello::new(node());
    longer.extra = vec![0; 2049];
    expect(longer, "the extra part has 2049 bytes");
}

#[test]
fn other_cluster_or_incarnation_is_refused() {
    let ours = node().cluster;
    assert_eq!(admit(ours, None, &node()), Ok(()));
    assert_eq!(admit(None, None, &node()), Ok(()), "this side does not know its cluster yet");
    assert_eq!(admit(ours, None, &Identity::client("feed")), Ok(()), "a client need not know it");
    assert_eq!(admit(ours, Some(Incarnation(99)), &node()), Ok(()), "the same incarnation");

    let (reason, text) = admit(Some(1), None, &node()).expect_err("other cluster");
    assert_eq!(reason, HelloRefusal::Cluster);
    assert!(
        text.starts_with("cluster id mismatch: this node is in 00000000000000000000000000000001"),
        "{text}"
    );

    let (reason, text) =
        admit(ours, Some(Incarnation(100)), &node()).expect_err("older incarnation");
    assert_eq!(reason, HelloRefusal::Incarnation);
    assert_eq!(text, "a newer incarnation of node-7 is known: 100, yours is 99");
}

#[test]
fn unknown_refusal_code_is_permanent() {
    assert_eq!(HelloRefusal::from_code(12345), HelloRefusal::Denied);
    assert!(!HelloRefusal::from_code(12345).is_transient());
    for code in 1..=9 {
        assert_eq!(HelloRefusal::from_code(code).code(), code);
    }
}
