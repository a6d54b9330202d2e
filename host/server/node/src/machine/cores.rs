//! The cores on which the threads of a node run, if its shards are pinned.
//!
//! A new thread inherits the cores of the thread that starts it. So the program starts the node on
//! threads that have entered [`CoreSet::beside`] its shards, and only the shards leave these cores.
//! A listed core need not be among those that the process has inherited: isolated cores never are.

use crate::config::{ConfigError, CoreList};
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use std::path::Path;
use std::{fs, io, thread};

/// The directory in which the system describes its cores.
const CORES: &str = "/sys/devices/system/cpu";

/// Why shards cannot run on the listed cores.
#[derive(Debug, thiserror::Error)]
enum CoreError {
    #[error("this machine has no core {0}; `lscpu -e` lists its cores")]
    Absent(usize),
    #[error(
        "this process may not run on core {core}: {source}; list another core, or add it to the \
         cpuset of the container or service"
    )]
    Forbidden { core: usize, source: io::Error },
    #[error(
        "shards on {0} leave no core for the other threads of the node; list fewer cores, or give \
         the process one more"
    )]
    NoneLeft(CoreList),
    #[error("cannot read those of the process: {0}")]
    Affinity(#[source] io::Error),
    #[error("cannot start a thread to try them: {0}")]
    Thread(#[source] io::Error),
    #[error("the thread that tries them panicked")]
    Panicked,
}

/// One or more cores for a thread.
#[derive(Clone, Copy, Debug)]
pub struct CoreSet(CpuSet);

impl CoreSet {
    /// The cores for all threads but the shards: those of this thread, without the listed ones.
    ///
    /// # Errors
    /// The process cannot run on a listed core, or no core is left.
    pub fn beside(shards: &CoreList) -> Result<Self, ConfigError> {
        let others = check_usable(shards).and_then(|()| {
            let own = sched_getaffinity(None);
            let own = own.map_err(|error| CoreError::Affinity(error.into()))?;
            Self(own)
                .filter(|core| !shards.numbers().contains(&core))
                .ok_or_else(|| CoreError::NoneLeft(shards.clone()))
        });
        others.map_err(|error| ConfigError::Value { key: "cores", text: error.to_string() })
    }

    /// One core of a [`CoreList`].
    pub(crate) fn only(core: usize) -> Self {
        let mut set = CpuSet::new();
        set.set(core);
        Self(set)
    }

    /// The number of cores.
    pub fn count(&self) -> usize {
        self.0.count() as usize
    }

    /// Keeps this thread on these cores, and the threads that it starts from now on.
    ///
    /// # Errors
    /// The process may use none of them.
    pub fn enter(&self) -> io::Result<()> {
        Ok(sched_setaffinity(None, &self.0)?)
    }

    /// Those of the cores that have the same NUMA node as `core`, if any has.
    pub(crate) fn near(self, core: usize) -> Option<Self> {
        self.near_in(Path::new(CORES), core)
    }

    fn near_in(self, cores: &Path, core: usize) -> Option<Self> {
        let entries = fs::read_dir(cores.join(format!("cpu{core}"))).into_iter().flatten();
        let mut nodes =
            entries.flatten().filter(|it| it.file_name().to_string_lossy().starts_with("node"));
        let list = nodes.find_map(|node| fs::read_to_string(node.path().join("cpulist")).ok());
        match list.and_then(|list| list.parse::<CoreList>().ok()) {
            Some(near) => self.filter(|core| near.numbers().contains(&core)),
            // A system without NUMA.
            None => Some(self),
        }
    }

    fn filter(mut self, keep: impl Fn(usize) -> bool) -> Option<Self> {
        (0..CpuSet::MAX_CPU).filter(|core| !keep(*core)).for_each(|core| self.0.unset(core));
        (self.count() > 0).then_some(self)
    }
}

/// Tries each core with a thread of its own: only the system knows what it allows.
fn check_usable(list: &CoreList) -> Result<(), CoreError> {
    let try_core = |&core: &usize| {
        CoreSet::only(core).enter().map_err(|error| {
            if Path::new(CORES).join(format!("cpu{core}")).exists() {
                CoreError::Forbidden { core, source: error }
            } else {
                CoreError::Absent(core)
            }
        })
    };
    thread::scope(|scope| {
        let try_all = || list.numbers().iter().try_for_each(try_core);
        let trying = thread::Builder::new().spawn_scoped(scope, try_all);
        let trying = trying.map_err(CoreError::Thread)?;
        trying.join().unwrap_or(Err(CoreError::Panicked))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn near_cores_share_the_numa_node() {
        let root = tempfile::tempdir().unwrap();
        for (node, list) in [("cpu1/node0", "0-1,4\n"), ("cpu3/node1", "2-3\n")] {
            fs::create_dir_all(root.path().join(node)).unwrap();
            fs::write(root.path().join(node).join("cpulist"), list).unwrap();
        }
        let mut others = CoreSet::only(0);
        others.0.set(5);
        let near = |core| others.near_in(root.path(), core).map(|near| near.0);
        assert_eq!(near(1), Some(CoreSet::only(0).0));
        assert_eq!(near(3), None);
        assert_eq!(near(7), Some(others.0), "the system names no NUMA node");
    }
}
