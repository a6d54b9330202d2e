//! Fetches the placement from a member, and makes it the view of a client if it is newer.

use crate::ClientError;
use crate::client::Inner;
use crate::connection::ask::TRY_PAUSES;
use crate::message::{PlacementRequest, Request, Response};
use crate::real::random;
use core::time::Duration;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use zepto_cluster::topology::{Member, MemberState, Placement};
use zepto_cluster::view::View;
use zepto_protocol::{ask, unexpected};

/// Time for a member to answer with something that it knows, after the wait that was asked for.
pub(crate) const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// What happened to a node between two placements.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeChange {
    /// It takes part: for the first time, or again.
    Joined,
    /// It was seen leaving, and is gone.
    Left,
    /// It was active, and is gone: it was declared dead, or has stopped or started again.
    Lost,
}

impl NodeChange {
    /// The changes from one placement to a later one: first the nodes that are gone, as they were.
    pub fn between<'a>(
        old: &'a Placement,
        new: &'a Placement,
    ) -> impl Iterator<Item = (Self, &'a Member)> {
        let only_in = |one: &'a Placement, other: &'a Placement| {
            one.members.iter().filter(move |member| {
                let is_same = |it: &Member| it.incarnation == member.incarnation && it.takes_part();
                member.takes_part() && !other.member(member.id).is_some_and(is_same)
            })
        };
        let gone = only_in(old, new).map(|member| match member.state {
            MemberState::Leaving => (Self::Left, member),
            _ => (Self::Lost, member),
        });
        gone.chain(only_in(new, old).map(|member| (Self::Joined, member)))
    }

    fn log(self, member: &Member) {
        let node = &member.name;
        let address = &member.address;
        match self {
            Self::Joined => tracing::info!(node, address, "a node has joined"),
            Self::Left => tracing::info!(node, address, "a node has left"),
            Self::Lost => tracing::warn!(node, address, "a node is lost"),
        }
    }
}

impl Inner {
    /// The number of issued symbol ids. Only the member that has issued an id is sure to know it
    /// already, so all are asked, until one knows `wanted`. It waits until at least one answers.
    pub(crate) async fn count_symbols(&self, wanted: u32) -> u32 {
        let mut failures = 0;
        loop {
            let view = self.views.load_full();
            let mut is_answered = false;
            let members = view.placement().members.iter().filter(|member| member.takes_part());
            let mut polls: FuturesUnordered<_> =
                members.map(|member| self.poll_at(&member.address, Duration::ZERO)).collect();
            let issued = || self.symbols.load(Ordering::Acquire);
            while issued() <= wanted
                && let Some(polled) = polls.next().await
            {
                is_answered |= polled.is_ok();
            }
            if is_answered || issued() > wanted || view.index() == 0 {
                return issued();
            }
            tokio::time::sleep(TRY_PAUSES.pause(failures, random())).await;
            failures = failures.saturating_add(1);
        }
    }

    /// Gets the placement from one member, once it is newer or `wait` has passed.
    pub(crate) async fn poll_at(&self, address: &str, wait: Duration) -> Result<(), ClientError> {
        self.take(self.news_at(address, wait).await?)
    }

    /// As [`Self::poll_at`], but returns the answer instead of installing it.
    pub(crate) async fn news_at(
        &self,
        address: &str,
        wait: Duration,
    ) -> Result<Response, ClientError> {
        let ask = |request| async move {
            ask(&self.peers, address, &request, wait + ANSWER_WITHIN).await
        };
        self.news(wait, ask).await
    }

    /// Asks for a newer placement, after checking the forks that lie before it.
    pub(crate) async fn news<F: Future<Output = Result<Response, ClientError>>>(
        &self,
        wait: Duration,
        ask: impl Fn(Request) -> F,
    ) -> Result<Response, ClientError> {
        let after = *self.index.borrow();
        let wait_ms = wait.as_millis() as u32;
        loop {
            let forks = self.forks.passed();
            match ask(Request::Placement(PlacementRequest { after, wait_ms, forks })).await? {
                Response::Forks(forks) if !self.is_other_cluster(forks.cluster) => {
                    self.pass_forks(&forks)?;
                }
                answer => return Ok(answer),
            }
        }
    }

    /// Installs the placement and the number of symbols from an answer of [`Self::news`].
    pub(crate) fn take(&self, response: Response) -> Result<(), ClientError> {
        match response {
            Response::Placement { placement, symbols } => {
                self.check_cluster(placement.cluster)?;
                self.symbols.fetch_max(symbols, Ordering::AcqRel);
                self.install(*placement)
            }
            Response::SamePlacement { cluster, symbols } => {
                self.check_cluster(cluster)?;
                self.symbols.fetch_max(symbols, Ordering::AcqRel);
                Ok(())
            }
            other => Err(unexpected(&other)),
        }
    }

    /// Forgets the connections to addresses that no member has any more.
    fn forget_gone(&self, placement: &Placement) {
        let members = placement.members.iter().map(|member| &member.address);
        let current: BTreeSet<&str> =
            members.chain(&self.seeds.addresses).map(String::as_str).collect();
        self.peers.keep_only(|address| current.contains(address));
    }

    pub(crate) fn is_other_cluster(&self, theirs: u128) -> bool {
        let ours = self.views.load().placement().cluster;
        ours != 0 && theirs != ours
    }

    fn check_cluster(&self, theirs: u128) -> Result<(), ClientError> {
        if self.is_other_cluster(theirs) {
            let ours = self.views.load().placement().cluster;
            let text = format!("the member is in cluster {theirs:032x}, not {ours:032x}");
            if !self.has_met_other_cluster.swap(true, Ordering::Relaxed) {
                tracing::warn!(
                    "another cluster answers at a known address; connect again to use it"
                );
            }
            return Err(ClientError::Protocol(text));
        }
        Ok(())
    }

    /// Installs a placement, unless it is older than the current one.
    fn install(&self, placement: Placement) -> Result<(), ClientError> {
        if placement.index <= self.views.load().index() {
            return Ok(());
        }
        if let Err(violation) = placement.check() {
            return Err(ClientError::Protocol(violation.to_string()));
        }
        self.forget_gone(&placement);
        let index = placement.index;
        let view = Arc::new(View::compile(placement));
        // Two tasks install placements, and the view must not go back.
        let mut replaced = None;
        self.index.send_if_modified(|newest| {
            let is_newer = index > *newest;
            if is_newer {
                self.unsynced.follow(self.views.load().placement(), view.placement());
                replaced = Some(self.views.swap(Arc::clone(&view)));
                *newest = index;
            }
            is_newer
        });
        if let Some(old) = replaced.filter(|old| old.index() > 0) {
            let changes = NodeChange::between(old.placement(), view.placement());
            changes.for_each(|(change, member)| change.log(member));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::ask::TRY_PAUSES;
    use crate::{Client, ClientOptions};
    use zepto_cluster::topology::{Command, Topology};
    use zepto_core::Incarnation;

    /// Where nothing listens.
    const GONE: &str = "127.0.0.1:1";
    const SEED: &str = "127.0.0.1:2";
    const NEW: &str = "127.0.0.1:3";

    /// A placement whose only member has restarted at each of these addresses.
    fn placement(addresses: &[&str]) -> Placement {
        let mut topology = Topology::empty();
        topology.apply(1, 0, &Command::Bootstrap { cluster: 1, bits: 4, copies: 1 });
        for (start, address) in (2..).zip(addresses) {
            let join = Command::Join {
                name: "a".into(),
                incarnation: Incarnation(start),
                address: (*address).into(),
                shards: 1,
                weight: 100,
                zone: String::new(),
            };
            topology.apply(start, 0, &join);
        }
        topology.placement
    }

    #[tokio::test]
    async fn addresses_without_a_member_are_forgotten() {
        let inner = Client::direct(ClientOptions::new([SEED])).inner;
        let known = || -> Vec<String> {
            inner.peers.counters().into_iter().map(|peer| peer.address).collect()
        };
        inner.install(placement(&[GONE])).unwrap();
        for address in [GONE, SEED] {
            assert!(inner.peers.get(address, TRY_PAUSES.first).await.is_err());
        }
        assert_eq!(known(), [GONE, SEED]);
        inner.install(placement(&[GONE, NEW])).unwrap();
        assert_eq!(known(), [SEED]);
    }
}
