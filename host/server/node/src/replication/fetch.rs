//! Carries pages of ticks between the shards of two nodes (see [`zepto_shard::fetch`]).

use crate::context::Joined;
use crate::log::propose_note;
use crate::shards::{ShardPort, port_of};
use crate::tasks::Tasks;
use core::time::Duration;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinSet;
use zepto_control::ControlLog;
use zepto_core::NodeId;
use zepto_core::fetch::{Fetch, NoPage, Page};
use zepto_core::limits::{FETCH_MS, SHARD_COMMANDS_MAX};
use zepto_core::size::Size;
use zepto_protocol::ask;
use zepto_protocol::message::{Request, Response};
use zepto_rpc::Peers;
use zepto_shard::ShardCommand;
use zepto_shard::fetch::{Errand, Fetched, PageSize};

/// Pause before each page of an optional copy while producers need the processor.
const YIELD_FOR: Duration = Duration::from_millis(10);
/// Pause after a page that was wrong, so that the log stays readable.
const WRONG_PAUSE: Duration = Duration::from_secs(1);

/// Limits the bytes that the node fetches in a second.
struct Limit {
    bytes_per_s: Option<Size>,
    turn: Mutex<()>,
}

impl Limit {
    /// Sleeps for the time that a page costs at the rate limit, which delays the next fetch.
    async fn wait(&self, page: &Page) {
        if let Some(Size(bytes_per_s)) = self.bytes_per_s {
            let _turn = self.turn.lock().await;
            tokio::time::sleep(Duration::from_secs_f64(
                page.chunks.len() as f64 / bytes_per_s as f64,
            ))
            .await;
        }
    }
}

/// Starts the task that runs the errands of the shards.
pub(crate) fn start(joined: &Joined, peers: &Peers, bytes_per_s: Option<Size>, tasks: &mut Tasks) {
    let limit = Arc::new(Limit { bytes_per_s, turn: Mutex::new(()) });
    let (sender, mut errands) = mpsc::channel(SHARD_COMMANDS_MAX);
    for port in &joined.shards {
        let sender = sender.clone();
        let take = move |errand| {
            if let Err(error) = sender.try_send(errand) {
                tracing::debug!(%error, "a shard has to repeat an errand");
            }
        };
        port.send(ShardCommand::Errands(Box::new(take), PageSize::default()));
    }
    let joined = Arc::new(joined.clone());
    let peers = peers.clone();
    tasks.spawn(async move {
        let mut running = JoinSet::new();
        while let Some(errand) = errands.recv().await {
            running.spawn(run(errand, Arc::clone(&joined), peers.clone(), Arc::clone(&limit)));
            for error in core::iter::from_fn(|| running.try_join_next()).filter_map(Result::err) {
                tracing::error!(%error, "an errand of a shard has failed");
            }
        }
    });
}

async fn run(errand: Errand, joined: Arc<Joined>, peers: Peers, limit: Arc<Limit>) {
    match errand {
        Errand::Propose(command) => propose_note(&joined.log, command).await,
        Errand::Read(read) => {
            let partition = read.partition;
            let port = port_of(&joined.shards, read.partition);
            if let Some((Err(error), _awaited)) = port.copier().run(|| (read.run(), read)).await {
                tracing::error!(%partition, %error, "a lane or a fill waits for cold ticks");
                port.send(ShardCommand::Wake);
                tokio::time::sleep(WRONG_PAUSE).await;
            }
            port.send(ShardCommand::Wake);
        }
        Errand::Fetch(node, fetch) => {
            let answer = request(&joined, &peers, &limit, node, fetch).await;
            port_of(&joined.shards, fetch.partition)
                .send(ShardCommand::Fetched(node, fetch, answer));
        }
    }
}

async fn request(
    joined: &Joined,
    peers: &Peers,
    limit: &Limit,
    node: NodeId,
    fetch: Fetch,
) -> Result<Fetched, NoPage> {
    let view = joined.log.state().view();
    let member = view.placement().member(node).ok_or(NoPage::Later)?;
    let bits = view.placement().bits;
    let (page, holes) =
        match ask(peers, &member.address, &Request::Fetch(fetch), Duration::from_millis(FETCH_MS))
            .await
        {
            Ok(Response::Fetched { page, holes }) => (page?, holes),
            other => {
                tracing::debug!(node = member.name, error = ?other.err(), "no page of ticks");
                return Err(NoPage::Later);
            }
        };
    // Throttle for at most `FETCH_MS`: after that, the shard would ask for the page again.
    if tokio::time::timeout(Duration::from_millis(FETCH_MS), limit.wait(&page)).await.is_err() {
        tracing::debug!("a page exceeds the limit of bytes in a second");
    }
    let copier = port_of(&joined.shards, fetch.partition).copier();
    copier.received_bytes.fetch_add(page.chunks.len() as u64, Relaxed);
    let decode = move || Fetched::decode(&fetch, page, bits)?.with_holes(&fetch, &holes);
    checked(copier.run(decode).await, fetch).await
}

/// Answers the request of another node.
pub(crate) async fn answer(joined: &Joined, fetch: Fetch) -> Response {
    page_for(joined, fetch)
        .await
        .unwrap_or_else(|why| Response::Fetched { page: Err(why), holes: Vec::new() })
}

async fn page_for(joined: &Joined, fetch: Fetch) -> Result<Response, NoPage> {
    let port = port_of(&joined.shards, fetch.partition);
    let draft =
        port.ask(|reply| ShardCommand::Draft(fetch, reply)).await.or(Err(NoPage::Later))??;
    if draft.is_optional && joined.shards.iter().any(ShardPort::is_behind) {
        tokio::time::sleep(YIELD_FOR).await;
    }
    let holes = draft.holes.clone();
    let page = checked(port.copier().run(|| draft.encode()).await, fetch).await?;
    port.copier().sent_bytes.fetch_add(page.chunks.len() as u64, Relaxed);
    Ok(Response::Fetched { page: Ok(page), holes })
}

async fn checked<T>(
    made: Option<Result<T, impl core::fmt::Display>>,
    Fetch { partition, .. }: Fetch,
) -> Result<T, NoPage> {
    let made = made.ok_or(NoPage::Later)?;
    if let Err(error) = &made {
        tracing::error!(%partition, %error, "a page of ticks is wrong, and is fetched again");
        tokio::time::sleep(WRONG_PAUSE).await;
    }
    made.or(Err(NoPage::Later))
}
