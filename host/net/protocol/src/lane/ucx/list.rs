//! The open lanes of a node that uses UCX, also those that go over TCP, for its status and metrics.

use std::sync::{Arc, Mutex, OnceLock, Weak};
use zepto_core::lock::Lock;
use zepto_transport::mailbox::Supervisor;
use zepto_transport::ucx::Way;

/// Who is at the other end of a lane.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// The node of this name gets copies from here.
    Replica(String),
    /// The node of this name owns the ticks.
    Owner(String),
    /// A client that sends ticks.
    Producer,
    /// A client that gets ticks.
    Subscriber,
}

struct Entry {
    role: Role,
    way: OnceLock<Way>,
}

/// A list of lanes. Clones are the same list.
#[derive(Clone, Default)]
pub struct LaneList(Arc<Mutex<Vec<Weak<Entry>>>>);

/// A lane is in its list until this is dropped.
pub struct Listed(Arc<Entry>);

impl LaneList {
    /// Adds a lane. It goes over TCP unless [`Listed::set`] follows.
    pub fn add(&self, role: Role) -> Listed {
        let entry = Arc::new(Entry { role, way: OnceLock::new() });
        let mut all = self.0.locked();
        all.retain(|entry| entry.strong_count() > 0);
        all.push(Arc::downgrade(&entry));
        Listed(entry)
    }

    /// The lanes, each with the way in which UCX carries its ticks; `None` is TCP.
    pub fn all(&self) -> Vec<(Role, Option<Way>)> {
        let describe = |entry: Arc<Entry>| (entry.role.clone(), entry.way.get().copied());
        self.0.locked().iter().filter_map(Weak::upgrade).map(describe).collect()
    }
}

impl Listed {
    /// Sets the way of a lane over UCX.
    pub fn set(&self, way: Way) {
        self.0.way.get_or_init(|| way);
    }

    pub(super) fn is_client(&self) -> bool {
        matches!(self.0.role, Role::Producer | Role::Subscriber)
    }
}

/// A lane owns its supervisors, so this one stays listed until the lane is dropped.
impl Supervisor for Listed {
    fn has_ended(&self) -> bool {
        false
    }
}
