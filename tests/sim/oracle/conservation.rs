//! Every tick is accounted for. After every step, `accepted = settled + refused + in flight +
//! parked`. At the end, the counts match the stores, no refused tick is stored, and refusals have a
//! cause.

use super::{Content, Oracle, Verdict, ensure, name};
use std::collections::{BTreeMap, BTreeSet};
use zepto_client::producer::{Account, Outcome};

/// Ids of the ticks that were acknowledged to each producer.
#[derive(Default)]
pub struct Conservation(BTreeMap<usize, BTreeSet<u64>>);

impl Conservation {
    /// Records that a tick was acknowledged.
    pub fn settled(&mut self, producer: usize, id: u64) {
        self.0.entry(producer).or_default().insert(id);
    }

    /// Checks the account of a producer after a step.
    pub fn at_step(producer: usize, account: &Account, accepted: u64) -> Verdict {
        let right = account.is_conserved() && account.accepted == accepted;
        ensure(Oracle::Conservation, right, || {
            format!("producer {producer} accepted {accepted} ticks but counts {account:?}")
        })
    }

    /// Checks at the end that each tick, given by its id, has the outcome of its ticket.
    pub fn tickets(
        &self,
        producer: usize,
        outcomes: impl Iterator<Item = (u64, Outcome)>,
        contents: &[Content],
        lost: bool,
    ) -> Verdict {
        let none = BTreeSet::new();
        let acknowledged = self.0.get(&producer).unwrap_or(&none);
        let ticks = contents.iter().flat_map(|content| &content.ticks);
        let stored: BTreeSet<u64> = ticks.map(|tick| tick.user[0]).collect();
        for (id, outcome) in outcomes {
            let right = match outcome {
                Outcome::Acknowledged => {
                    lost || (acknowledged.contains(&id) && stored.contains(&id))
                }
                Outcome::Refused(_) => !stored.contains(&id),
                Outcome::Waiting | Outcome::Forgotten => false,
            };
            ensure(Oracle::Conservation, right, || {
                let acknowledged = acknowledged.contains(&id);
                let stored = stored.contains(&id);
                format!(
                    "{}: {outcome:?}, but acknowledged: {acknowledged}, stored: {stored}",
                    name(id)
                )
            })?;
        }
        Ok(())
    }

    /// Checks at the end that the cluster has every row of a feed, even if it lost some meanwhile.
    /// Another oracle finds rows that are stored twice.
    pub fn feed_at_end(producer: usize, rows: u64, contents: &[Content]) -> Verdict {
        let ticks = contents.iter().flat_map(|content| &content.ticks);
        let stored: BTreeSet<u64> = ticks.map(|tick| tick.user[0]).collect();
        let ids = (1..=rows).map(|row| ((producer as u64 + 1) << 32) | row);
        let missing: Vec<String> = ids.filter(|id| !stored.contains(id)).map(name).collect();
        ensure(Oracle::Conservation, missing.is_empty(), || {
            format!("{} rows of a feed are missing, the first is {}", missing.len(), missing[0])
        })
    }

    /// Checks the final account of a producer. `excused` is true if valid ticks may be refused:
    /// after a loss of data, with small stores, or if the producer does not wait for replicas.
    pub fn at_end(
        &self,
        producer: usize,
        account: &Account,
        contents: &[Content],
        excused: bool,
        lost: bool,
    ) -> Verdict {
        let acknowledged = self.0.get(&producer).map_or(0, |ids| ids.len() as u64);
        let refused = account.refused_total();
        ensure(Oracle::Conservation, excused || refused == 0, || {
            format!("ticks of producer {producer} were refused without a cause: {account:?}")
        })?;
        // Acknowledgements may be missing only if data was lost.
        let known =
            if lost { account.settled <= acknowledged } else { account.settled == acknowledged };
        ensure(Oracle::Conservation, known, || {
            let settled = account.settled;
            format!("producer {producer}: {settled} ticks settled, but {acknowledged} acknowledged")
        })?;
        let mine = |id: u64| (id >> 32) as usize == producer + 1;
        let stored = contents.iter().flat_map(|content| &content.ticks);
        let stored = stored.filter(|tick| mine(tick.user[0])).count() as u64;
        ensure(Oracle::Conservation, stored <= account.settled, || {
            let settled = account.settled;
            format!(
                "producer {producer}: {settled} ticks settled, but {stored} stored: {account:?}"
            )
        })
    }
}
