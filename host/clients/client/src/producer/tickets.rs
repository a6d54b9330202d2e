//! The outcomes of single ticks. A ticket is the number of a tick among all that the producer has
//! taken. Only the last ones are remembered.

use zepto_core::Refusal;
use zepto_core::limits::TICKETS_KEPT;

/// What happened to a tick.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Not known yet: the tick is in a lane, or waits for an owner.
    Waiting,
    /// Stored, with the requested durability.
    Acknowledged,
    /// Not stored.
    Refused(Refusal),
    /// The ticket is too old, or was never issued.
    Forgotten,
}

const WAITING: u16 = 0;
const ACKNOWLEDGED: u16 = 1;
/// The code of a refusal is added to it.
const REFUSED: u16 = 2;

/// The outcomes of the last tickets.
#[derive(Debug)]
pub(super) struct Tickets {
    outcomes: Box<[u16]>,
    /// The first and the last ticket that were issued.
    first: u64,
    last: u64,
}

impl Tickets {
    /// The first ticket is the one after `accepted`.
    pub fn new(accepted: u64) -> Self {
        let outcomes = vec![WAITING; TICKETS_KEPT].into_boxed_slice();
        Self { outcomes, first: accepted + 1, last: accepted }
    }

    #[inline]
    pub fn issue(&mut self, ticket: u64) {
        self.last = ticket;
        self.set(ticket, WAITING);
    }

    #[inline]
    pub fn acknowledge(&mut self, ticket: u64) {
        self.note(ticket, ACKNOWLEDGED);
    }

    pub fn refuse(&mut self, ticket: u64, reason: Refusal) {
        self.note(ticket, REFUSED + reason.code());
    }

    pub fn outcome(&self, ticket: u64) -> Outcome {
        if !self.is_kept(ticket) {
            return Outcome::Forgotten;
        }
        match self.outcomes[place(ticket)] {
            WAITING => Outcome::Waiting,
            ACKNOWLEDGED => Outcome::Acknowledged,
            code => {
                Outcome::Refused(Refusal::from_code(code - REFUSED).unwrap_or(Refusal::Malformed))
            }
        }
    }

    fn is_kept(&self, ticket: u64) -> bool {
        ticket >= self.first && ticket <= self.last && self.last - ticket < TICKETS_KEPT as u64
    }

    fn note(&mut self, ticket: u64, outcome: u16) {
        // A newer ticket may have taken its place.
        if self.is_kept(ticket) {
            self.set(ticket, outcome);
        }
    }

    #[inline]
    fn set(&mut self, ticket: u64, outcome: u16) {
        self.outcomes[place(ticket)] = outcome;
    }
}

#[inline]
fn place(ticket: u64) -> usize {
    ticket as usize & (TICKETS_KEPT - 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_outcomes_are_kept() {
        let mut tickets = Tickets::new(10);
        assert_eq!(tickets.outcome(10), Outcome::Forgotten, "before tickets were kept");
        assert_eq!(tickets.outcome(11), Outcome::Forgotten, "not issued yet");
        for ticket in 11..=13 {
            tickets.issue(ticket);
        }
        tickets.acknowledge(11);
        tickets.refuse(12, Refusal::LimitReached);
        assert_eq!(tickets.outcome(11), Outcome::Acknowledged);
        assert_eq!(tickets.outcome(12), Outcome::Refused(Refusal::LimitReached));
        assert_eq!(tickets.outcome(13), Outcome::Waiting);
        for ticket in 14..14 + TICKETS_KEPT as u64 {
            tickets.issue(ticket);
        }
        tickets.acknowledge(13);
        assert_eq!(tickets.outcome(13), Outcome::Forgotten);
        assert_eq!(tickets.outcome(13 + TICKETS_KEPT as u64), Outcome::Waiting);
    }
}
