//! How old the ticks may be that a named producer has stored after its position.
//!
//! Its next holder replays them, and owners accept that one is missing if a deletion has taken it.
//! An older deletion cannot have, however well its symbols and times fit.

use super::writers::{WriterStep, Writers};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use zepto_abi::{Epoch, ProducerId};

/// A new holder of a name is assumed to have replayed all ticks of its predecessor once it has kept
/// so many positions. The predecessor was about one position ahead of its last kept one.
const REPLAY_POSITIONS: u8 = 32;

/// For each named producer, by its id: how old its ticks after the kept position may be.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unkept(BTreeMap<ProducerId, Age>);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Age {
    /// All ticks after the position were sent after this entry.
    since: Epoch,
    /// The position, and the entry that has kept it. The producer chooses the next one afterwards.
    position: u64,
    kept_at: Epoch,
    /// The token of the holder, and the positions that it has kept.
    token: Epoch,
    positions: u8,
}

impl Unkept {
    /// An entry before which a producer has sent no tick after its position.
    pub fn since(&self, producer: ProducerId) -> Epoch {
        self.0.get(&producer).map_or(Epoch(0), |age| age.since)
    }

    /// Follows a step that the writers have applied.
    pub(super) fn follow(
        &mut self,
        epoch: Epoch,
        holder: u64,
        step: &WriterStep,
        writers: &Writers,
    ) {
        if step.changes_tokens() {
            self.0.retain(|producer, _| writers.iter().any(|it| it.producer == *producer));
        }
        let Some((writer, _)) = writers.get(holder).filter(|(it, _)| it.scope.is_name()) else {
            return;
        };
        // A name from an earlier cluster version may have ticks of any age.
        let is_first_holder = writer.producer == ProducerId(holder);
        let since = if is_first_holder { writer.token } else { Epoch(0) };
        let age = self.0.entry(writer.producer).or_insert(Age { since, ..Age::default() });
        if age.token != writer.token {
            age.token = writer.token;
            age.positions = 0;
        }
        if age.position < writer.position {
            if is_first_holder || age.positions >= REPLAY_POSITIONS {
                age.since = age.since.max(age.kept_at);
            }
            age.position = writer.position;
            age.kept_at = epoch;
            age.positions = age.positions.saturating_add(1);
        }
    }
}
