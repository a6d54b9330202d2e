//! Writers that must be alone: a producer with a name, and a command that compares its rows with
//! the ticks of a table.
//!
//! The index of the entry that admits a writer is its fencing token. Its lanes begin with the
//! token, and owners take their ticks only while the view has it.

use super::{Placement, Refused};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use zepto_abi::{Epoch, PartitionId, ProducerId};
use zepto_core::limits::{
    FIRST_SEQUENCE_MAX, POSITION_NUMBERS_MAX, PRODUCER_NAME_BYTES_MAX, PRODUCER_NAMES_MAX,
    TABLES_MAX,
};

/// The valid tokens, each with the id of its producer.
pub type Tokens = BTreeMap<Epoch, ProducerId>;

/// What only one writer may have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Scope {
    /// The name of a producer. It stays until it is forgotten.
    Name(String),
    /// The lease to compare rows with one table, or with all tables. Its holder has to renew it.
    #[serde(rename = "Turn")]
    Lease(Option<u16>),
}

impl Scope {
    /// Whether two writers exclude each other.
    pub fn excludes(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Lease(None), Self::Lease(_)) | (Self::Lease(_), Self::Lease(None)) => true,
            _ => self == other,
        }
    }

    pub(super) fn is_name(&self) -> bool {
        matches!(self, Self::Name(_))
    }

    fn check(&self) -> Result<(), Refused> {
        match self {
            Self::Name(name)
                if !(1..=PRODUCER_NAME_BYTES_MAX).contains(&name.len())
                    || name.contains(char::is_control) =>
            {
                Err(Refused::Invalid(format!(
                    "the name of a producer has 1 to {PRODUCER_NAME_BYTES_MAX} bytes, and no \
                     control characters"
                )))
            }
            Self::Lease(Some(TABLES_MAX..)) => {
                Err(Refused::Invalid(format!("a table is a number below {TABLES_MAX}")))
            }
            _ => Ok(()),
        }
    }
}

/// The holder of a scope.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Writer {
    /// The scope.
    pub scope: Scope,
    /// Random bits that identify the holder.
    pub holder: u64,
    /// Its fencing token.
    pub token: Epoch,
    /// The index at which it was admitted, or has last renewed its lease.
    pub renewed: Epoch,
    /// The id under which all holders of a name send.
    pub producer: ProducerId,
    /// The position in its source up to which all ticks are synced; zero before the first one.
    pub position: u64,
}

/// By partition: the sequence of a producer's last tick before its position.
pub type Numbers = BTreeMap<PartitionId, u64>;

/// A step of a writer. A repeated or late one changes nothing, nor does one of an earlier holder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WriterStep {
    /// Takes a scope from its holders.
    Take {
        /// The scope.
        scope: Scope,
        /// Nothing happens if a current holder was admitted or renewed after this index.
        seen: Epoch,
    },
    /// Shows that the holder still runs.
    Renew,
    /// Keeps a later position, after its ticks were synced.
    Keep {
        /// The position.
        position: u64,
        /// The numbers that have changed since the last kept position.
        numbers: Numbers,
    },
    /// Ends a lease, or forgets a name.
    End,
}

impl WriterStep {
    /// Whether shards need a new view after this step.
    pub fn changes_tokens(&self) -> bool {
        matches!(self, Self::Take { .. } | Self::End)
    }
}

/// All writers, in the order of their tokens.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Writers(Vec<(Writer, Numbers)>);

impl Writers {
    /// The writers.
    pub fn iter(&self) -> impl Iterator<Item = &Writer> {
        self.0.iter().map(|(writer, _)| writer)
    }

    /// A holder, unless it has ended or was fenced.
    pub fn get(&self, holder: u64) -> Option<&(Writer, Numbers)> {
        self.0.iter().find(|(writer, _)| writer.holder == holder)
    }

    /// The last holder of a scope.
    pub fn of_scope(&self, scope: &Scope) -> Option<&(Writer, Numbers)> {
        self.0.iter().find(|(writer, _)| writer.scope == *scope)
    }

    /// The valid fencing tokens, which shards get with the view.
    pub fn tokens(&self) -> Arc<Tokens> {
        Arc::new(self.iter().map(|writer| (writer.token, writer.producer)).collect())
    }

    /// Checks writers that come from a snapshot of the log.
    ///
    /// # Errors
    /// The tokens are out of order, or a scope or its numbers are invalid.
    pub fn check(&self, placement: &Placement) -> Result<(), Refused> {
        let tokens = self.iter().map(|writer| writer.token.0);
        if !tokens.chain([placement.index.saturating_add(1)]).is_sorted_by(|a, b| a < b) {
            return Err(Refused::Invalid("the tokens of writers are out of order".into()));
        }
        self.0.iter().try_for_each(|(writer, numbers)| {
            writer.scope.check().and_then(|()| check_numbers(numbers, placement))
        })
    }

    pub(super) fn apply(
        &mut self,
        epoch: Epoch,
        holder: u64,
        step: &WriterStep,
        placement: &mut Placement,
    ) -> Result<(), Refused> {
        let place = self.iter().position(|writer| writer.holder == holder);
        match (step, place) {
            (WriterStep::Take { scope, seen }, None) => self.take(epoch, holder, scope, *seen)?,
            (WriterStep::Renew, Some(at)) => self.0[at].0.renewed = epoch,
            (WriterStep::Keep { position, numbers }, Some(at)) => {
                self.keep(at, *position, numbers, placement)?;
            }
            (WriterStep::End, Some(at)) => drop(self.0.remove(at)),
            _ => {}
        }
        if step.changes_tokens() {
            placement.tokens = self.tokens();
        }
        Ok(())
    }

    fn take(
        &mut self,
        token: Epoch,
        holder: u64,
        scope: &Scope,
        seen: Epoch,
    ) -> Result<(), Refused> {
        scope.check()?;
        if self.iter().any(|other| other.scope.excludes(scope) && other.renewed > seen) {
            return Ok(());
        }
        let others =
            self.iter().filter(|other| other.scope.is_name() && other.scope != *scope).count();
        if scope.is_name() && others >= PRODUCER_NAMES_MAX {
            return Err(Refused::Invalid(format!(
                "the cluster has {PRODUCER_NAMES_MAX} names of producers, the maximum; remove old \
                 ones with `zepto-host producers --forget NAME`"
            )));
        }
        let earlier = self.0.extract_if(.., |(other, _)| other.scope.excludes(scope)).last();
        let (producer, position, numbers) = match earlier {
            Some((earlier, numbers)) => (earlier.producer, earlier.position, numbers),
            None => (ProducerId(holder), 0, Numbers::new()),
        };
        let scope = scope.clone();
        self.0.push((Writer { scope, holder, token, renewed: token, producer, position }, numbers));
        Ok(())
    }

    /// A position stays where it is if a partition may have lost ticks before they were synced. The
    /// next holder sends them again.
    fn keep(
        &mut self,
        at: usize,
        position: u64,
        changed: &Numbers,
        placement: &Placement,
    ) -> Result<(), Refused> {
        check_numbers(changed, placement)?;
        let total: usize = self.0.iter().map(|(_, numbers)| numbers.len()).sum();
        let (writer, numbers) = &mut self.0[at];
        if total + changed.keys().filter(|it| !numbers.contains_key(it)).count()
            > POSITION_NUMBERS_MAX
        {
            return Err(Refused::Invalid(format!(
                "the named producers together have ticks in more than {POSITION_NUMBERS_MAX} \
                 partitions; remove old ones with `zepto-host producers --forget NAME`"
            )));
        }
        let is_complete =
            |it: &PartitionId| placement.assignments[it.0 as usize].base_epoch <= writer.token;
        if position > writer.position && changed.keys().all(is_complete) {
            writer.position = position;
            numbers.extend(changed);
        }
        Ok(())
    }
}

fn check_numbers(numbers: &Numbers, placement: &Placement) -> Result<(), Refused> {
    match numbers
        .iter()
        .find(|(id, last)| placement.assignment(**id).is_none() || **last > FIRST_SEQUENCE_MAX)
    {
        Some((id, last)) => {
            Err(Refused::Invalid(format!("partition {id} cannot have tick {last}")))
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::{Applied, Command, Topology};

    struct Log(Topology);

    impl Log {
        fn new() -> Self {
            let mut topology = Topology::empty();
            topology.apply(1, 0, &Command::Bootstrap { cluster: 1, bits: 2, copies: 1 });
            Self(topology)
        }

        /// The position of the holder afterwards, if it is one.
        fn step(&mut self, holder: u64, step: WriterStep) -> Result<Option<u64>, Refused> {
            match self.0.apply(self.0.placement.index + 1, 0, &Command::Writer { holder, step }) {
                Applied::Refused(why) => Err(why),
                Applied::Changed(_) => Ok(self.0.writers.get(holder).map(|(it, _)| it.position)),
            }
        }
    }

    fn name(name: &str, seen: u64) -> WriterStep {
        WriterStep::Take { scope: Scope::Name(name.into()), seen: Epoch(seen) }
    }

    fn keep(position: u64, partition: u32) -> WriterStep {
        WriterStep::Keep { position, numbers: [(PartitionId(partition), position)].into() }
    }

    #[test]
    fn next_holder_gets_the_position_and_late_steps_change_nothing() {
        let mut log = Log::new();
        assert_eq!(log.step(7, name("a", 0)), Ok(Some(0)));
        assert_eq!(log.step(7, keep(20, 0)), Ok(Some(20)));
        assert_eq!(log.step(7, keep(10, 0)), Ok(Some(20)));
        assert_eq!(log.step(8, name("a", 2)), Ok(Some(20)));
        for late in [name("a", 0), keep(30, 0), WriterStep::End] {
            assert_eq!(log.step(7, late), Ok(None));
        }
        assert_eq!(*log.0.placement.tokens, [(Epoch(5), ProducerId(7))].into());
        log.0.placement.assignments[1].base_epoch = Epoch(6);
        assert_eq!(log.step(8, keep(40, 1)), Ok(Some(20)), "the partition has lost ticks");
        assert_eq!(log.step(8, keep(40, 2)), Ok(Some(40)));
        assert!(log.step(8, keep(50, 4)).is_err());
    }

    #[test]
    fn unkept_ticks_are_younger_than_the_position_before_unless_they_may_be_replayed() {
        let mut log = Log::new();
        log.0.version = zepto_core::version::Version::NEWEST;
        let mut since_after = |holder, step| {
            log.step(holder, step).unwrap();
            log.0.placement.unkept.since(ProducerId(7)).0
        };
        assert_eq!([name("a", 0), keep(1, 0), keep(2, 0)].map(|it| since_after(7, it)), [2, 2, 3]);
        assert_eq!(since_after(8, name("a", 9)), 3);
        assert!((3..35).all(|position| since_after(8, keep(position, 0)) == 3));
        assert_eq!([keep(35, 0), WriterStep::End].map(|it| since_after(8, it)), [37, 0]);
    }

    #[test]
    fn lease_that_was_renewed_is_not_taken() {
        let lease =
            |table, seen| WriterStep::Take { scope: Scope::Lease(table), seen: Epoch(seen) };
        let mut log = Log::new();
        assert_eq!(log.step(1, lease(Some(0), 0)), Ok(Some(0)));
        assert_eq!(log.step(2, lease(Some(1), 0)), Ok(Some(0)));
        assert_eq!(log.step(1, WriterStep::Renew), Ok(Some(0)));
        assert_eq!(log.step(3, lease(None, 3)), Ok(None));
        assert_eq!(log.step(3, lease(None, 4)), Ok(Some(0)));
        assert_eq!(log.0.placement.tokens.len(), 1);
    }

    #[test]
    fn full_cluster_refuses_only_new_names() {
        let mut log = Log::new();
        assert!(["", "a\n", &"a".repeat(129)].iter().all(|bad| log.step(1, name(bad, 0)).is_err()));
        for holder in 0..PRODUCER_NAMES_MAX as u64 {
            assert_eq!(log.step(holder, name(&holder.to_string(), 0)), Ok(Some(0)));
        }
        assert!(log.step(9_000, name("new", 0)).is_err());
        assert_eq!(log.step(9_000, name("3", 100)), Ok(Some(0)));
    }
}
