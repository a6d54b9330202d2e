//! What a schedule tests. A *focus* makes the faults of one mechanism more likely, so that a few
//! thousand short schedules find what a million random ones would miss.

/// The mechanism that a schedule tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Focus {
    /// Owners crash and are paused; replicas take over.
    Failover,
    /// Replicas crash, are paused, and are wrongly declared dead.
    Replicas,
    /// Views arrive late, out of order, or not at all.
    Views,
    /// Producers' lanes break and are opened again.
    Lanes,
    /// Refusals come faster than they are read.
    Refusals,
    /// The stores are too small.
    Overload,
    /// Partitions move to other owners with all their ticks.
    Moves,
    /// There is only one copy, and a crash loses it.
    OneCopy,
    /// A replica falls behind the others, and then its owner is lost.
    Laggards,
    /// Pauses of up to an hour.
    Sleep,
    /// All kinds of faults.
    Mixed,
    /// Nodes are stopped in an orderly way and started again, which loses nothing.
    Stops,
    /// A copy loses its lane while it becomes in sync, and then its owner is lost.
    Admissions,
    /// Programs that send feeds are killed, and continue at an earlier position.
    Feeds,
    /// Operators drain nodes, return them to service, and pause the balancing.
    Drains,
    /// Operators begin, cancel and undo jobs, and limit them.
    Jobs,
    /// Snapshots are written while nodes are lost and partitions move.
    Snapshots,
    /// Single threads of nodes stand still, while their other threads go on.
    Threads,
    /// Many readers ask for everything at once.
    Readers,
    /// Disks of snapshots and of the control log are full.
    Disks,
    /// Retention drops ticks while copies are filled, repaired and compared.
    Retention,
    /// Nodes save their ticks when they stop, and the ticks return. They have no journal, which
    /// would take the place of the return.
    Nights,
    /// All nodes are killed or lose power, and their disks fail.
    Journals,
    /// Programs subscribe and scan in the schedules of other focuses.
    Subscribers,
    /// All nodes end, and the checkpoints of several are damaged while they are off.
    Rot,
    /// Fills meet deletions, lost lanes and power cuts.
    Fills,
    /// Nodes evict ticks in the schedules of other focuses.
    History,
    /// Owners with history and three copies crash while one replica lags.
    Rewinds,
    /// The first symbol gets its id late, so that the log assigns partitions by itself.
    Blank,
    /// Disks get a size, and one is too small for the history of its node.
    Space,
}

impl Focus {
    /// Without a given focus, the seed picks one of these. A longer list would change the schedules
    /// by which planted defects are found.
    pub const DRAWN: &'static [Self] = Self::ALL.split_at(22).0;

    /// Every focus.
    pub const ALL: &'static [Self] = &[
        Self::Failover,
        Self::Replicas,
        Self::Views,
        Self::Lanes,
        Self::Refusals,
        Self::Overload,
        Self::Moves,
        Self::OneCopy,
        Self::Laggards,
        Self::Sleep,
        Self::Mixed,
        Self::Stops,
        Self::Admissions,
        Self::Feeds,
        Self::Drains,
        Self::Jobs,
        Self::Snapshots,
        Self::Threads,
        Self::Readers,
        Self::Disks,
        Self::Retention,
        Self::Nights,
        Self::Journals,
        Self::Subscribers,
        Self::Rot,
        Self::Fills,
        Self::History,
        Self::Rewinds,
        Self::Blank,
        Self::Space,
    ];

    /// The name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::Failover => "failover",
            Self::Replicas => "replicas",
            Self::Views => "views",
            Self::Lanes => "lanes",
            Self::Refusals => "refusals",
            Self::Overload => "overload",
            Self::Moves => "moves",
            Self::OneCopy => "one-copy",
            Self::Laggards => "laggards",
            Self::Sleep => "sleep",
            Self::Mixed => "mixed",
            Self::Stops => "stops",
            Self::Admissions => "admissions",
            Self::Feeds => "feeds",
            Self::Drains => "drains",
            Self::Jobs => "jobs",
            Self::Snapshots => "snapshots",
            Self::Threads => "threads",
            Self::Readers => "readers",
            Self::Disks => "disks",
            Self::Retention => "retention",
            Self::Nights => "nights",
            Self::Journals => "journals",
            Self::Subscribers => "subscribers",
            Self::Rot => "rot",
            Self::Fills => "fills",
            Self::History => "history",
            Self::Rewinds => "rewinds",
            Self::Blank => "blank",
            Self::Space => "space",
        }
    }

    /// The focus with this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|focus| focus.name() == name)
    }
}
