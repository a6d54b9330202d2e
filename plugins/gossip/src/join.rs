//! Decides which nodes this node asks for admission, and when: often while it is alone, and rarely
//! afterwards. The rare requests reunite the halves of a cluster after a network partition.

use crate::pauses::doubled;
use core::net::SocketAddr;
use core::time::Duration;
use rand::Rng;
use rand::seq::SliceRandom;

/// Maximum pause while the node is alone, and the usual pause afterwards, in intervals.
const PAUSE_INTERVALS_MAX: u64 = 30;
/// Maximum number of addresses that a lone node contacts at a time, from each list.
const CONTACTS_MAX: usize = 8;

/// The time of the next attempt.
#[derive(Debug)]
pub struct Join {
    seeds: Vec<SocketAddr>,
    interval: u64,
    is_alone: bool,
    /// Attempts since the node was last found to be alone.
    attempts: usize,
    at: u64,
}

impl Join {
    /// Creates the state of a lone node, which contacts others at once.
    pub fn new(seeds: Vec<SocketAddr>, interval: Duration, now: u64) -> Self {
        let interval = interval.as_nanos() as u64;
        Self { seeds, interval, is_alone: true, attempts: 0, at: now }
    }

    /// Whether no other node knows this one.
    #[cfg(test)]
    pub fn is_alone(&self) -> bool {
        self.is_alone
    }

    /// Whether there are no seeds.
    pub fn has_no_seeds(&self) -> bool {
        self.seeds.is_empty()
    }

    /// The time of the next attempt.
    pub fn at(&self) -> u64 {
        self.at
    }

    /// Another node has admitted this one.
    pub fn joined(&mut self, now: u64) {
        self.is_alone = false;
        self.at = now.saturating_add(PAUSE_INTERVALS_MAX * self.interval);
    }

    /// This node needs admission again: all other nodes are gone, or they consider it down.
    pub fn restart(&mut self, now: u64) {
        self.is_alone = true;
        self.attempts = 0;
        self.at = now;
    }

    /// Schedules an attempt for now.
    pub fn attempt_now(&mut self, now: u64) {
        self.at = now;
    }

    /// Returns the addresses to contact now. The list is empty before the next attempt is due.
    pub fn take_contacts(
        &mut self,
        now: u64,
        known: &[SocketAddr],
        random: &mut impl Rng,
    ) -> Vec<SocketAddr> {
        if now < self.at {
            return Vec::new();
        }
        let longest = PAUSE_INTERVALS_MAX * self.interval;
        let growing = doubled(self.interval, longest, self.attempts);
        let (count, pause) = if self.is_alone { (CONTACTS_MAX, growing) } else { (1, longest) };
        self.attempts = self.attempts.saturating_add(1);
        // 80 to 120 percent, so that nodes that start together do not send together.
        let percent = 80 + random.next_u64() % 41;
        self.at = now.saturating_add(pause / 100 * percent);
        let mut choose = |addresses: &[SocketAddr]| {
            let mut addresses = addresses.to_vec();
            let (chosen, _) = addresses.partial_shuffle(random, count);
            chosen.to_vec()
        };
        let mut contacts = [choose(&self.seeds), choose(known)].concat();
        contacts.sort_unstable();
        contacts.dedup();
        contacts
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng;
    use rand::rngs::Xoshiro256PlusPlus;

    const SECOND: u64 = 1_000_000_000;

    fn addresses(count: u16) -> Vec<SocketAddr> {
        (1..=count).map(|port| SocketAddr::from(([10, 0, 0, 1], port))).collect()
    }

    #[test]
    fn pauses_grow_while_alone() {
        let mut random = Xoshiro256PlusPlus::seed_from_u64(1);
        let mut join = Join::new(addresses(2), Duration::from_secs(1), 0);
        let mut now = 0;
        let mut seconds = Vec::new();
        for _ in 0..8 {
            assert_eq!(join.take_contacts(now, &[], &mut random), addresses(2));
            assert!(
                join.take_contacts(now, &[], &mut random).is_empty(),
                "the next attempt is not due"
            );
            seconds.push((join.at() - now) as f64 / SECOND as f64);
            now = join.at();
        }
        for (pause, wanted) in seconds.iter().zip([1.0, 2.0, 4.0, 8.0, 16.0, 30.0, 30.0, 30.0]) {
            assert!((wanted * 0.79..=wanted * 1.21).contains(pause), "{seconds:?}");
        }
        join.restart(now);
        assert_eq!(join.take_contacts(now, &[], &mut random).len(), 2);
        assert!(join.at() - now <= 2 * SECOND);
    }

    #[test]
    fn joined_node_contacts_few() {
        let mut random = Xoshiro256PlusPlus::seed_from_u64(1);
        let mut join = Join::new(addresses(3), Duration::from_secs(1), 0);
        join.joined(5);
        assert_eq!(join.at(), 5 + 30 * SECOND);
        let others = [SocketAddr::from(([10, 0, 0, 2], 1)), SocketAddr::from(([10, 0, 0, 2], 2))];
        for _ in 0..5 {
            let now = join.at();
            let contacts = join.take_contacts(now, &others, &mut random);
            assert_eq!(contacts.len(), 2);
            assert!(addresses(3).contains(&contacts[0]) && others.contains(&contacts[1]));
            assert!((24 * SECOND..=36 * SECOND).contains(&(join.at() - now)));
        }
    }

    #[test]
    fn lone_node_contacts_all_seeds() {
        let mut random = Xoshiro256PlusPlus::seed_from_u64(1);
        let mut join = Join::new(addresses(40), Duration::from_secs(1), 0);
        let mut contacts = Vec::new();
        for _ in 0..50 {
            let round = join.take_contacts(join.at(), &[], &mut random);
            assert_eq!(round.len(), CONTACTS_MAX);
            contacts.extend(round);
        }
        contacts.sort_unstable();
        contacts.dedup();
        assert_eq!(contacts, addresses(40));
    }
}
