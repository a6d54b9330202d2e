//! A plan with what was added to it since version 1.0.

use crate::plan::{Move, Plan};
use crate::read::{Fields, Malformed, Message};
use crate::write::Writer;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::mem::offset_of;
use zepto_abi::plugin::{self as abi, MSG_PLAN};

/// A move in a [`Schedule`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ScheduledMove {
    /// The partition's number.
    pub partition: u64,
    /// The old owner, as an index into the nodes of the request.
    pub from: u32,
    /// The node that gets it, as an index into the nodes of the request.
    pub to: u32,
    /// Moves with a higher priority go first.
    pub priority: u32,
    /// What `to` gets: `ROLE_OWNER` or `ROLE_COPY`.
    pub role: u32,
    /// Moves of the same group change owners together, or not at all; 0 without a group.
    pub group: u32,
    /// The move begins at this time or later: ns since 1970, UTC.
    pub not_before_ns: u64,
}

/// A plan, and when and how to carry it out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Schedule {
    /// The index in the request.
    pub index: u64,
    /// The moves.
    pub moves: Vec<ScheduledMove>,
    /// The host asks again after this time; 0: only when something changes.
    pub ask_again_ns: u64,
    /// Moves that a node may carry out at a time; 0 for the host's default.
    pub parallel: u32,
    /// A reason for operators, at most 256 bytes.
    pub why: String,
}

/// What happens to the partitions that no move of a plan names. Hosts before ABI 1.4 ignore it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(u32)]
pub enum Rest {
    /// As [`Self::Copies`] for a plan whose moves all begin at once. As [`Self::Stays`] for a plan
    /// without moves, or with one that waits.
    #[default]
    Unspecified = abi::REST_UNSPECIFIED,
    /// They stay where they are.
    Stays = abi::REST_STAYS,
    /// The built-in policy places them.
    Balanced = abi::REST_BALANCED,
    /// Their owners stay, and the built-in policy evens out their copies.
    Copies = abi::REST_COPIES,
}

impl Rest {
    /// Reads it from a plan of any version.
    ///
    /// # Errors
    /// The bytes are not a plan, or the value is unknown.
    pub fn read(bytes: &[u8]) -> Result<Self, Malformed> {
        match Message::expect(bytes, MSG_PLAN)?.u32(offset_of!(abi::Plan, rest)) {
            abi::REST_UNSPECIFIED => Ok(Self::Unspecified),
            abi::REST_STAYS => Ok(Self::Stays),
            abi::REST_BALANCED => Ok(Self::Balanced),
            abi::REST_COPIES => Ok(Self::Copies),
            other => Err(Malformed::Flags(other)),
        }
    }

    /// What it means for a plan with these moves; never [`Self::Unspecified`].
    #[must_use]
    pub fn beside(self, moves: &[ScheduledMove]) -> Self {
        let moves_now = !moves.is_empty() && moves.iter().all(|one| one.not_before_ns == 0);
        match self {
            Self::Unspecified if moves_now => Self::Copies,
            Self::Unspecified => Self::Stays,
            said => said,
        }
    }
}

impl From<Move> for ScheduledMove {
    fn from(one: Move) -> Self {
        let Move { partition, from, to, priority } = one;
        Self { partition, from, to, priority, ..Self::default() }
    }
}

impl From<Plan> for Schedule {
    fn from(plan: Plan) -> Self {
        let moves = plan.moves.into_iter().map(ScheduledMove::from).collect();
        Self { index: plan.index, moves, ..Self::default() }
    }
}

impl ScheduledMove {
    pub(crate) fn read(fields: Fields<'_>) -> Result<Self, Malformed> {
        let flags = fields.u32(offset_of!(abi::Move, flags));
        if flags != 0 {
            return Err(Malformed::Flags(flags));
        }
        Ok(Self {
            partition: fields.u64(offset_of!(abi::Move, partition)),
            from: fields.u32(offset_of!(abi::Move, from)),
            to: fields.u32(offset_of!(abi::Move, to)),
            priority: fields.u32(offset_of!(abi::Move, priority)),
            role: fields.u32(offset_of!(abi::Move, role)),
            group: fields.u32(offset_of!(abi::Move, group)),
            not_before_ns: fields.u64(offset_of!(abi::Move, not_before_ns)),
        })
    }

    /// Writes a list of moves, to which the field at `list` leads.
    pub(crate) fn write_all(moves: &[Self], writer: &mut Writer, list: usize) {
        let stride = size_of::<abi::Move>();
        let first = writer.list(list, moves.len(), stride);
        for (i, one) in moves.iter().enumerate() {
            let at = first + i * stride;
            writer.u64(at + offset_of!(abi::Move, partition), one.partition);
            writer.u32(at + offset_of!(abi::Move, from), one.from);
            writer.u32(at + offset_of!(abi::Move, to), one.to);
            writer.u32(at + offset_of!(abi::Move, priority), one.priority);
            writer.u32(at + offset_of!(abi::Move, role), one.role);
            writer.u32(at + offset_of!(abi::Move, group), one.group);
            writer.u64(at + offset_of!(abi::Move, not_before_ns), one.not_before_ns);
        }
    }
}

impl Schedule {
    /// Reads a plan of any version with at most `most` moves.
    ///
    /// # Errors
    /// The bytes are not a plan, or there are more moves.
    pub fn read(bytes: &[u8], most: u32) -> Result<Self, Malformed> {
        let fields = Message::expect(bytes, MSG_PLAN)?;
        let moves = fields.list(offset_of!(abi::Plan, moves), most)?;
        Ok(Self {
            index: fields.u64(offset_of!(abi::Plan, index)),
            moves: moves.iter().map(ScheduledMove::read).collect::<Result<_, _>>()?,
            ask_again_ns: fields.u64(offset_of!(abi::Plan, ask_again_ns)),
            parallel: fields.u32(offset_of!(abi::Plan, parallel)),
            why: fields.text(offset_of!(abi::Plan, why))?.to_string(),
        })
    }

    /// Writes the plan.
    pub fn write(&self) -> Vec<u8> {
        self.write_with(Rest::Unspecified)
    }

    /// Writes the plan, and what happens to the other partitions.
    pub fn write_with(&self, rest: Rest) -> Vec<u8> {
        let mut writer = Writer::new(MSG_PLAN, size_of::<abi::Plan>());
        writer.u32(offset_of!(abi::Plan, rest), rest as u32);
        writer.u64(offset_of!(abi::Plan, index), self.index);
        writer.u64(offset_of!(abi::Plan, ask_again_ns), self.ask_again_ns);
        writer.u32(offset_of!(abi::Plan, parallel), self.parallel);
        writer.bytes(offset_of!(abi::Plan, why), self.why.as_bytes());
        ScheduledMove::write_all(&self.moves, &mut writer, offset_of!(abi::Plan, moves));
        writer.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schedule_survives_round_trip() {
        let one = ScheduledMove {
            partition: 9,
            from: 0,
            to: 1,
            priority: 3,
            role: abi::ROLE_COPY,
            group: 2,
            not_before_ns: 1 << 60,
        };
        let schedule = Schedule {
            index: 5,
            moves: alloc::vec![one; 2],
            ask_again_ns: 7,
            parallel: 4,
            why: "hot".into(),
        };
        assert_eq!(Rest::read(&schedule.write()), Ok(Rest::Unspecified));
        assert_eq!(Rest::read(&schedule.write_with(Rest::Balanced)), Ok(Rest::Balanced));
        assert_eq!(Schedule::read(&schedule.write(), 2), Ok(schedule));
    }

    #[test]
    fn copies_follow_only_a_plan_that_moves_now() {
        let now = ScheduledMove::default();
        let later = ScheduledMove { not_before_ns: 1, ..now };
        assert_eq!(Rest::Unspecified.beside(&[now]), Rest::Copies);
        assert_eq!(Rest::Unspecified.beside(&[]), Rest::Stays);
        assert_eq!(Rest::Unspecified.beside(&[now, later]), Rest::Stays);
        assert_eq!(Rest::Stays.beside(&[now]), Rest::Stays);
    }

    /// Plugins that were built for version 1.0 send shorter plans.
    #[test]
    fn plan_of_first_version_is_a_schedule() {
        let one = Move { partition: 9, from: 0, to: 1, priority: 3 };
        let plan = Plan { index: 5, moves: alloc::vec![one; 2] };
        assert_eq!(Schedule::read(&plan.write(), 2), Ok(Schedule::from(plan)));
    }
}
