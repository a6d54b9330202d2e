//! Finds a missing member that runs in another cluster, as a founder does after it has lost its
//! disk. Both sides report that: clients that reach it would put their ticks into the wrong one.

use crate::context::Joined;
use core::time::Duration;
use futures_util::future::join_all;
use std::sync::{Arc, Mutex};
use tokio::time::{Instant, sleep};
use zepto_client::admin::Problem;
use zepto_cluster::topology::{Member, MemberState};
use zepto_control::ControlLog;
use zepto_core::lock::Lock;
use zepto_protocol::message::{Request, SecondCluster};
use zepto_protocol::{ask_once, identify};
use zepto_rpc::ClusterSecret;

/// Time between two searches.
const SEARCH_EVERY: Duration = Duration::from_secs(3);
/// Time for the node at the address of a missing member to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
/// How long a second cluster is reported after it was last seen.
const REPORTED_FOR: Duration = Duration::from_secs(10);

/// The second cluster that was seen last, and when.
#[derive(Default)]
pub(crate) struct Sighting(Mutex<Option<(SecondCluster, Instant)>>);

impl Sighting {
    pub fn note(&self, second: SecondCluster) {
        if self.get().is_none() {
            tracing::error!("{}", Problem::of_second_cluster(&second));
        }
        *self.0.locked() = Some((second, Instant::now()));
    }

    pub fn get(&self) -> Option<SecondCluster> {
        let (second, seen) = self.0.locked().clone()?;
        (seen.elapsed() < REPORTED_FOR).then_some(second)
    }
}

/// Regularly checks whether a missing member runs in another cluster. Never returns.
pub(super) async fn search(sighting: Arc<Sighting>, joined: Joined, secret: Option<ClusterSecret>) {
    loop {
        sleep(SEARCH_EVERY).await;
        let view = joined.log.state().view();
        let Some(own) = view.placement().member(joined.node) else { continue };
        // Suspects count, too: without a majority, no member is declared dead.
        let is_missing =
            |it: &&Member| it.state == MemberState::Dead || joined.opinions.suspects(it);
        let missing = view.placement().members.iter().filter(is_missing);
        let visits = missing.map(|member| visit(member, own, joined.cluster, secret.as_ref()));
        if let Some(second) = join_all(visits).await.into_iter().flatten().next() {
            sighting.note(second);
        }
    }
}

/// Looks who has the address of a missing member, and tells it if it is in the wrong cluster.
async fn visit(
    Member { name, address, .. }: &Member,
    own: &Member,
    first: u128,
    secret: Option<&ClusterSecret>,
) -> Option<SecondCluster> {
    let found = identify(address, secret, ANSWER_WITHIN).await?;
    // A node with another id is unrelated: it only reuses the address.
    let second = found.cluster.filter(|it| *it != first && found.name.as_ref() == Some(name))?;
    let node = name.clone();
    let seed = own.address.clone();
    let second = SecondCluster { node, address: address.clone(), first, second, seed };
    let request = Request::NoteSecondCluster(Box::new(second.clone()));
    if let Err(error) = ask_once(address, secret, &request, ANSWER_WITHIN).await {
        tracing::debug!(%error, "a node of a second cluster was not told so");
    }
    Some(second)
}
