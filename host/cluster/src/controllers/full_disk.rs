//! A node whose disk is full hands its copies to the others, and takes its share again when it has
//! room. Meanwhile it is a leaving member, which goes on voting and answering.

use crate::recovery::disks::DiskState;
use crate::topology::{Command, Member, MemberState, Placement};
pub use zepto_core::journaled::Space;

/// The controller of one incarnation of a node.
#[derive(Debug, Default)]
pub struct FullDisk {
    /// The bytes that the journal had when the node decided to leave. Giving up its copies frees
    /// them, which is no reason to take the copies back.
    needed: Option<u64>,
}

impl FullDisk {
    /// Whether the node has left because of its disk.
    pub fn has_left(&self) -> bool {
        self.needed.is_some()
    }

    /// What a node that is not stopping has to propose.
    pub fn step(&mut self, placement: &Placement, me: &Member, space: Space) -> Option<Command> {
        let node = me.id;
        let incarnation = me.incarnation;
        let takers = placement.members.iter().filter(|other| {
            let disk = placement.recovery.disks.get(&other.id);
            other.id != node
                && other.can_hold()
                && disk.is_none_or(|it| it.state == DiskState::Sound)
        });
        let has_takers = takers.count() >= usize::from(placement.copies);
        match me.state {
            MemberState::Active => {
                self.needed = (space.is_full && has_takers).then_some(space.used);
                self.needed.map(|_| Command::Leave { node, incarnation })
            }
            MemberState::Leaving if !placement.drained.contains(&node) => {
                let fits = space.used.saturating_add(space.spare) >= self.needed?;
                let stays = !space.is_full && (fits || !has_takers);
                stays.then_some(Command::Stay { node, incarnation })
            }
            _ => None,
        }
    }
}
