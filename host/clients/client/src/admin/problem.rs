//! Something that is wrong in a cluster, and the steps that mend it.

/// Something that is wrong.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, thiserror::Error)]
#[error("{text}")]
#[non_exhaustive]
pub struct Problem {
    /// What it is, for programs.
    pub kind: ProblemKind,
    /// The summary and the steps in one line, for people. The words may change.
    pub text: String,
    /// What it is, in a short line.
    pub summary: String,
    /// What helps, in order. Commands stand in backticks.
    pub steps: Vec<String>,
}

/// The kinds of problems. The numbers are those of `ZEPTO_PROBLEM_*` in C.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ProblemKind {
    /// Too many voters are missing, so nothing can be decided.
    NoMajority = 1,
    /// The control log has no leader.
    NoLeader = 2,
    /// No running node has a copy of some partitions.
    Offline = 3,
    /// There are fewer nodes than copies, so ticks are refused.
    TooFewNodes = 4,
    /// A node is silent, and has not been replaced yet.
    SilentNode = 5,
    /// Ticks are still returning from snapshots.
    Returning = 6,
    /// Acknowledged ticks were lost or set aside, or may have been lost.
    LostTicks = 7,
    /// Some partitions have fewer copies than declared.
    ShortOfCopies = 8,
    /// The node is not ready.
    NotReady = 9,
    /// The node has refused ticks, because its memory was full.
    FullMemory = 10,
    /// The disk of a node's journal is full, so that node takes no ticks.
    FullDisk = 11,
    /// The disk of a node's journal has failed, so that node takes no ticks.
    FailedJournal = 12,
    /// The node found damaged files in its journal when it started, or damaged history.
    DamagedJournal = 13,
    /// A member runs in another cluster, or another cluster has this node as a member.
    SecondCluster = 14,
    /// A hook of a member fails to upload snapshots.
    FailedUpload = 15,
    /// The cluster has used over half of the names that symbols can have.
    ManySymbols = 16,
    /// Old ticks are not deleted until an operator has checked the clocks.
    PausedRetention = 17,
    /// The members' access files differ, or a member cannot use its access file, a certificate or
    /// its audit log.
    Access = 18,
    /// New producers wait, because a shard or their identity has too many.
    WaitingProducers = 19,
    /// The disks have no room to rebuild the copies of a node, if it is lost.
    LittleDiskRoom = 20,
    /// The heartbeats of a node arrive, but requests or ticks do not.
    CutOff = 21,
    /// A kind that only the later release of the node knows. Its text says what it is.
    #[serde(other)]
    Other = 255,
}

impl ProblemKind {
    /// A problem without steps yet.
    pub(super) fn problem(self, summary: impl Into<String>) -> Problem {
        let summary = summary.into();
        Problem { kind: self, text: summary.clone(), summary, steps: Vec::new() }
    }

    /// The problem in an error of a node, whose advice follows after semicolons.
    pub(super) fn of_error(self, error: &str) -> Problem {
        let mut parts = error.split("; ");
        self.problem(parts.next().unwrap_or_default()).steps(parts)
    }
}

impl Problem {
    pub(super) fn step(mut self, step: impl Into<String>) -> Self {
        let step = step.into();
        self.text += &format!("; {step}");
        self.steps.push(step);
        self
    }

    pub(super) fn steps(self, steps: impl IntoIterator<Item = impl Into<String>>) -> Self {
        steps.into_iter().fold(self, Self::step)
    }

    /// The first problem, with the texts of all.
    pub(super) fn joined(all: impl IntoIterator<Item = Self>) -> Option<Self> {
        let join = |first: Self, next| Self { text: format!("{first}; besides, {next}"), ..first };
        all.into_iter().reduce(join)
    }

    /// The summary after a label, and below it a numbered line for each step.
    pub fn lines(&self, label: &str) -> String {
        let indent = " ".repeat(label.chars().count());
        let steps = (1..).zip(&self.steps).map(|(at, step)| format!("{indent}{at}. {step}\n"));
        format!("{label}{}\n{}", self.summary, String::from_iter(steps))
    }
}
