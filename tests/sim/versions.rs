//! Programs of two versions in one cluster. A restarted node gets the newer program, or the older
//! one while another node still runs it. No entry may be newer than a running program.

use super::world::World;
use zepto_cluster::controllers::upgrade::{Upgrade, upgrade};
use zepto_cluster::topology::{Command, Member};
use zepto_core::version::Version;

/// The version that the program of the next release knows.
const LATER: Version = Version(Version::NEWEST.0 + 1);

impl World {
    /// Chooses the program of a node that is about to start.
    pub(super) fn install(&mut self, node: usize) {
        if !self.plan.upgrades {
            return;
        }
        let mut others = self.machines.iter().enumerate().filter(|(other, _)| *other != node);
        let is_upgrading = others.any(|(_, machine)| machine.program == Version::NEWEST);
        let goes_back = is_upgrading && self.rng.chance(300_000);
        self.machines[node].program = if goes_back { Version::NEWEST } else { LATER };
    }

    /// Proposes the next cluster version once the programs of all members know it.
    pub(super) fn propose_upgrade(&mut self) {
        let known = |member: &Member| {
            let machine = &self.machines[member.id.0 as usize - 1];
            machine.holds_memory_of(member.incarnation).then_some(machine.program)
        };
        let version = self.log.version();
        let next = upgrade(version, LATER, self.log.placement(), known);
        if let (true, Upgrade::Ready(version)) = (self.plan.upgrades, next) {
            self.propose(Command::Upgrade { version });
        }
    }

    /// Checks that every running program can read an entry.
    ///
    /// # Panics
    /// If a program cannot read it. A real node would stop.
    pub(super) fn check_readable(&self, command: &Command) {
        for machine in self.machines.iter().filter(|machine| machine.process.is_some()) {
            let program = machine.program;
            assert!(
                command.is_known_to(program),
                "node {} has a program of version {program} and cannot read {command:?}",
                machine.id
            );
        }
    }
}
