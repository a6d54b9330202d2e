//! What operators do: read the state of a cluster and what is wrong with it, change it, plan moves,
//! make snapshots, switch journal and history on, delete ticks, and deploy plugins.
//!
//! Any member accepts an operation and proposes it to the control log. The operation is done once
//! the log has committed it. The cluster then moves partitions on its own.
//!
//! ```no_run
//! # async fn example() -> Result<(), zepto_client::ClientError> {
//! use zepto_client::admin::{Goal, Operation};
//! use zepto_client::{Client, ClientOptions};
//!
//! let client = Client::direct(ClientOptions::new(["10.0.0.1:9000", "10.0.0.2:9000"]));
//! if let Some(problem) = client.report().await?.problem {
//!     println!("{problem}");
//! }
//! let plan = client.plan(Goal::Drain(vec!["c".into()])).await?;
//! if plan.shortage.is_none() {
//!     let drain = Operation::Drain { node: "c".into() };
//!     client.operate(drain, std::time::Duration::from_secs(15)).await?;
//!     client.wait_for_drain("c", |c| println!("{} copies are left", c.copies)).await?;
//! }
//! # Ok(()) }
//! ```

mod access;
mod delete;
mod diagnosis;
mod drain;
mod gaps;
mod history;
mod journal;
mod links;
mod notices;
mod offline;
mod plan;
mod plugins;
mod problem;
mod producers;
mod recovery;
mod report;
mod shortage;
mod snapshots;
mod space;
mod status;
mod uploads;

pub use crate::message::{Deleted, Operation};
#[doc(hidden)]
pub use delete::Removed;
pub use delete::Symbols;
pub use history::MemberHistory;
pub use journal::MemberJournal;
#[doc(hidden)]
pub use notices::MemberNotices;
pub use offline::Offline;
pub use plan::{Cost, Goal, Loads, Plan};
pub use problem::{Problem, ProblemKind};
pub use report::Report;
pub use shortage::Shortage;
pub use status::ListedMember;
pub use uploads::{Backlog, Uploads};
pub use zepto_cluster::topology::deploys::{Answer as NodeAnswer, Module, Stage as DeployStage};

use crate::connection::ask::answer;
use crate::message::{JobsReport, Outlook, PluginRequest, Request, Response};
use crate::{Client, ClientError};
use core::time::Duration;

impl Client {
    /// Carries out an operation. Returns the index of its entry in the control log, which is also
    /// the number of the job that it begins.
    ///
    /// # Errors
    /// It is refused, or no member answers. After [`ClientError::Unknown`], it may have been
    /// carried out.
    pub async fn operate(
        &self,
        operation: Operation,
        within: Duration,
    ) -> Result<u64, ClientError> {
        let response = self.within(within).ask(Request::Operate(operation)).await?;
        answer!(response, Response::Operated { index } => index)
    }

    /// Lets the answering member decide alone, because the `lost` nodes, a majority of the voters,
    /// are permanently gone. If they still run, the cluster may split in two.
    pub async fn decide_alone(&self, lost: Vec<String>) -> Result<u64, ClientError> {
        let response = self.ask(Request::DecideAlone { lost }).await?;
        answer!(response, Response::Operated { index } => index)
    }

    /// What moves between nodes; with `history`, the jobs that have ended as well.
    ///
    /// # Errors
    /// No member answers.
    pub async fn jobs(&self, history: bool, within: Duration) -> Result<JobsReport, ClientError> {
        let response = self.within(within).ask(Request::Jobs { history }).await?;
        answer!(response, Response::Jobs(report) => *report)
    }

    /// What the running jobs will still do.
    ///
    /// # Errors
    /// No member answers.
    pub async fn outlook(&self, within: Duration) -> Result<Outlook, ClientError> {
        let response = self.within(within).ask(Request::Outlook).await?;
        answer!(response, Response::Outlook(outlook) => *outlook)
    }

    /// Replaces a plugin of the member that is asked by a file on its machine. Returns what was
    /// done, in words.
    pub async fn reload_plugin(&self, name: &str, path: &str) -> Result<String, ClientError> {
        self.plugin(PluginRequest::Reload { name: name.into(), path: path.into() }).await
    }

    /// Approves the member removals that discovery has put on hold on the answering member. Returns
    /// a description of what was done.
    pub async fn confirm_removals(&self) -> Result<String, ClientError> {
        self.plugin(PluginRequest::Confirm).await
    }

    async fn plugin(&self, request: PluginRequest) -> Result<String, ClientError> {
        answer!(self.ask(Request::Plugin(request)).await?, Response::Plugin(text) => text)
    }

    /// Sends a command about plugins to one member. Returns a description of what was done.
    ///
    /// # Errors
    /// Why it was not done.
    pub async fn plugin_at(
        &self,
        address: &str,
        request: PluginRequest,
        deadline: Duration,
    ) -> Result<String, ClientError> {
        self.at(address).within(deadline).plugin(request).await
    }
}
