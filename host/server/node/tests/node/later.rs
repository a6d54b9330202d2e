//! A peer of a later release with the same protocol: it has more requests, options and fields.

use crate::cluster::{SOON, cluster};
use serde::Serialize;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::time::Instant;
use zepto_client::admin::ProblemKind;
use zepto_client::{Client, ClientError, ClientOptions};
use zepto_core::version::Version;
use zepto_core::{Incarnation, Refusal};
use zepto_protocol::message::{self, JoinRequest, Request, Response, SnapshotList};
use zepto_protocol::{AskError, ask_once};
use zepto_rpc::{
    Config, Handler, HandlerError, Hello, HelloRefusal, Identity, PeerInfo, Peers, Server, Welcome,
};

/// Sends a message that this release has no type for.
async fn send(address: &str, message: Vec<u8>) -> Response {
    let peers = Peers::new(Config::default(), 1, || Hello::new(Identity::client("later")));
    let answer = peers.call(address, message, SOON).await.expect("an answer");
    Response::decode(&answer).expect("a response")
}

/// A message whose envelope has a further field.
fn with_field(request: &Value, name: &str) -> Vec<u8> {
    let envelope = json!({ "body": request, name: [1, { "a": 2 }] });
    cbor4ii::serde::to_vec(vec![message::VERSION], &envelope).expect("CBOR")
}

#[tokio::test(flavor = "multi_thread")]
async fn node_skips_later_hints_and_refuses_later_options_and_requests() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = cluster(1, &dir).await;
    let address = &nodes[0].address().to_string();

    let hinted = json!({ "Jobs": { "history": true, "hint_rows": 5 } });
    assert!(matches!(send(address, message::encode(&hinted)).await, Response::Jobs(_)));
    let ping = json!("Ping");
    assert!(matches!(send(address, with_field(&ping, "hint_trace")).await, Response::Pong { .. }));

    let range = json!({ "from_ns": 0, "to_ns": 9, "is_received": true });
    let series = json!({ "table": 0, "symbol": "A", "range": range, "of": "Summary" });
    let query = json!({ "ask": { "Series": series }, "partial": false, "allows_gaps": false });
    let refused = [
        (message::encode(&json!({ "Jobs": { "history": true, "since": 5 } })), "since"),
        (message::encode(&json!({ "Query": query })), "is_received"),
        (with_field(&ping, "as_of"), "as_of"),
        (message::encode(&json!({ "Compact": { "table": 1 } })), "Compact"),
        (message::encode(&json!({ "Snapshot": "Prune" })), "Prune"),
    ];
    for (request, unknown) in refused {
        let Response::Unsupported { why } = send(address, request).await else {
            panic!("{unknown} was carried out")
        };
        let words = [&format!("`{unknown}`"), env!("CARGO_PKG_VERSION"), "upgrade node a"];
        assert!(words.iter().all(|word| why.contains(word)), "{why}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_that_lacks_the_version_of_the_cluster_cannot_join() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = cluster(1, &dir).await;
    let join = Request::Join(JoinRequest {
        name: "b".into(),
        incarnation: Incarnation(1),
        address: "127.0.0.1:1".into(),
        shards: 1,
        weight: 100,
        zone: String::new(),
        cluster: None,
        voter: 7,
        knows: Version(Version::NEWEST.0 - 1),
    });
    let answer = ask_once(&nodes[0].address().to_string(), None, &join, SOON).await;
    let Err(AskError::Refused { reason: Refusal::Malformed, text }) = answer else {
        panic!("{answer:?}")
    };
    assert!(text.contains("install the release that the other nodes have"), "{text}");
}

/// A node whose report has more fields and a new kind of problem. It knows no other request.
struct LaterNode {
    report: Value,
}

/// A JSON value whose `null` is encoded as `None`, and not as `()`.
struct WithOptions<'a>(&'a Value);

impl Serialize for WithOptions<'_> {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Value::Null => to.serialize_none(),
            Value::Array(all) => to.collect_seq(all.iter().map(WithOptions)),
            Value::Object(all) => {
                to.collect_map(all.iter().map(|(key, it)| (key, WithOptions(it))))
            }
            other => other.serialize(to),
        }
    }
}

#[derive(Serialize)]
enum LaterResponse {
    Report { report: serde_bytes::ByteBuf, snapshots: SnapshotList, elapsed_ns: u64 },
}

impl Handler for LaterNode {
    fn hello(&self, _: &Hello, _: SocketAddr) -> Result<Welcome, (HelloRefusal, String)> {
        Ok(Welcome { identity: Identity::client("later"), extra: Vec::new() })
    }

    async fn call(
        &self,
        _: Arc<PeerInfo>,
        request: Vec<u8>,
        _: Instant,
    ) -> Result<Vec<u8>, HandlerError> {
        if !matches!(Request::decode(&request), Ok(Request::Report { .. })) {
            return Ok(Response::Unsupported { why: "upgrade it".into() }.encode());
        }
        let report = message::encode(&WithOptions(&self.report)).into();
        let snapshots = SnapshotList::default();
        Ok(message::encode(&LaterResponse::Report { report, snapshots, elapsed_ns: 5 }))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn client_reads_the_report_of_a_later_node_in_one_request() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = cluster(1, &dir).await;
    let real = Client::direct(ClientOptions::new([nodes[0].address().to_string()]));
    let known = real.report().await.expect("a report");
    let mut report = serde_json::to_value(&known).expect("JSON");
    report["weather"] = json!({ "is_fine": true });
    report["members"][0]["rack"] = json!(7);
    report["problems"] = json!([{ "kind": "storm", "text": "t", "summary": "s", "steps": [] }]);

    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    let later = Arc::new(LaterNode { report });
    tokio::spawn(Server::serve(listener, later, Config::default(), std::future::pending()));
    let client = Client::direct(ClientOptions::new([address]));
    let (read, _) = client.report_with_snapshots().await.expect("a report");
    assert_eq!(read.status, known.status);
    assert_eq!((read.problems[0].kind, &*read.problems[0].summary), (ProblemKind::Other, "s"));
    assert!(matches!(client.status(SOON).await, Err(ClientError::Unsupported(_))));
}
