//! Full memory refuses ticks, and nothing else. Stores of different sizes fill up. Then every owner
//! still answers readers, and no store has taken more than was on its way.

use super::oracle::{Oracle, Verdict, ensure};
use super::world::World;
use std::sync::mpsc::TryRecvError;

/// Most bytes that a tick takes in an overdraft, on average over a lap.
const TICK_BYTES_MAX: u64 = 100;
/// Most ticks between two questions for room, besides one lap.
const UNASKED_TICKS_MAX: u64 = 64;
/// Rounds of all shards in which readers must get their answers.
const ROUNDS_MAX: u32 = 2_000;
/// Time of one of these rounds.
const ROUND_NS: u64 = 200_000;

impl World {
    /// Checks a cluster that has had time to recover from its faults.
    pub(super) fn check_memory(&mut self) -> Verdict {
        if !self.plan.asks_for_room() {
            return Ok(());
        }
        self.check_overdrafts()?;
        (0..self.machines.len()).try_for_each(|node| self.check_owner_answers(node))
    }

    fn check_overdrafts(&self) -> Verdict {
        let on_their_way = u64::from(self.plan.replica_slots) + UNASKED_TICKS_MAX;
        let owners = u64::from(self.plan.nodes - 1).min(1 << self.plan.bits);
        for machine in &self.machines {
            let most =
                self.plan.store_bytes_of(machine.id) + owners * on_their_way * TICK_BYTES_MAX;
            for handle in machine.process.iter().flat_map(|process| &process.shards) {
                let bytes = handle.reader.counters().bytes;
                ensure(Oracle::Memory, bytes <= most, || {
                    format!("node {} uses {bytes} bytes, and may use {most}", machine.id)
                })?;
            }
        }
        Ok(())
    }

    /// Asks a node again and again until the copies confirm that it is the owner.
    fn check_owner_answers(&mut self, node: usize) -> Verdict {
        let mut answers = Vec::new();
        for _ in 0..ROUNDS_MAX {
            let machine = &self.machines[node];
            let owned: Vec<_> = self.log.placement().owned_by(machine.id).collect();
            if owned.is_empty() || machine.process.is_none() {
                return Ok(());
            }
            if answers.is_empty() {
                answers = self.ask_copies(node, &owned);
            }
            self.run_for(ROUND_NS)?;
            let mut is_refused = false;
            answers.retain(|answer| {
                let told = answer.try_recv();
                is_refused |= matches!(told, Ok(false) | Err(TryRecvError::Disconnected));
                told != Ok(true)
            });
            if is_refused {
                answers.clear();
            } else if answers.is_empty() {
                return Ok(());
            }
        }
        ensure(Oracle::Memory, false, || format!("node {} answers no reader", node + 1))
    }
}
