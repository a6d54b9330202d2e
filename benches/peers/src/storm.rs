//! Many clients ask for everything at once, while a producer sends.

use crate::beside::LoadArgs;
use crate::compare::Settings;
use crate::failure::{Context as _, Result};
use crate::nodes::Nodes;
use clap::{Args, ValueEnum};
use futures::future::try_join_all;
use rustix::time::{ClockId, clock_gettime};
use std::time::{Duration, Instant};
use zepto_client::message::{Query, QueryKind, Request, SeriesQuery};
use zepto_client::{Client, ClientError, ClientOptions, ask_once};
use zepto_core::Refusal;
use zepto_store::query::TimeRange;

/// Time for an answer, as on the command line.
const ANSWER_WITHIN: Duration = Duration::from_secs(30);

/// Measure the effect of many queries at once on producers
#[derive(Args, Clone, Debug)]
pub struct StormArgs {
    /// Clients, each with its own connection; see `ulimit -n`
    #[arg(long, value_name = "N", default_value_t = 1_000)]
    clients: usize,
    /// What each client asks for
    #[arg(long, value_enum, default_value_t = Ask::Summary)]
    ask: Ask,
    /// Use whole clients as libzepto has them: each loads and follows the placement, too
    #[arg(long)]
    follow: bool,
    #[command(flatten)]
    load: LoadArgs,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Ask {
    /// The summary of all symbols
    Summary,
    /// The largest page of ticks, each client of another symbol
    Ticks,
}

impl Ask {
    fn query(self, client: usize) -> Query {
        let ask = match self {
            Self::Summary => QueryKind::Summary,
            Self::Ticks => QueryKind::Series {
                table: 0,
                symbol: crate::beside::symbol_name(client as u32),
                range: TimeRange::ALL,
                of: SeriesQuery::Range { after: None, limit: u32::MAX },
            },
        };
        Query { ask, partial: false, allows_gaps: false }
    }
}

/// Runs the measurement, and prints the figures. Fails if a client gets neither its answer nor the
/// refusal of a busy node.
pub fn run(settings: Settings, args: &StormArgs) -> Result<()> {
    let program = args.load.prepare()?;
    let name = format!("{} queries", args.clients);
    args.load.measure(settings, &program, &name, &|nodes| storm(nodes, args))
}

/// All clients connect and ask at once, as many at each node.
fn storm(nodes: &Nodes, args: &StormArgs) -> Result<()> {
    let begun = Instant::now();
    let ask = async |(number, address): (usize, String)| {
        let query = args.ask.query(number);
        let mut client = None;
        let answer = if args.follow {
            let seeds = vec![address];
            let name = "storm".into();
            let options = ClientOptions { seeds, name, shared_memory: false, secret: None };
            let client = client.insert(Client::connect(options, ANSWER_WITHIN).await?);
            client.query(query, ANSWER_WITHIN).await.map(drop)
        } else {
            ask_once(&address, None, &Request::Query(query), ANSWER_WITHIN).await.map(drop)
        };
        // The client stays until all have their answers.
        match answer {
            Ok(()) => Ok((None, client)),
            Err(ClientError::Refused { reason: Refusal::Overloaded, .. }) => {
                Ok((Some(begun.elapsed()), client))
            }
            Err(error) => Err(error),
        }
    };
    let answers = nodes.addresses().into_iter().cycle().take(args.clients).enumerate().map(&ask);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let ends = runtime.doing("a runtime")?.block_on(try_join_all(answers)).doing("a query")?;
    let mut busy: Vec<Duration> = ends.iter().filter_map(|(refused, _)| *refused).collect();
    busy.sort_unstable();
    let own = clock_gettime(ClockId::ThreadCPUTime);
    let cores = (own.tv_sec as f64 + own.tv_nsec as f64 / 1e9) / begun.elapsed().as_secs_f64();
    eprintln!("the clients themselves took {:.0} % of the two cores", 100.0 * cores / 2.0);
    if let Some(median) = busy.get(busy.len() / 2) {
        eprintln!("{} clients were told \"busy\", half of them within {median:.1?}", busy.len());
    }
    Ok(())
}
