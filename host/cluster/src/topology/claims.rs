//! To which identity a feed, a named producer or a lease belongs: the first one that has used it,
//! unless an operator has handed it to another.

use super::{Refused, Topology};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use zepto_abi::{Epoch, ProducerId};
use zepto_core::limits::{FEED_POSITIONS_MAX, IDENTITY_NAME_BYTES_MAX};

/// Above this number of claims, the claims without a feed or writer are dropped.
const PRUNE_ABOVE: usize = 2 * FEED_POSITIONS_MAX;
/// A new claim is assumed to get its feed or writer within this many log entries.
const USED_WITHIN: u64 = 1024;

/// By id: when it was claimed, and the name of the identity.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claims(BTreeMap<ProducerId, (Epoch, String)>);

impl Claims {
    /// The identity that has an id.
    pub fn identity(&self, id: ProducerId) -> Option<&str> {
        self.0.get(&id).map(|(_, identity)| identity.as_str())
    }

    /// Gives an id to an identity, also if another one has it.
    pub(super) fn assign(&mut self, now: Epoch, id: ProducerId, to: &str) -> Result<(), Refused> {
        check_name(to)?;
        self.0.insert(id, (now, to.into()));
        Ok(())
    }

    /// Gives the id `successor` to the identity that has `id`, if any.
    pub(super) fn inherit(&mut self, id: ProducerId, successor: ProducerId) {
        if let Some(claim) = self.0.get(&id).cloned() {
            self.0.insert(successor, claim);
        }
    }
}

fn check_name(identity: &str) -> Result<(), Refused> {
    if (1..=IDENTITY_NAME_BYTES_MAX).contains(&identity.len()) {
        return Ok(());
    }
    let why = format!("the name of an identity has 1 to {IDENTITY_NAME_BYTES_MAX} bytes");
    Err(Refused::Invalid(why))
}

impl Topology {
    pub(super) fn claim(&mut self, now: Epoch, id: ProducerId, by: &str) -> Result<(), Refused> {
        check_name(by)?;
        let Claims(all) = &mut self.claims;
        all.entry(id).or_insert_with(|| (now, by.into()));
        if all.len() > PRUNE_ABOVE {
            let writers = self.writers.iter().flat_map(|it| [it.producer, ProducerId(it.holder)]);
            let used = BTreeSet::from_iter(writers.chain(self.feeds.iter().map(|it| it.feed)));
            all.retain(|id, (at, _)| used.contains(id) || now.0.abs_diff(at.0) < USED_WITHIN);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::writers::{Scope, WriterStep};

    #[test]
    fn first_claim_stays_while_it_is_used() {
        let mut topology = Topology::empty();
        topology.claim(Epoch(1), ProducerId(1), "first").unwrap();
        let take = WriterStep::Take { scope: Scope::Name("itch".into()), seen: Epoch(0) };
        topology.step_writer(Epoch(2), 1, &take).unwrap();
        for id in 1..3 * PRUNE_ABOVE as u64 {
            topology.claim(Epoch(2 + id), ProducerId(id), "second").unwrap();
        }
        assert_eq!(topology.claims.identity(ProducerId(1)), Some("first"));
        assert!(topology.claims.0.len() <= PRUNE_ABOVE);
    }
}
