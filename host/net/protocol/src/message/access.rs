//! Who may send a request.
//!
//! No `match` here has a default arm, so a new request must be given its role.

use super::{
    DeployRequest, HistoryRequest, LanePurpose, Operation, PluginRequest, ReadRequest, Request,
    SnapshotRequest,
};
use core::fmt;
use serde::{Deserialize, Serialize};
use zepto_cluster::topology::writers::{Scope, WriterStep};

/// What an identity may do. Each role includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Sees the state of the cluster, but neither ticks nor symbols.
    Monitor,
    /// Reads ticks.
    Reader,
    /// Sends ticks. A feed has to read those that it has sent before.
    Producer,
    /// Deletes ticks, moves them, and makes snapshots.
    Operator,
    /// Changes plugins, and names directories on the nodes.
    Admin,
    /// Is a member of the cluster, or has its secret.
    Node,
}

impl Role {
    /// All roles, in order.
    pub const ALL: [Self; 6] =
        [Self::Monitor, Self::Reader, Self::Producer, Self::Operator, Self::Admin, Self::Node];

    /// Its name in commands and files.
    pub const fn name(self) -> &'static str {
        ["monitor", "reader", "producer", "operator", "admin", "node"][self as usize]
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The series that an identity may access. The default allows all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restriction {
    /// Names, and prefixes that end with `*`; `None` for all.
    pub symbols: Option<Vec<String>>,
    /// The tables; `None` for all.
    pub tables: Option<Vec<u16>>,
}

impl Restriction {
    /// Whether all series are allowed.
    pub fn is_none(&self) -> bool {
        self.symbols.is_none() && self.tables.is_none()
    }

    /// Whether a symbol is allowed.
    pub fn has_symbol(&self, name: &str) -> bool {
        let fits = |word: &String| match word.strip_suffix('*') {
            Some(prefix) => name.starts_with(prefix),
            None => word == name,
        };
        self.symbols.as_ref().is_none_or(|words| words.iter().any(fits))
    }

    /// Whether this restriction allows every series that `other` allows.
    pub fn includes(&self, other: &Self) -> bool {
        // A pattern of `other` that ends with `*` matches only a prefix pattern here, never a name.
        let has_symbols = match &other.symbols {
            Some(words) => words.iter().all(|word| self.has_symbol(word)),
            None => self.has_symbol("*"),
        };
        let has_tables = match &other.tables {
            Some(tables) => tables.iter().all(|table| self.has_table(*table)),
            None => self.tables.is_none(),
        };
        has_symbols && has_tables
    }

    /// Whether a table is allowed.
    pub fn has_table(&self, table: u16) -> bool {
        self.tables.as_ref().is_none_or(|tables| tables.contains(&table))
    }
}

/// The identity of a client at one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Whoami {
    /// The name: `node` for the cluster secret, and in a cluster without one.
    pub name: String,
    /// The role.
    pub role: Role,
    /// The series.
    pub restriction: Restriction,
    /// When the identity expires, in RFC 3339.
    pub expires: Option<String>,
    /// A digest of the identities that the node has, if it checks roles.
    pub digest: Option<String>,
    /// Why the node does not follow its files, or cannot write its audit log. Restricted
    /// identities get none.
    pub problems: Vec<String>,
}

impl Request {
    /// The lowest role that may send this request.
    pub fn role(&self) -> Role {
        match self {
            Self::Ping
            | Self::Leader
            | Self::Version
            | Self::Status
            | Self::Activity
            | Self::Links
            | Self::Clients
            | Self::Recovery
            | Self::Report { .. }
            | Self::Placement(_)
            | Self::Gaps { series: None }
            | Self::Retention
            | Self::Journal
            | Self::History(HistoryRequest::Status { .. } | HistoryRequest::Space)
            | Self::Balance
            | Self::Jobs { .. }
            | Self::Outlook
            | Self::Plugins
            | Self::Loads { .. } => Role::Monitor,
            // The target node would attribute the lane to the forwarding node, not to the client.
            Self::ReadAt(_, ReadRequest::Subscribe(_)) => Role::Node,
            Self::Deletions
            | Self::DeletionsAfter { .. }
            | Self::Mixtures { .. }
            | Self::Query(_)
            | Self::Bundle(_)
            | Self::Tables { .. }
            | Self::Read(_)
            | Self::ReadAt(..)
            | Self::Gaps { .. }
            // For a reader, `Intern` only looks names up, and issues no ids.
            | Self::Intern { .. } => Role::Reader,
            Self::Writer(_, WriterStep::Take { scope: Scope::Lease(None), .. })
            | Self::Writer(_, WriterStep::HandOver { .. }) => Role::Operator,
            Self::FeedPositions
            | Self::KeepFeedPosition(_)
            | Self::NoteMixtures(_)
            | Self::Sync
            | Self::Writers
            | Self::ProducerNames
            | Self::Writer(..) => Role::Producer,
            Self::Delete(_)
            | Self::DeleteBelow(_)
            | Self::DecideAlone { .. }
            | Self::Verify { .. }
            | Self::History(HistoryRequest::Keep { .. } | HistoryRequest::Discard { .. })
            | Self::Deploy(DeployRequest::Report { .. })
            | Self::MakePlan { .. } => Role::Operator,
            Self::Deploy(DeployRequest::Upload { .. } | DeployRequest::Begin { .. })
            | Self::Plugin(PluginRequest::Reload { .. } | PluginRequest::Confirm) => Role::Admin,
            Self::Bootstrap { .. }
            | Self::Join(_)
            | Self::Consensus(_)
            | Self::HashAt(_)
            | Self::SilenceOf { .. }
            | Self::SubQuery(_)
            | Self::RestrictedRead(..)
            | Self::Copies
            | Self::Notices
            | Self::SyncNode { .. }
            | Self::ProducerNumbers(_)
            | Self::Cut(_)
            | Self::Fetch(_)
            | Self::History(HistoryRequest::Tables(_))
            | Self::NoteSecondCluster(_)
            | Self::Deploy(DeployRequest::Fetch { .. })
            | Self::Contents(_) => Role::Node,
            Self::Whoami(needed) => *needed,
            Self::OpenLane(lane) => lane.purpose.role(),
            Self::Operate(operation) => operation.role(),
            Self::Snapshot(request) => request.role(),
        }
    }

    /// Whether it is a *command*: an operator changes something with it. A client does not repeat
    /// it, and a node notes it in its audit log.
    pub fn is_command(&self) -> bool {
        let only_asks = matches!(
            self,
            Self::MakePlan { .. }
                | Self::Whoami(_)
                | Self::Writer(..)
                | Self::Verify { begins: false }
                | Self::Delete(super::DeleteRequest { is_dry: true, .. })
                | Self::History(HistoryRequest::Keep { is_dry: true, .. })
                | Self::History(HistoryRequest::Discard { is_dry: true })
                | Self::Deploy(DeployRequest::Report { .. })
                | Self::Snapshot(SnapshotRequest::MayRestore { .. })
        );
        matches!(self.role(), Role::Operator | Role::Admin) && !only_asks
    }
}

impl LanePurpose {
    /// The lowest role that may open such a lane.
    pub fn role(self) -> Role {
        match self {
            Self::Producer { .. } | Self::SyncedProducer => Role::Producer,
            Self::Replica { .. } => Role::Node,
        }
    }
}

impl Operation {
    fn role(&self) -> Role {
        match self {
            Self::CreateSnapshot { directory, .. } if !directory.is_empty() => Role::Admin,
            Self::Drain { .. }
            | Self::Remove { .. }
            | Self::Pin { .. }
            | Self::Unpin { .. }
            | Self::Weight { .. }
            | Self::Zone { .. }
            | Self::Recover { .. }
            | Self::CancelDrain { .. }
            | Self::Balance { .. }
            | Self::Apply(_)
            | Self::CancelJob { .. }
            | Self::UndoJob { .. }
            | Self::LimitBalancing { .. }
            | Self::CreateSnapshot { .. }
            | Self::CancelSnapshot { .. }
            | Self::Copies { .. }
            | Self::JournalOn
            | Self::ClearLosses { .. }
            | Self::NoteRestore
            | Self::NoteLoss(_)
            | Self::DefineTable(_)
            | Self::HistoryOn { .. } => Role::Operator,
            Self::NoteFork { .. } => Role::Node,
        }
    }
}

impl SnapshotRequest {
    fn role(&self) -> Role {
        match self {
            Self::List => Role::Monitor,
            Self::Delete { .. } | Self::MayRestore { .. } | Self::CancelReturn { .. } => {
                Role::Operator
            }
            Self::Part { .. }
            | Self::Prepare { .. }
            | Self::Ends { .. }
            | Self::Write { .. }
            | Self::Files { .. }
            | Self::Seal { .. }
            | Self::Parts
            | Self::Folder => Role::Node,
        }
    }
}
