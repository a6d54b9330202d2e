//! The messages between nodes and clients: requests, answers, and their encoding.
//!
//! Variants and fields travel by name, so programs of one protocol work together although one has
//! more of them; `encoding.rs` has the rules for an addition. [`Request::role`] says who may send a
//! request. A message comes from outside: decoding it may fail, and its receiver checks every limit
//! again.

mod access;
mod bundle;
mod clients;
mod encoding;
mod history;
mod jobs;
mod joining;
mod journal;
mod lanes;
mod notices;
mod operation;
mod plugins;
mod query;
mod reading;
mod recovery;
mod snapshots;
mod status;

pub use access::{Restriction, Role, Whoami};
pub use bundle::{BookNotes, Bundle, Questions, SeriesAtCut};
pub use clients::{AccessEnd, ClientGroup, ClientKey, ClientWork, Clients};
pub use encoding::{MessageError, VERSION, decode, decode_request, encode};
pub use history::{
    HistoryAnswer, HistoryRequest, HistoryStatus, Keep, OldTicks, Shortfall, SpaceStatus,
};
pub use jobs::{
    JobReport, JobsReport, MoveReport, NamedMove, NamedPlan, NodeLoad, Outlook, PartitionLoad,
    SenderReport, SymbolLoad, Waiting,
};
pub use joining::{FoundingState, JoinRequest};
pub use journal::{
    CutRequest, DeleteRequest, Deleted, JournalCounters, JournalState, JournalStatus, MissingTicks,
    PartitionCut, Verification,
};
pub use lanes::{LanePurpose, LaneRequest};
pub use notices::{AccessFiles, Expiring, Expiry, Notices};
pub use operation::Operation;
pub use plugins::{
    DeployAnswer, DeployNode, DeployReport, DeployRequest, ListedPlugin, ModulePart, PluginList,
    PluginRequest,
};
pub use query::{
    Answer, AnswerBody, Figure, Missing, PartialResult, Query, QueryKind, SeriesQuery, SubQuery,
    partition_of,
};
pub use reading::{ReadAnswer, ReadRequest, SubscribeRequest};
pub use recovery::{Forks, KnownDeletions, PlacementRequest, RecoveryReport};
pub use snapshots::{
    RestoreReport, SnapshotAnswer, SnapshotList, SnapshotParts, SnapshotReport, SnapshotRequest,
    StoredSnapshot,
};
pub use status::{
    Activity, ActivitySample, BudgetCounters, Emptied, Gaps, HeartbeatCounters, LogCounters,
    MemberStatus, PeerCounters, PluginStatus, SecondCluster, ServerCounters, ShardCounters, Status,
    StatusWithLosses,
};
pub use zepto_cluster::links::{BrokenLink, Links};
pub use zepto_store::Retention;

use encoding::bounded_names;
use serde::{Deserialize, Serialize};
use zepto_cluster::topology::deletions::Deletion;
use zepto_cluster::topology::mixtures::Mixture;
use zepto_cluster::topology::writers::{NamedWriter, Numbers, Writer, WriterStep};
use zepto_cluster::topology::{Balancing, FeedPosition, Placement};
use zepto_core::copying::{Contents, ContentsOf, CopyProgress};
use zepto_core::fetch::{Fetch, NoPage, Page};
use zepto_core::version::Version;
use zepto_core::{Incarnation, NodeId};

/// A request from a client or another node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Request {
    /// Checks whether the node answers.
    Ping,
    /// The state of the node, and what it knows about the others.
    Status,
    /// The status with its diagnosis, for which the node also asks the other members.
    Report {
        /// Whether to list the snapshots, which makes all members read their folders.
        with_snapshots: bool,
    },
    /// The placement, once it is newer than that of the sender.
    Placement(PlacementRequest),
    /// Ids for symbol names. New names get one.
    Intern {
        /// The names, at most `INTERN_BATCH_MAX`.
        #[serde(deserialize_with = "bounded_names")]
        names: Vec<String>,
    },
    /// A query over the whole cluster.
    Query(Query),
    /// One owner's part of a query.
    SubQuery(SubQuery),
    /// Asks where to open a lane over shared memory, and with which nonce.
    OpenLane(LaneRequest),
    /// A node asks to become a member. Only the leader of the log answers.
    Join(JoinRequest),
    /// The address of the log's leader.
    Leader,
    /// A message of the consensus, between the nodes that keep the log.
    Consensus(#[serde(with = "serde_bytes")] Vec<u8>),
    /// How long this incarnation of a member has been silent.
    SilenceOf {
        /// The member.
        node: NodeId,
        /// Its incarnation.
        incarnation: Incarnation,
    },
    /// A command of an operator.
    Operate(Operation),
    /// Asks a node whether it belongs to a cluster, before a new one is bootstrapped.
    Bootstrap {
        /// Text id of the node that asks.
        name: String,
        /// Whether that node wants to found a cluster. The other one then promises to wait for it.
        claims: bool,
    },
    /// A command about the plugins of the node.
    Plugin(PluginRequest),
    /// The version of the cluster, and that of the node's program.
    Version,
    /// How far feeds got.
    FeedPositions,
    /// Keeps how far a feed got.
    KeepFeedPosition(FeedPosition),
    /// Where the partitions are, and whether they are being balanced.
    Balance,
    /// What moves between nodes.
    Jobs {
        /// Include the jobs that have ended.
        history: bool,
    },
    /// The copies that this node sends.
    Copies,
    /// What partitions hold on this node.
    Contents(Vec<ContentsOf>),
    /// The load of the partitions that this node owns.
    Loads {
        /// How long to measure, in milliseconds.
        window_ms: u32,
        /// The busiest symbols to name for each partition.
        symbols: u16,
    },
    /// Asks for a plan, which is not carried out.
    MakePlan {
        /// The plugin of the answering node to ask; `None` for the built-in policy.
        strategy: Option<String>,
        /// Nodes that are to leave.
        leave: Vec<String>,
    },
    /// About snapshots.
    Snapshot(SnapshotRequest),
    /// Makes the node decide alone, because a majority of the voters is lost for good.
    DecideAlone {
        /// The names of the lost nodes.
        #[serde(deserialize_with = "bounded_names")]
        lost: Vec<String>,
    },
    /// Which acknowledged ticks an answer may lack.
    Gaps {
        /// The table and the name of a symbol; `None` for all symbols.
        series: Option<(u16, String)>,
    },
    /// Which ticks the node drops to make room.
    Retention,
    /// The journal of the node.
    Journal,
    /// Waits until all ticks that were acknowledged before are on the disks of their copies.
    Sync,
    /// Waits until this node has carried out the log up to an index, and has synced its journal.
    SyncNode {
        /// The index.
        index: u64,
    },
    /// Counts or deletes ticks.
    Delete(DeleteRequest),
    /// An owner's part of a deletion.
    Cut(CutRequest),
    /// What the running jobs will still do.
    Outlook,
    /// The plugins of the node, which need not be a member yet.
    Plugins,
    /// About the deploy of a plugin.
    Deploy(DeployRequest),
    /// A request of a reader to this node.
    Read(ReadRequest),
    /// A request of a reader, which this node passes on to another one.
    ReadAt(NodeId, ReadRequest),
    /// Tells a node that another cluster has it as a member.
    NoteSecondCluster(Box<SecondCluster>),
    /// Losses and disks.
    Recovery,
    /// The deletions that the log remembers.
    Deletions,
    /// The chain hash of the log after the entry with this index.
    HashAt(u64),
    /// Deletes ticks below a cut that the client has taken.
    DeleteBelow(Box<Deletion>),
    /// The deletions after an index, once the node has applied the log up to another one.
    DeletionsAfter {
        /// Only deletions after this log index are returned.
        after: u64,
        /// The log index that the node must have applied before it answers.
        applied: u64,
    },
    /// The named producers, and the holders of leases.
    Writers,
    /// A step of the writer with these random bits.
    Writer(u64, WriterStep),
    /// How far the node has read the files of its journal.
    Verify {
        /// Whether to start a verification, from the first file.
        begins: bool,
    },
    /// Ticks for another copy of a partition.
    Fetch(Fetch),
    /// A request about history.
    History(HistoryRequest),
    /// The identity of the sender. It is denied if it lacks this role.
    Whoami(Role),
    /// A request that a node passes on for a reader that has only some series.
    RestrictedRead(Box<(Restriction, ReadRequest)>),
    /// What the node has done in the last minutes.
    Activity,
    /// The number of a producer's last tick in each partition that the node owns.
    ProducerNumbers(zepto_core::ProducerId),
    /// The names of producers.
    ProducerNames,
    /// Has the control log keep the books that a feed has mixed.
    NoteMixtures(Vec<Mixture>),
    /// The times in which books are mixed.
    Mixtures {
        /// Their table.
        table: u16,
        /// The cluster's id of a symbol; `None` for all.
        symbol: Option<u32>,
        /// The node first applies the log up to this index.
        applied: u64,
    },
    /// Which members get the requests and ticks of the node.
    Links,
    /// What the node adds to the report of another one.
    Notices,
    /// The requests of a small read.
    Bundle(Box<Bundle>),
    /// The names of tables.
    Tables {
        /// Whether the node first catches up with the log, which needs a leader.
        is_current: bool,
    },
    /// The producers and subscribers of the node. The answer takes [`Clients::COUNTED_FOR`].
    Clients,
}

/// The answer to a request of the same name.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Response {
    /// To [`Request::Ping`].
    Pong {
        /// The node that answers; zero before it has joined.
        node: NodeId,
        /// Its incarnation.
        incarnation: Incarnation,
    },
    /// To [`Request::Status`].
    Status(Box<Status>),
    /// To [`Request::Report`].
    Report {
        /// The client's `Report`, as a message of its own.
        #[serde(with = "serde_bytes")]
        report: Vec<u8>,
        /// Empty unless they were asked for, and listed in time.
        snapshots: SnapshotList,
    },
    /// To a request that the node's program does not know, or not with all its options.
    Unsupported {
        /// What it does not know, and what to do.
        why: String,
    },
    /// To a read whose answer would lack ticks, unless it allows gaps.
    Gap {
        /// What is missing, and what to do.
        why: String,
    },
    /// To [`Request::Placement`].
    Placement {
        /// The placement.
        #[serde(with = "zepto_core::packed")]
        placement: Box<Placement>,
        /// Number of issued symbol ids: every id below it exists.
        symbols: u32,
    },
    /// To [`Request::Intern`]: one id per name, in order.
    Interned {
        /// The ids.
        ids: Vec<u32>,
    },
    /// To [`Request::Query`].
    Answer(Answer),
    /// To [`Request::SubQuery`].
    PartialResult(PartialResult),
    /// To [`Request::OpenLane`].
    OpenLane {
        /// Abstract name of the socket to connect to; empty if the node accepts no such lane.
        socket: String,
        /// Identifies the lane there.
        nonce: u128,
    },
    /// To [`Request::Join`].
    Joined {
        /// The member's id.
        node: NodeId,
        /// The cluster.
        cluster: u128,
        /// Index of the log entry.
        index: u64,
    },
    /// To [`Request::Leader`], and to requests that only the leader can answer.
    Leader {
        /// Its address, if known.
        address: Option<String>,
    },
    /// To [`Request::Consensus`].
    Consensus(#[serde(with = "serde_bytes")] Vec<u8>),
    /// To [`Request::SilenceOf`].
    SilenceOf {
        /// Silence in milliseconds, as this node sees it; `None` if it never heard the member.
        silent_ms: Option<u64>,
    },
    /// To [`Request::Operate`] and [`Request::DecideAlone`]: the command was executed.
    Operated {
        /// Index of the log entry.
        index: u64,
    },
    /// To [`Request::Bootstrap`].
    FoundingState(FoundingState),
    /// To [`Request::Plugin`]: what was done.
    Plugin(String),
    /// To [`Request::Version`].
    Version {
        /// The version that the programs of all members know.
        cluster: Version,
        /// The version that the program of the answering node knows.
        program: Version,
    },
    /// To [`Request::FeedPositions`].
    FeedPositions {
        /// The last position of each feed, the oldest first.
        #[serde(with = "zepto_core::packed")]
        positions: Vec<FeedPosition>,
        /// Index of the newest placement.
        index: u64,
    },
    /// To [`Request::KeepFeedPosition`]: the control log has the position.
    FeedPositionKept,
    /// To [`Request::Balance`].
    Balance {
        /// Whether an operator has paused the balancing.
        balancing: Balancing,
        /// The placement.
        #[serde(with = "zepto_core::packed")]
        placement: Box<Placement>,
    },
    /// To [`Request::Jobs`].
    Jobs(Box<JobsReport>),
    /// To [`Request::Copies`].
    Copies {
        /// How far each copy is.
        copies: Vec<CopyProgress>,
        /// Bytes of earlier ticks that the node sends per second.
        bytes_per_s: u64,
    },
    /// To [`Request::Contents`]: one for each partition; `None` if the node cannot tell now.
    Contents(Vec<Option<Contents>>),
    /// To [`Request::Loads`].
    Loads(Box<NodeLoad>),
    /// To [`Request::MakePlan`].
    Plan(Box<NamedPlan>),
    /// To [`Request::Snapshot`].
    Snapshot(SnapshotAnswer),
    /// To [`Request::Gaps`].
    Gaps(Gaps),
    /// To [`Request::Placement`], if the time was up.
    SamePlacement {
        /// The cluster.
        cluster: u128,
        /// Number of issued symbol ids: every id below it exists.
        symbols: u32,
    },
    /// To [`Request::Retention`]: the limits of all shards together.
    Retention(Retention),
    /// To [`Request::Journal`].
    Journal(Box<JournalStatus>),
    /// To [`Request::Sync`] and [`Request::SyncNode`].
    Synced {
        /// Whether the cluster keeps journals. If not, no tick is on a disk.
        has_journal: bool,
    },
    /// To [`Request::Delete`], and empty to [`Request::DeleteBelow`].
    Deleted(Deleted),
    /// To [`Request::Cut`]: the partitions that the node owns among those that were named.
    Cut(Vec<PartitionCut>),
    /// To [`Request::Outlook`].
    Outlook(Box<Outlook>),
    /// To [`Request::Plugins`].
    Plugins(PluginList),
    /// To [`Request::Deploy`].
    Deploy(DeployAnswer),
    /// To [`Request::Read`] and [`Request::ReadAt`].
    Read(ReadAnswer),
    /// To [`Request::NoteSecondCluster`] and [`Request::NoteMixtures`].
    Noted,
    /// To [`Request::Recovery`].
    Recovery(Box<RecoveryReport>),
    /// To [`Request::Deletions`].
    Deletions(KnownDeletions),
    /// To [`Request::HashAt`]; `None` if the node does not know it.
    Hash(Option<u64>),
    /// To [`Request::DeletionsAfter`]: each with the index of its entry.
    DeletionsAfter(Vec<(u64, Deletion)>),
    /// To [`Request::Writers`].
    Writers(Vec<Writer>),
    /// To [`Request::Writer`]: the writer afterwards, if it holds its scope. Only the step that
    /// takes a scope gets the numbers.
    Writer(Option<(Writer, Numbers)>),
    /// To [`Request::Verify`].
    Verification(Box<Verification>),
    /// To [`Request::Fetch`].
    Fetched {
        /// The ticks.
        page: Result<Page, NoPage>,
        /// The cold holes that a new copy inherits, as far as they are within the page.
        holes: Vec<zepto_store::cold::Bounds>,
    },
    /// To [`Request::History`].
    History(HistoryAnswer),
    /// To [`Request::Whoami`].
    Whoami(Box<Whoami>),
    /// To [`Request::Activity`].
    Activity(Box<Activity>),
    /// To [`Request::ProducerNumbers`].
    ProducerNumbers(Numbers),
    /// To [`Request::Placement`], from a sender that does not know them all.
    Forks(Forks),
    /// To [`Request::ProducerNames`].
    ProducerNames(Vec<NamedWriter>),
    /// To [`Request::Mixtures`].
    Mixtures(Vec<Mixture>),
    /// To [`Request::Links`].
    Links(Links),
    /// To [`Request::Notices`].
    Notices(Box<Notices>),
    /// To [`Request::Bundle`]; `None` if the symbol is unknown, or has another owner.
    Bundle(Option<Box<SeriesAtCut>>),
    /// To [`Request::Tables`].
    Tables(zepto_core::tables::Tables),
    /// To [`Request::Clients`].
    Clients(Clients),
}
