//! The leader ends the automatic restore of partitions that have lost their ticks in a cluster
//! without files.

use super::world::World;
use zepto_cluster::recovery::files::Folder;
use zepto_cluster::recovery::restore::{Inputs, RestorePolicy, next};
use zepto_cluster::topology::Command;

impl World {
    /// Lets the leader decide about the automatic restore.
    pub(super) fn end_return(&mut self) {
        let members = self.log.placement().members.iter().filter(|member| member.takes_part());
        let input = Inputs {
            placement: self.log.placement(),
            folders: &members.map(|member| (member.id, Folder::default())).collect(),
            which: RestorePolicy::Stopped,
            is_new: false,
            is_patient: false,
            now_ms: self.wall_ms(),
        };
        if let Some(step) = next(&input) {
            self.propose(Command::AutoRestore(Box::new(step)));
        }
    }
}
