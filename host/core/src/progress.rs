//! Whether the agents of a node make progress. Only then does the node send heartbeats, so that a
//! node with a thread that hangs falls silent, and other nodes take over.

use crate::defect::Defect;

/// The rounds of all agents when each of them had last advanced.
#[derive(Clone, Debug, Default)]
pub struct Progress(Vec<u64>);

impl Progress {
    /// Takes the rounds of all agents so far. Returns whether each of them has advanced since the
    /// last time that all had.
    pub fn has_advanced(&mut self, rounds: Vec<u64>) -> bool {
        let mut pairs = rounds.iter().zip(&self.0);
        let stands = |(now, before): (&u64, &u64)| now == before;
        let is_watched = rounds.len() == self.0.len() && !Defect::StuckNodeIsHeard.planted();
        let is_stuck = is_watched && pairs.any(stands);
        if !is_stuck {
            self.0 = rounds;
        }
        !is_stuck
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_agent_must_advance() {
        let mut progress = Progress::default();
        assert!(progress.has_advanced(vec![1, 1]), "the first look");
        assert!(!progress.has_advanced(vec![2, 1]));
        assert!(!progress.has_advanced(vec![3, 1]), "one agent is not enough");
        assert!(progress.has_advanced(vec![3, 2]));
        assert!(!progress.has_advanced(vec![4, 2]));
    }
}
