//! Clients of a silent member. Like a stopped process, it keeps its connections open and accepts
//! requests, but answers nothing, not even a ping. And which member a query goes to.

use core::time::Duration;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use tokio::net::TcpListener;
use tokio::time::{Instant, timeout};
use zepto_client::message::{self, Answer, AnswerBody, Operation, PartialResult};
use zepto_client::message::{Query, QueryKind, Request, Response};
use zepto_client::{Client, ClientError, ClientOptions};
use zepto_cluster::topology::{Command, Placement, Topology};
use zepto_core::lock::Lock;
use zepto_core::{Incarnation, NodeId, Refusal};
use zepto_rpc::{
    Config, Handler, HandlerError, Hello, HelloRefusal, Identity, PeerInfo, Server, Welcome,
};

/// A limit that only a hang exceeds.
const LONG: Duration = Duration::from_secs(30);
/// More than a silent member may delay anything, even on a busy machine.
const SOON: Duration = Duration::from_secs(3);

#[derive(Default)]
struct Member {
    silent: AtomicBool,
    /// The member runs, but knows no leader of the log.
    leaderless: AtomicBool,
    /// The member has started, but has not joined yet.
    joining: AtomicBool,
    /// Index of its placement.
    index: AtomicU64,
    asked: AtomicU64,
    /// Requests for ids that have reached it, also while it was silent.
    interns: AtomicU64,
    pinged: AtomicU64,
    /// Queries about a symbol that it has answered.
    queried: AtomicU64,
    /// The member answers pings, but no query about a symbol.
    cut_off: AtomicBool,
    /// The addresses of the members in its placement. The first one owns everything.
    members: Mutex<Vec<String>>,
}

fn placement(index: u64, members: &[String]) -> Placement {
    let mut topology = Topology::empty();
    topology.apply(1, 0, &Command::Bootstrap { cluster: 1, bits: 4, copies: 1 });
    for address in members {
        let name = format!("at{}", address.replace(['.', ':'], "-"));
        let address = address.clone();
        let incarnation = Incarnation(index);
        let zone = String::new();
        let join = Command::Join { name, incarnation, address, shards: 1, weight: 100, zone };
        topology.apply(topology.placement.index + 1, 0, &join);
        let node = NodeId(topology.placement.members.len() as u32);
        topology.apply(topology.placement.index + 1, 0, &Command::Activate { node, incarnation });
    }
    topology.placement.index = index;
    topology.placement
}

impl Handler for Member {
    fn hello(&self, _: &Hello, _: SocketAddr) -> Result<Welcome, (HelloRefusal, String)> {
        Ok(Welcome { identity: Identity::client("member"), extra: Vec::new() })
    }

    async fn call(
        &self,
        _: Arc<PeerInfo>,
        request: Vec<u8>,
        deadline: Instant,
    ) -> Result<Vec<u8>, HandlerError> {
        let request = message::decode(&request).expect("a request");
        if matches!(request, Request::Intern { .. }) {
            self.interns.fetch_add(1, Ordering::AcqRel);
        }
        while self.silent.load(Ordering::Acquire) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        if self.joining.load(Ordering::Acquire) {
            return Err(HandlerError::Refused(Refusal::NotReady, "not joined yet".into()));
        }
        let response = match request {
            Request::Ping => {
                self.pinged.fetch_add(1, Ordering::AcqRel);
                Response::Pong { node: NodeId(1), incarnation: Incarnation(1) }
            }
            Request::Placement(message::PlacementRequest { after, wait_ms, .. }) => {
                let until = Instant::now() + Duration::from_millis(wait_ms.into());
                let until = until.min(deadline);
                while self.index.load(Ordering::Acquire) <= after && Instant::now() < until {
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
                let index = self.index.load(Ordering::Acquire);
                let placement = Box::new(placement(index, &self.members.locked()));
                Response::Placement { placement, symbols: 0 }
            }
            Request::Intern { names } => {
                self.asked.fetch_add(1, Ordering::AcqRel);
                if self.leaderless.load(Ordering::Acquire) {
                    return Err(HandlerError::Refused(Refusal::NoLeader, "an election".into()));
                }
                Response::Interned { ids: (1..=names.len() as u32).collect() }
            }
            Request::Query(Query { ask: QueryKind::Series { .. }, .. }) => {
                if self.cut_off.load(Ordering::Acquire) {
                    core::future::pending::<()>().await;
                }
                self.queried.fetch_add(1, Ordering::AcqRel);
                let body = AnswerBody::Series(Some(PartialResult::Last(None)));
                Response::Answer(Answer { body, missing: Vec::new() })
            }
            // Like a coordinator that tried until the deadline.
            Request::Query(_) => {
                tokio::time::sleep_until(deadline - Duration::from_millis(50)).await;
                return Err(HandlerError::Refused(Refusal::NotReady, "node \"b\" is not".into()));
            }
            Request::Operate(_) => {
                self.asked.fetch_add(1, Ordering::AcqRel);
                if self.leaderless.load(Ordering::Acquire) {
                    core::future::pending::<()>().await;
                }
                Response::Operated { index: 7 }
            }
            Request::Sync if self.leaderless.load(Ordering::Acquire) => {
                self.asked.fetch_add(1, Ordering::AcqRel);
                return Err(HandlerError::Refused(Refusal::NoLeader, "an election".into()));
            }
            Request::Sync => Response::Synced { has_journal: true },
            other => panic!("unexpected request: {other:?}"),
        };
        Ok(message::encode(&response))
    }
}

async fn member() -> (Arc<Member>, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    let member = Arc::new(Member { index: AtomicU64::new(5), ..Member::default() });
    let serving = Arc::clone(&member);
    let never = core::future::pending();
    tokio::spawn(Server::serve(listener, serving, Config::default(), never));
    (member, address)
}

async fn connect(seeds: &[&String]) -> Client {
    let seeds = seeds.iter().map(|seed| (*seed).clone()).collect();
    let options = ClientOptions { seeds, name: "test".into(), shared_memory: false, secret: None };
    Client::connect(options, LONG).await.expect("a member answers")
}

async fn intern(client: &Client) -> Result<Vec<u32>, ClientError> {
    client.intern(&["A".into(), "B".into()], LONG).await
}

#[tokio::test]
async fn silent_seed_is_skipped() {
    let (silent, first) = member().await;
    let (_living, second) = member().await;
    silent.silent.store(true, Ordering::Release);
    let client = timeout(SOON, connect(&[&first, &second])).await.expect("soon");
    assert_eq!(client.view().index(), 5);
}

#[tokio::test]
async fn joining_seed_is_skipped() {
    let (joining, first) = member().await;
    let (_joined, second) = member().await;
    joining.joining.store(true, Ordering::Release);
    let client = connect(&[&first, &second]).await;
    assert_eq!(client.view().index(), 5);
    assert_eq!(intern(&client).await.expect("ids"), [1, 2]);
}

#[tokio::test]
async fn error_names_node_that_is_not_ready() {
    let members = [member().await, member().await, member().await, member().await];
    let client = connect(&members.each_ref().map(|(_, address)| address)).await;
    let query = Query { ask: QueryKind::Summary, partial: false, allows_gaps: false };
    let failed = client.query(query, Duration::from_secs(1)).await.expect_err("not ready");
    assert!(failed.to_string().contains("node \"b\""), "{failed}");
}

#[tokio::test]
async fn placement_follows_other_member() {
    for which in 0..2 {
        let members = [member().await, member().await];
        let client = connect(&[&members[0].1, &members[1].1]).await;
        // The client follows both members by now, or will soon.
        members[which].0.silent.store(true, Ordering::Release);
        members[1 - which].0.index.store(9, Ordering::Release);
        let seen = client.wait_until("news", SOON, |placement| placement.index == 9);
        seen.await.expect("from the other member");
    }
}

#[tokio::test]
async fn symbols_come_from_other_member() {
    let (first, a) = member().await;
    let (second, b) = member().await;
    let client = connect(&[&a, &b]).await;
    assert_eq!(intern(&client).await.expect("ids"), [1, 2]);
    assert_eq!(first.asked.load(Ordering::Acquire), 1);
    first.silent.store(true, Ordering::Release);
    let issued = timeout(SOON, intern(&client)).await.expect("soon");
    assert_eq!(issued.expect("ids"), [1, 2]);
    // From now on, the other member is asked first.
    let before = first.interns.load(Ordering::Acquire);
    intern(&client).await.expect("ids");
    assert_eq!(first.interns.load(Ordering::Acquire), before);
    assert_eq!(second.asked.load(Ordering::Acquire), 2);
}

#[tokio::test]
async fn sync_goes_to_other_member_and_is_repeated() {
    let (first, a) = member().await;
    let (second, b) = member().await;
    let client = connect(&[&a, &b]).await.within(LONG);
    first.joining.store(true, Ordering::Release);
    second.leaderless.store(true, Ordering::Release);
    let elected = async {
        while second.asked.load(Ordering::Acquire) == 0 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        second.leaderless.store(false, Ordering::Release);
    };
    let both = timeout(LONG, async { tokio::join!(client.sync(), elected) });
    assert!(both.await.expect("in time").0.expect("an answer"));
}

#[tokio::test]
async fn symbols_wait_for_election() {
    let (only, address) = member().await;
    let client = connect(&[&address]).await;
    only.leaderless.store(true, Ordering::Release);
    let interning = intern(&client);
    let elected = async {
        tokio::time::sleep(Duration::from_millis(500)).await;
        only.leaderless.store(false, Ordering::Release);
    };
    let (issued, ()) = tokio::join!(interning, elected);
    assert_eq!(issued.expect("ids"), [1, 2]);
}

#[tokio::test]
async fn waiting_client_asks_less_and_less_often() {
    let (refusing, a) = member().await;
    let (slow, b) = member().await;
    let (_other, c) = member().await;
    refusing.leaderless.store(true, Ordering::Release);
    let refused = connect(&[&a]).await;
    let waiting = connect(&[&b, &c]).await;
    let names = ["A".to_owned()];
    let within = Duration::from_secs(4);
    let query = Query { ask: QueryKind::Summary, partial: false, allows_gaps: false };
    let (ids, answer) = tokio::join!(refused.intern(&names, within), waiting.query(query, within));
    assert!(ids.is_err() && answer.is_err());
    let asked = refusing.asked.load(Ordering::Acquire);
    let pinged = slow.pinged.load(Ordering::Acquire);
    assert!((2..20).contains(&asked) && pinged <= 2, "{asked} requests, {pinged} pings");
}

#[tokio::test]
async fn slow_member_is_not_skipped() {
    let (slow, a) = member().await;
    let (other, b) = member().await;
    let client = connect(&[&a, &b]).await;
    // The member answers pings, but the placement takes longer than a silent member would get.
    let waited = client.placement_at(&a, 5, Duration::from_millis(1500));
    assert_eq!(waited.await.expect("the old one").index, 5);
    intern(&client).await.expect("ids");
    let asked = [&slow, &other].map(|member| member.asked.load(Ordering::Acquire));
    assert_eq!(asked, [1, 0]);
}

async fn drain(client: &Client) -> Result<u64, ClientError> {
    client.operate(Operation::Drain { node: "c".into() }, Duration::from_secs(1)).await
}

#[tokio::test]
async fn operation_with_an_unknown_outcome_is_not_repeated() {
    let (stuck, a) = member().await;
    let (healthy, b) = member().await;
    stuck.leaderless.store(true, Ordering::Release);
    let unknown = drain(&Client::direct(ClientOptions::new([a, b]))).await;
    assert!(matches!(unknown, Err(ClientError::Unknown(_))), "{unknown:?}");
    assert_eq!(healthy.asked.load(Ordering::Acquire), 0);
}

#[tokio::test]
async fn operation_skips_a_node_that_fell_silent_on_an_open_connection() {
    let (first, a) = member().await;
    let (second, b) = member().await;
    let client = Client::direct(ClientOptions::new([&a, &b]));
    client.ping().await.expect("the first one answers");
    first.silent.store(true, Ordering::Release);
    assert_eq!(drain(&client).await.expect("carried out"), 7);
    let alone = drain(&client.at(&a)).await;
    assert!(matches!(alone, Err(ClientError::Unreachable(_))), "{alone:?}");
    first.silent.store(false, Ordering::Release);
    client.at(&a).ping().await.expect("it answers again");
    assert_eq!([first, second].map(|member| member.asked.load(Ordering::Acquire)), [0, 1]);
}

#[tokio::test]
async fn refusal_of_a_given_address_is_the_answer() {
    let (joining, a) = member().await;
    let (_other, b) = member().await;
    joining.joining.store(true, Ordering::Release);
    let refused = Client::direct(ClientOptions::new([a, b])).ping().await;
    assert!(matches!(refused, Err(ClientError::Refused { .. })), "{refused:?}");
}

/// Gives a member a newer placement with these members. The first one owns everything.
fn announce(member: &Member, addresses: &[&str]) {
    *member.members.locked() = addresses.iter().map(|address| (*address).to_owned()).collect();
    member.index.fetch_add(10, Ordering::AcqRel);
}

/// Asks for the last tick; returns how many of these queries each member has answered.
async fn ask_last<const N: usize>(client: &Client, times: u64, of: [&Member; N]) -> [u64; N] {
    for _ in 0..times {
        timeout(SOON, client.last("A", ..)).await.expect("soon").expect("an answer");
    }
    of.map(|member| member.queried.swap(0, Ordering::AcqRel))
}

/// A client whose seed is not the owner, once its queries reach the owner.
async fn client_of_owner() -> (Client, [(Arc<Member>, String); 2]) {
    let (seed, a) = member().await;
    let (owner, b) = member().await;
    announce(&seed, &[&b, &a]);
    let client = connect(&[&a]).await;
    assert_eq!(ask_last(&client, 1, [&seed, &owner]).await, [1, 0], "the id is not known");
    client.at(&b).ping().await.expect("a connection");
    (client, [(seed, a), (owner, b)])
}

#[tokio::test]
async fn query_goes_to_owner() {
    let (client, [(seed, a), (owner, b)]) = client_of_owner().await;
    assert_eq!(ask_last(&client, 5, [&seed, &owner]).await, [0, 5]);
    assert_eq!(seed.asked.load(Ordering::Acquire), 1, "one request for the id");
    assert_eq!(ask_last(&client.at(&a), 1, [&seed, &owner]).await, [1, 0]);
    announce(&seed, &[&a, &b]);
    client.wait_until("news", SOON, |placement| placement.index > 15).await.expect("a view");
    assert_eq!(ask_last(&client, 5, [&seed, &owner]).await, [5, 0]);
}

#[tokio::test]
async fn query_skips_owner_that_fails() {
    let (client, [(seed, _), (owner, _)]) = client_of_owner().await;
    owner.joining.store(true, Ordering::Release);
    assert_eq!(ask_last(&client, 1, [&seed, &owner]).await, [1, 0]);
    owner.silent.store(true, Ordering::Release);
    assert_eq!(ask_last(&client, 1, [&seed, &owner]).await, [1, 0]);
}

#[tokio::test]
async fn query_leaves_owner_that_is_replaced() {
    let (client, [(seed, a), (owner, b)]) = client_of_owner().await;
    owner.cut_off.store(true, Ordering::Release);
    let replace = async { announce(&seed, &[&a, &b]) };
    let (answered, ()) = tokio::join!(biased; ask_last(&client, 1, [&seed, &owner]), replace);
    assert_eq!(answered, [1, 0]);
}

#[tokio::test]
async fn query_does_not_wait_for_connection_to_owner() {
    let (seed, a) = member().await;
    let never_accepts = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    announce(&seed, &[&never_accepts.local_addr().expect("an address").to_string(), &a]);
    let client = connect(&[&a]).await;
    let answered = timeout(SOON, ask_last(&client, 20, [&seed])).await;
    assert_eq!(answered.expect("soon"), [20]);
}
