//! Tells what partitions hold on this node, and compares it with what their next owners hold.

use crate::journal::sync;
use crate::log::Log;
use crate::shards::ShardPort;
use core::time::Duration;
use futures_util::future::join_all;
use zepto_cluster::controllers::comparison::{Outcome, Question};
use zepto_cluster::view::shard_of;
use zepto_control::ControlLog;
use zepto_core::copying::{Contents, ContentsOf};
use zepto_core::{Epoch, NodeId, PartitionId};
use zepto_protocol::ask;
use zepto_protocol::message::{Request, Response};
use zepto_rpc::Peers;
use zepto_shard::ShardCommand;

/// Time for a node to read all ticks of some partitions.
const READ_WITHIN: Duration = Duration::from_secs(60);

/// Pause before copies are compared again that could not be compared.
const AGAIN_AFTER: Duration = Duration::from_millis(20);

/// What this node holds of each partition; `None` if it cannot tell now.
pub(crate) async fn read(shards: &[ShardPort], of: &[ContentsOf]) -> Vec<Option<Contents>> {
    let mut told = vec![None; of.len()];
    let mut open = Vec::new();
    for (shard, port) in (0u16..).zip(shards) {
        let is_mine = |of: &ContentsOf| shard_of(of.partition, shards.len() as u16) == shard;
        let (places, mine): (Vec<usize>, Vec<ContentsOf>) =
            of.iter().copied().enumerate().filter(|(_, of)| is_mine(of)).unzip();
        open.extend((!mine.is_empty()).then_some(async move {
            let asked = port.ask(|reply| ShardCommand::Contents(mine, reply));
            let all = tokio::time::timeout(READ_WITHIN, asked).await.ok()?.ok()?;
            let count = || Vec::from_iter(all.into_iter().map(|one| one?.count()));
            Some(places.into_iter().zip(port.copier().run(count).await?))
        }));
    }
    for (place, answer) in join_all(open).await.into_iter().flatten().flatten() {
        told[place] = answer;
    }
    told
}

/// The result of a comparison with a next owner.
pub(crate) struct Compared {
    pub partition: PartitionId,
    pub epoch: Epoch,
    pub next_owner: NodeId,
    pub outcome: Outcome,
}

/// Compares partitions of this node with the copies of their next owner.
pub(crate) async fn compare(
    log: Log,
    shards: Vec<ShardPort>,
    peers: Peers,
    address: String,
    question: Question,
) -> Vec<Compared> {
    let compared = compare_once(&shards, &peers, &address, question.clone()).await;
    let differs = compared.iter().any(|one| matches!(one.outcome, Outcome::Different(_)));
    if !differs {
        return compared;
    }
    // The owner or the next owner may have been ahead with a deletion, so both catch up. If that
    // fails, the copies count as different.
    let is_current = log.read_barrier(READ_WITHIN).await.is_ok();
    let view = log.state().view();
    let request = Request::SyncNode { index: view.index() };
    let have_agreed = is_current
        && view.placement().deletions.last() > 0
        && sync::shards(&shards, view.index(), READ_WITHIN).await
        && ask(&peers, &address, &request, READ_WITHIN).await.is_ok();
    if have_agreed { compare_once(&shards, &peers, &address, question).await } else { compared }
}

async fn compare_once(
    shards: &[ShardPort],
    peers: &Peers,
    address: &str,
    question: Question,
) -> Vec<Compared> {
    let Question { next_owner, partitions, epochs } = question;
    let own = read(shards, &partitions).await;
    let known = partitions.iter().zip(&own).filter_map(|(of, own)| {
        own.map(|own| ContentsOf { range: Some((own.from, own.to)), ..*of })
    });
    let request = Request::Contents(known.collect());
    let mut theirs = match ask(peers, address, &request, READ_WITHIN).await {
        Ok(Response::Contents(contents)) => contents.into_iter(),
        Ok(_) => Vec::new().into_iter(),
        Err(error) => {
            tracing::debug!(address, %error, "the next owner did not tell what it holds");
            Vec::new().into_iter()
        }
    };
    let outcomes = own.into_iter().map(|own| {
        own.and_then(|own| Some(Outcome::of(own, theirs.next()?))).unwrap_or(Outcome::Unknown)
    });
    let compared = partitions.iter().zip(epochs).zip(outcomes);
    let compared: Vec<Compared> = compared
        .map(|((of, epoch), outcome)| Compared {
            partition: of.partition,
            epoch,
            next_owner,
            outcome,
        })
        .collect();
    if compared.iter().any(|one| matches!(one.outcome, Outcome::TooMany(_) | Outcome::Unknown)) {
        tokio::time::sleep(AGAIN_AFTER).await;
    }
    compared
}
