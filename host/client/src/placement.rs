//! Fetches the placement from a member, and makes it the view of a client if it is newer.

use crate::ClientError;
use crate::client::Inner;
use crate::message::{Request, Response};
use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use zepto_core::topology::Placement;
use zepto_core::view::View;
use zepto_protocol::{ask, unexpected};

/// Time for a member to answer with something that it knows, after the wait that was asked for.
pub(crate) const ANSWER_WITHIN: Duration = Duration::from_secs(5);

impl Inner {
    /// Gets the placement from one member, once it is newer or `wait` has passed.
    pub(crate) async fn poll_at(&self, address: &str, wait: Duration) -> Result<(), ClientError> {
        let (after, wait_ms) = (*self.index.borrow(), wait.as_millis() as u32);
        let poll = async |request| ask(&self.peers, address, &request, wait + ANSWER_WITHIN).await;
        self.take(match poll(Request::PlacementNews { after, wait_ms }).await {
            Err(ClientError::Unsupported(_)) => poll(Request::Placement { after, wait_ms }).await?,
            polled => polled?,
        })
    }

    pub(crate) fn take(&self, response: Response) -> Result<(), ClientError> {
        match response {
            Response::Placement { placement, symbols } => {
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
        let current: BTreeSet<&str> = members.chain(&self.seeds).map(String::as_str).collect();
        self.peers.keep_only(|address| current.contains(address));
    }

    fn check_cluster(&self, theirs: u128) -> Result<(), ClientError> {
        let ours = self.views.load().placement().cluster;
        if ours != 0 && theirs != ours {
            let text = format!("the member is in cluster {theirs:032x}, not {ours:032x}");
            return Err(ClientError::Protocol(text));
        }
        Ok(())
    }

    /// Installs a placement, unless it is from another cluster or older than the current one.
    fn install(&self, placement: Placement) -> Result<(), ClientError> {
        self.check_cluster(placement.cluster)?;
        if placement.index <= self.views.load().index() {
            return Ok(());
        }
        if let Err(violation) = placement.check() {
            return Err(ClientError::Protocol(violation.to_string()));
        }
        self.forget_gone(&placement);
        let (index, view) = (placement.index, Arc::new(View::compile(placement)));
        // Two tasks install placements, and the view must not go back.
        self.index.send_if_modified(|newest| {
            let is_newer = index > *newest;
            if is_newer {
                self.views.store(view);
                *newest = index;
            }
            is_newer
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ask::TRY_PAUSES;
    use crate::{Client, ClientOptions};
    use zepto_core::Incarnation;
    use zepto_core::topology::{Command, Topology};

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
