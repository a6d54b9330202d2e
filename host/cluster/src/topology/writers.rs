//! Writers that must be alone: a producer with a name, and a command that compares its rows with
//! the ticks of a table.
//!
//! The index of the entry that admits a writer is its fencing token. Its lanes begin with the
//! token, and owners take their ticks only while the view has it.
//!
//! The position of a name counts within a *session*, such as a trading day. A later session starts
//! at position zero under a new producer id, so none of its ticks can pass for a replayed one.

use super::{Placement, Refused, Topology};
use crate::replay::EarlierVersions;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use zepto_abi::{Epoch, PartitionId, ProducerId};
use zepto_core::limits::{
    FIRST_SEQUENCE_MAX, POSITION_NUMBERS_MAX, PRODUCER_NAME_BYTES_MAX, PRODUCER_NAMES_MAX,
    TABLES_MAX,
};
use zepto_core::version::Version;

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

    /// Checks its name or its table.
    ///
    /// # Errors
    /// The rule that it breaks.
    pub fn check(&self) -> Result<(), Refused> {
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

/// The holder of a name, with what the log keeps beside it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedWriter {
    /// The holder.
    pub writer: Writer,
    /// The session in which its position counts.
    pub session: u64,
    /// The identity that has the name, if any.
    pub identity: Option<String>,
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
    /// As [`Self::Take`], which takes a name in session zero. An earlier session than the name has
    /// is refused.
    TakeInSession {
        /// The name.
        scope: Scope,
        /// As for [`Self::Take`].
        seen: Epoch,
        /// The session.
        session: u64,
    },
    /// Gives the holder's name to another identity.
    HandOver {
        /// The name of that identity.
        identity: String,
    },
}

/// What a step takes.
#[derive(Clone, Copy, Debug)]
pub struct Taking<'a> {
    /// The scope.
    pub scope: &'a Scope,
    /// See [`WriterStep::Take`].
    pub seen: Epoch,
    /// The session of a name; zero for a lease.
    pub session: u64,
}

impl WriterStep {
    /// Whether shards need a new view after this step.
    pub fn changes_tokens(&self) -> bool {
        self.taking().is_some() || *self == Self::End
    }

    /// What the step takes, if anything.
    pub fn taking(&self) -> Option<Taking<'_>> {
        match *self {
            Self::Take { ref scope, seen } => Some(Taking { scope, seen, session: 0 }),
            Self::TakeInSession { ref scope, seen, session } => {
                Some(Taking { scope, seen, session })
            }
            Self::Renew | Self::Keep { .. } | Self::End | Self::HandOver { .. } => None,
        }
    }

    /// The first version that knows this step.
    pub fn since(&self) -> Version {
        match self {
            Self::Take { .. } | Self::Renew | Self::Keep { .. } | Self::End => Version::WRITERS,
            Self::TakeInSession { .. } | Self::HandOver { .. } => Version::CHECKS,
        }
    }
}

/// All writers, in the order of their tokens.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Writers {
    all: Vec<(Writer, Numbers)>,
    /// The sessions above zero, by the id of their producer. A snapshot of the log has them apart,
    /// because released programs fix the bytes of the rest.
    #[serde(skip)]
    pub sessions: BTreeMap<ProducerId, u64>,
}

impl Writers {
    /// The writers.
    pub fn iter(&self) -> impl Iterator<Item = &Writer> {
        self.all.iter().map(|(writer, _)| writer)
    }

    /// A holder, unless it has ended or was fenced.
    pub fn get(&self, holder: u64) -> Option<&(Writer, Numbers)> {
        self.all.iter().find(|(writer, _)| writer.holder == holder)
    }

    /// The last holder of a scope.
    pub fn of_scope(&self, scope: &Scope) -> Option<&(Writer, Numbers)> {
        self.all.iter().find(|(writer, _)| writer.scope == *scope)
    }

    /// The session in which a writer's position counts.
    pub fn session(&self, writer: &Writer) -> u64 {
        self.sessions.get(&writer.producer).copied().unwrap_or(0)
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
        self.all.iter().try_for_each(|(writer, numbers)| {
            writer.scope.check().and_then(|()| check_numbers(numbers, placement))
        })
    }

    fn apply(
        &mut self,
        epoch: Epoch,
        holder: u64,
        step: &WriterStep,
        placement: &mut Placement,
    ) -> Result<(), Refused> {
        let place = self.iter().position(|writer| writer.holder == holder);
        if let Some(taking) = step.taking().filter(|_| place.is_none()) {
            self.take(epoch, holder, taking)?;
        }
        match (step, place) {
            (WriterStep::Renew, Some(at)) => self.all[at].0.renewed = epoch,
            (WriterStep::Keep { position, numbers }, Some(at)) => {
                self.keep(at, *position, numbers, placement)?;
            }
            (WriterStep::End, Some(at)) => {
                let (ended, _) = self.all.remove(at);
                self.sessions.remove(&ended.producer);
            }
            _ => {}
        }
        if step.changes_tokens() {
            placement.tokens = self.tokens();
        }
        Ok(())
    }

    fn take(&mut self, token: Epoch, holder: u64, taking: Taking<'_>) -> Result<(), Refused> {
        let Taking { scope, seen, session } = taking;
        scope.check()?;
        let current = self.of_scope(scope).map_or(0, |(writer, _)| self.session(writer));
        if session < current {
            return Err(Refused::Invalid(format!(
                "the producer has begun session {current}, so session {session} is over; open it \
                 in session {current} or a later one"
            )));
        }
        if session > 0 && !scope.is_name() {
            return Err(Refused::Invalid("only a named producer has sessions".into()));
        }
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
        let earlier = self.all.extract_if(.., |(other, _)| other.scope.excludes(scope)).last();
        let scope = scope.clone();
        let producer = ProducerId(holder);
        let first = Writer { scope, holder, token, renewed: token, producer, position: 0 };
        match earlier {
            Some((Writer { producer, position, .. }, numbers)) if session == current => {
                self.all.push((Writer { producer, position, ..first }, numbers));
            }
            _ => {
                if let Some((ended, _)) = earlier {
                    self.sessions.remove(&ended.producer);
                }
                self.sessions.extend((session > 0).then_some((producer, session)));
                self.all.push((first, Numbers::new()));
            }
        }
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
        let total: usize = self.all.iter().map(|(_, numbers)| numbers.len()).sum();
        let (writer, numbers) = &mut self.all[at];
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

impl Topology {
    /// The holders of all names.
    pub fn named_writers(&self) -> impl Iterator<Item = NamedWriter> {
        self.writers.iter().filter(|writer| writer.scope.is_name()).map(|writer| NamedWriter {
            writer: writer.clone(),
            session: self.writers.session(writer),
            identity: self.claims.identity(writer.producer).map(str::to_owned),
        })
    }

    /// Applies the step of a writer, and keeps what the log knows about its producer up to date.
    pub(super) fn step_writer(
        &mut self,
        epoch: Epoch,
        holder: u64,
        step: &WriterStep,
    ) -> Result<(), Refused> {
        let earlier = step.taking().and_then(|taking| self.writers.of_scope(taking.scope));
        let earlier = earlier.map(|(writer, _)| writer.producer);
        self.writers.apply(epoch, holder, step, &mut self.placement)?;
        if self.version >= Version::CHECKS {
            Arc::make_mut(&mut self.placement.unkept).follow(epoch, holder, step, &self.writers);
        }
        let named = self.writers.get(holder).filter(|(writer, _)| writer.scope.is_name());
        let Some(producer) = named.map(|(writer, _)| writer.producer) else { return Ok(()) };
        match (step, earlier) {
            (WriterStep::HandOver { identity }, _) => self.claims.assign(epoch, producer, identity),
            // A name stays with its identity, also if an operator begins its next session.
            (WriterStep::TakeInSession { .. }, Some(earlier)) => {
                self.claims.inherit(earlier, producer);
                Ok(())
            }
            _ => Ok(()),
        }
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
    use crate::topology::{Applied, Command};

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
        log.0.version = Version::NEWEST;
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

    fn in_session(session: u64) -> WriterStep {
        WriterStep::TakeInSession { scope: Scope::Name("a".into()), seen: Epoch(99), session }
    }

    #[test]
    fn later_session_starts_at_zero_under_a_new_id_and_ends_earlier_ones() {
        let mut log = Log::new();
        log.0.version = Version::NEWEST;
        assert_eq!(log.step(7, in_session(1)), Ok(Some(0)));
        assert_eq!(log.step(7, keep(20, 0)), Ok(Some(20)));
        assert_eq!(log.step(8, in_session(1)), Ok(Some(20)));
        assert_eq!(log.step(9, in_session(2)), Ok(Some(0)));
        assert_eq!(log.step(8, keep(30, 0)), Ok(None));
        assert!(log.step(10, in_session(1)).is_err() && log.step(10, name("a", 99)).is_err());
        assert_eq!(Vec::from_iter(log.0.placement.tokens.values()), [&ProducerId(9)]);
        assert_eq!(log.0.writers.get(9).unwrap().1, Numbers::new());
        assert_eq!(log.step(9, WriterStep::End), Ok(None));
        assert_eq!(log.0.writers, Writers::default());
    }

    #[test]
    fn name_stays_with_the_identity_that_it_was_handed_to() {
        let mut log = Log::new();
        log.0.version = Version::NEWEST;
        log.0.claim(Epoch(1), ProducerId(7), "old").unwrap();
        log.step(7, in_session(1)).unwrap();
        log.step(7, WriterStep::HandOver { identity: "new".into() }).unwrap();
        log.0.claim(Epoch(4), ProducerId(8), "operator").unwrap();
        log.step(8, in_session(2)).unwrap();
        assert_eq!(log.0.claims.identity(ProducerId(8)), Some("new"));
        assert!(log.step(8, WriterStep::HandOver { identity: String::new() }).is_err());
    }
}
