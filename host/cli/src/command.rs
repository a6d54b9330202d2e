//! The commands of `zepto-host` besides running a node.

use clap::Subcommand;
use core::pin::Pin;

use crate::access::{self, AccessArgs, WhoamiArgs};
use crate::export::{self, ExportArgs};
use crate::feed::{self, FeedArgs};
use crate::gateway::{self, GatewayArgs};
use crate::operate::{
    self, CopiesArgs, DeleteArgs, DrainArgs, HistoryArgs, JournalArgs, LossesArgs, MemberArgs,
    PinArgs, ProducersArgs, RebalanceArgs, RecoverArgs, SnapshotArgs, UnpinArgs, WeightArgs,
    ZoneArgs,
};
use crate::plugin::{self, PluginArgs};
use crate::query::{self, QueryArgs};
use crate::replay::{self, ReplayArgs};
use crate::status::{self, StatusArgs};
use crate::symbols::{self, SymbolsArgs};
use crate::table::{self, TablesArgs};
use crate::transform::{self, TransformArgs};
use crate::watch::{self, WatchArgs};
use zepto_console::failure::Failure;
use zepto_demo::DemoArgs;

/// A command and its arguments.
#[derive(Debug, Subcommand)]
#[expect(missing_docs, reason = "the argument structs describe the commands")]
pub enum Command {
    Demo(DemoArgs),
    Feed(FeedArgs),
    Query(QueryArgs),
    Symbols(SymbolsArgs),
    Table(TablesArgs),
    Export(ExportArgs),
    Watch(WatchArgs),
    Replay(ReplayArgs),
    Transform(TransformArgs),
    Gateway(GatewayArgs),
    Delete(DeleteArgs),
    Status(StatusArgs),
    Rebalance(RebalanceArgs),
    Drain(DrainArgs),
    Member(MemberArgs),
    Pin(PinArgs),
    Unpin(UnpinArgs),
    Weight(WeightArgs),
    Zone(ZoneArgs),
    Copies(CopiesArgs),
    Recover(RecoverArgs),
    Losses(LossesArgs),
    Producers(ProducersArgs),
    Journal(JournalArgs),
    History(HistoryArgs),
    Snapshot(SnapshotArgs),
    Plugin(PluginArgs),
    Access(AccessArgs),
    Whoami(WhoamiArgs),
}

impl Command {
    /// Whether the command loads UCX.
    pub fn uses_ucx(&self) -> bool {
        match self {
            Self::Feed(args) => args.transport.is_ucx(),
            Self::Watch(args) => args.transport.is_ucx(),
            _ => false,
        }
    }

    /// Runs the command. The future is boxed so that its code is compiled with the library.
    pub fn run(self) -> Pin<Box<dyn Future<Output = Result<(), Failure>>>> {
        Box::pin(async {
            let ended = match self {
                Self::Demo(args) => zepto_demo::run(args).await,
                Self::Feed(args) => feed::run(args).await,
                Self::Query(args) => query::run(args).await,
                Self::Symbols(args) => symbols::run(args).await,
                Self::Table(args) => table::run(args).await,
                Self::Export(args) => export::run(args).await,
                Self::Watch(args) => watch::run(args).await,
                Self::Replay(args) => replay::run(args).await,
                Self::Transform(args) => transform::run(args).await,
                Self::Gateway(args) => gateway::run(args).await,
                Self::Delete(args) => operate::delete(args).await,
                Self::Status(args) => status::run(args).await,
                Self::Rebalance(args) => operate::rebalance(args).await,
                Self::Drain(args) => operate::drain(args).await,
                Self::Member(args) => operate::member(args).await,
                Self::Pin(args) => operate::pin(args).await,
                Self::Unpin(args) => operate::unpin(args).await,
                Self::Weight(args) => operate::weight(args).await,
                Self::Zone(args) => operate::zone(args).await,
                Self::Copies(args) => operate::copies(args).await,
                Self::Recover(args) => operate::recover(args).await,
                Self::Losses(args) => operate::losses(args).await,
                Self::Producers(args) => operate::producers(args).await,
                Self::Journal(args) => operate::journal(args).await,
                Self::History(args) => operate::history(args).await,
                Self::Snapshot(args) => operate::snapshot(args).await,
                Self::Plugin(args) => plugin::plugin(args).await,
                Self::Access(args) => access::run(args),
                Self::Whoami(args) => access::whoami(args).await,
            };
            ended.map_err(crate::gaps::with_flag)
        })
    }
}
