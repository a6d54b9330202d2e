//! One request to one member: over a pool, over a new connection, or with checks that the member is
//! still alive.

use crate::error::AskError;
use crate::message::{self, Request, Response, SubQuery};
use crate::real::random;
use core::pin::Pin;
use core::time::Duration;
use zepto_rpc::{CallError, ClusterSecret, Config, Hello, Identity, NotSent, Peers, Unknown};

/// Time until the first check whether a member that has not answered yet is alive.
const CHECK_AFTER: Duration = Duration::from_millis(300);
/// Each later check waits this many times as long as the one before. A member with a long queue
/// does not need more requests, and the connection itself notices seconds of silence.
const CHECK_FACTOR: u32 = 4;
/// Time for a member to answer a liveness check.
const ALIVE_WITHIN: Duration = Duration::from_millis(500);

/// Sends one request to one member over a new connection, for tools that need only one answer.
///
/// # Errors
/// The member does not answer, or refuses.
pub async fn ask_once(
    address: &str,
    secret: Option<&ClusterSecret>,
    request: &Request,
    deadline: Duration,
) -> Result<Response, AskError> {
    ask(&own_pool(secret), address, request, deadline).await
}

/// Identifies the node at an address, over a new connection; `None` if no node accepts one in time.
pub async fn identify(
    address: &str,
    secret: Option<&ClusterSecret>,
    deadline: Duration,
) -> Option<Identity> {
    Some(own_pool(secret).get(address, deadline).await.ok()?.peer().identity.clone())
}

fn own_pool(secret: Option<&ClusterSecret>) -> Peers {
    Peers::new(config(secret.cloned()), random(), || Hello::new(Identity::client("zepto")))
}

/// The configuration of a connection to a member, with the defaults apart from the secret.
pub fn config(secret: Option<ClusterSecret>) -> Config {
    Config { secret, ..Config::default() }
}

/// Sends a request over a pool and decodes the answer.
///
/// # Errors
/// How the call failed, or that the peer does not know the request yet.
pub async fn ask(
    peers: &Peers,
    address: &str,
    request: &Request,
    deadline: Duration,
) -> Result<Response, AskError> {
    ask_boxed(peers, address, request, deadline).await
}

/// An `async fn` is compiled again in each crate that awaits it. Behind a box, the RPC client and
/// the encoder of requests are compiled only here.
#[inline(never)]
fn ask_boxed<'a>(
    peers: &'a Peers,
    address: &'a str,
    request: &'a Request,
    deadline: Duration,
) -> Pin<Box<dyn Future<Output = Result<Response, AskError>> + Send + 'a>> {
    Box::pin(async move {
        let answer = peers.call(address, request.encode(), deadline).await?;
        match Response::decode(&answer)? {
            Response::Unsupported { why } => Err(AskError::Unsupported(why)),
            Response::Gap { why } => Err(AskError::Gap(why)),
            response => Ok(response),
        }
    })
}

/// Like [`ask`], but gives up a member that stops answering altogether. A stopped process or a lost
/// machine leaves its connections open, so requests can still be sent. Use it where another member
/// can be asked, and the request is harmless if it is executed twice.
///
/// # Errors
/// As for [`ask`].
pub async fn ask_living(
    peers: &Peers,
    address: &str,
    request: &Request,
    deadline: Duration,
) -> Result<Response, AskError> {
    tokio::select! {
        biased;
        answer = ask(peers, address, request, deadline) => answer,
        error = wait_for_silence(peers, address) => Err(error),
    }
}

/// Returns once a member does not even answer a ping.
async fn wait_for_silence(peers: &Peers, address: &str) -> AskError {
    let mut pause = CHECK_AFTER;
    loop {
        tokio::time::sleep(pause).await;
        pause = pause.saturating_mul(CHECK_FACTOR);
        let asked = peers.call(address, Request::Ping.encode(), ALIVE_WITHIN).await;
        // Any other result is an answer, or this side was too busy to ask.
        if let Err(
            CallError::NotSent(
                NotSent::Deadline | NotSent::Unreachable { .. } | NotSent::Closed(_),
            )
            | CallError::Unknown(Unknown::Deadline | Unknown::ConnectionLost(_)),
        ) = asked
        {
            return AskError::Unknown(format!("{address} no longer answers"));
        }
    }
}

/// Gets one owner's part of a query.
///
/// # Errors
/// As for [`ask`].
pub async fn ask_part(
    peers: &Peers,
    address: &str,
    query: SubQuery,
    deadline: Duration,
) -> Result<message::PartialResult, AskError> {
    match ask(peers, address, &Request::SubQuery(query), deadline).await? {
        Response::PartialResult(part) => Ok(part),
        other => Err(unexpected(&other)),
    }
}

/// The error for an answer that does not belong to the request.
pub fn unexpected(response: &Response) -> AskError {
    let text = format!("{response:?}");
    AskError::Protocol(text.chars().take(100).collect())
}
