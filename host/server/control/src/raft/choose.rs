//! Chooses the peers that vote. Every leader chooses the same voters for the same members.
//!
//! Five members vote if five are alive, and three if three are. With fewer, the voters stay as they
//! are. A live learner replaces a dead voter, and a member with data replaces a witness. Without a
//! majority of live voters nothing can be decided, so the voters stay as they are, too.

use std::collections::BTreeSet;
use zepto_core::limits::VOTERS_MAX;

/// A peer that may vote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// Its voter id.
    pub id: u64,
    /// Whether it is alive, according to the log.
    pub alive: bool,
    /// Whether it votes but has no data. It is chosen only if there are not enough other members.
    pub witness: bool,
}

/// The voters that there should be, given the current ones.
pub fn choose_voters(members: &[Candidate], current: &BTreeSet<u64>) -> BTreeSet<u64> {
    let alive: Vec<&Candidate> = members.iter().filter(|member| member.alive).collect();
    let live_voters = alive.iter().filter(|member| current.contains(&member.id)).count();
    if live_voters * 2 <= current.len() {
        return current.clone();
    }
    let wanted = match alive.len() {
        VOTERS_MAX.. => VOTERS_MAX,
        3.. => 3,
        // Two voters are worse than one: the loss of either one stops both.
        _ if current.len() == 2 => 1,
        _ => return current.clone(),
    };
    let mut ranked = alive;
    ranked.sort_by_key(|member| (member.witness, !current.contains(&member.id), member.id));
    let mut chosen: Vec<u64> = ranked.iter().map(|member| member.id).collect();
    chosen.dedup();
    chosen.into_iter().take(wanted).collect()
}

#[cfg(test)]
mod tests;
