//! Who may send a request.
//!
//! No `match` here has a default arm, so a new request must be given its group.

use super::{DeployRequest, HistoryRequest, LanePurpose, PluginRequest, Request, SnapshotRequest};

/// The group of callers that a request is meant for. Nodes do not enforce it: every caller that has
/// the cluster secret may send every request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Any client. The request changes nothing.
    Read,
    /// Producers of ticks.
    Write,
    /// Operators.
    Operate,
    /// Other nodes.
    Peer,
}

impl Request {
    /// Who may send this request.
    pub fn access(&self) -> Access {
        match self {
            Self::Ping
            | Self::Leader
            | Self::Version
            | Self::Status
            | Self::Commit
            | Self::SecondCluster
            | Self::Recovery
            | Self::Deletions
            | Self::DeletionsAfter { .. }
            | Self::HashAt(_)
            | Self::Placement { .. }
            | Self::PlacementNews { .. }
            | Self::Query(_)
            | Self::Read(_)
            | Self::ReadAt(..)
            | Self::Gaps { .. }
            | Self::Emptied
            | Self::Retention
            | Self::Journal
            | Self::History(HistoryRequest::Status { .. })
            | Self::FeedPositions
            | Self::Writers
            | Self::Balance
            | Self::Jobs { .. }
            | Self::Outlook
            | Self::Plugins
            | Self::Deploy(DeployRequest::Report { .. })
            | Self::Loads { .. } => Access::Read,
            Self::Intern { .. } | Self::KeepFeedPosition(_) | Self::Sync | Self::Writer(..) => {
                Access::Write
            }
            Self::Delete(request) if request.is_dry => Access::Read,
            Self::Operate(_)
            | Self::Delete(_)
            | Self::DeleteBelow(_)
            | Self::Deploy(DeployRequest::Upload { .. } | DeployRequest::Begin { .. })
            | Self::DecideAlone { .. }
            | Self::Verify { .. }
            | Self::History(HistoryRequest::Keep { .. } | HistoryRequest::Discard { .. })
            | Self::MakePlan { .. }
            | Self::Plugin(PluginRequest::Reload { .. } | PluginRequest::Confirm) => {
                Access::Operate
            }
            Self::Bootstrap { .. }
            | Self::Join(_)
            | Self::Consensus(_)
            | Self::SilenceOf { .. }
            | Self::SubQuery(_)
            | Self::OfferLane(_)
            | Self::Copies
            | Self::SyncNode { .. }
            | Self::Cut(_)
            | Self::Fetch(_)
            | Self::History(HistoryRequest::Tables(_))
            | Self::NoteSecondCluster(_)
            | Self::Deploy(DeployRequest::Fetch { .. })
            | Self::Contents(_) => Access::Peer,
            Self::OpenLane(lane) => match lane.purpose {
                LanePurpose::Producer { .. } | LanePurpose::SyncedProducer => Access::Write,
                LanePurpose::Replica { .. } => Access::Peer,
            },
            Self::Snapshot(request) => request.access(),
        }
    }
}

impl SnapshotRequest {
    fn access(&self) -> Access {
        match self {
            Self::List => Access::Read,
            Self::Delete { .. } | Self::MayRestore { .. } | Self::CancelReturn { .. } => {
                Access::Operate
            }
            Self::Part { .. }
            | Self::Prepare { .. }
            | Self::Ends { .. }
            | Self::Write { .. }
            | Self::Files { .. }
            | Self::Seal { .. }
            | Self::Stored
            | Self::Offers
            | Self::Folder => Access::Peer,
        }
    }
}
