//! Many clients ask for the summary of all symbols at once, while a producer sends.

use crate::beside::LoadArgs;
use crate::compare::Settings;
use crate::failure::{Context as _, Result};
use crate::nodes::Nodes;
use clap::Args;
use futures::future::try_join_all;
use std::time::Duration;
use zepto_client::message::{Query, QueryKind, Request};
use zepto_client::{Client, ClientOptions, ask_once};

/// Time for a summary, as on the command line.
const SUMMARY_WITHIN: Duration = Duration::from_secs(30);

/// Measure the effect of many summaries at once on producers
#[derive(Args, Clone, Debug)]
pub struct StormArgs {
    /// Clients, each with its own connection; see `ulimit -n`
    #[arg(long, value_name = "N", default_value_t = 1_000)]
    clients: usize,
    /// Use whole clients as libzepto has them: each loads and follows the placement, too
    #[arg(long)]
    follow: bool,
    #[command(flatten)]
    load: LoadArgs,
}

/// Runs the measurement, and prints the figures. Fails if a client gets no answer.
pub fn run(settings: Settings, args: &StormArgs) -> Result<()> {
    let (program, name) = (args.load.prepare()?, format!("{} summaries", args.clients));
    args.load.measure(settings, &program, &name, &|nodes| storm(nodes, args))
}

/// All clients connect and ask at once, as many at each node.
fn storm(nodes: &Nodes, args: &StormArgs) -> Result<()> {
    let query = || Query { ask: QueryKind::Summary, partial: false };
    let ask = async |address: String| {
        if !args.follow {
            ask_once(&address, None, &Request::Query(query()), SUMMARY_WITHIN).await?;
            return Ok(None);
        }
        let (seeds, name) = (vec![address], "storm".into());
        let options = ClientOptions { seeds, name, shared_memory: false, secret: None };
        let client = Client::connect(options, SUMMARY_WITHIN).await?;
        // The client stays until all have their answers.
        client.query(query(), SUMMARY_WITHIN).await.map(|_| Some(client))
    };
    let answers = nodes.addresses().into_iter().cycle().take(args.clients).map(&ask);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.doing("a runtime")?.block_on(try_join_all(answers)).map(drop).doing("a summary")
}
