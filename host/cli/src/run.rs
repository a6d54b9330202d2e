//! `zepto-host run`: starts a node, and stops it on a signal.

use crate::args::RunArgs;
use crate::{block_on, ucx};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::sync::oneshot;
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::launch::Announcement;
use zepto_console::signal::{Hangups, Signals, stdin_end};
use zepto_node::config::Config;
use zepto_node::{CoreSet, Node, StartError, StopReport};

/// Runs a node until it is stopped or fails.
pub fn run(args: RunArgs) -> Result<(), Failure> {
    let mut config = args.clone().into_config()?;
    config.commit = Some(env!("BUILT_COMMIT").to_owned()).filter(|commit| !commit.is_empty());
    if args.print_config {
        // A comment, so that the file suits other machines too.
        let chosen = format!("# Without `shards`, a new node here has {}.\n", config.shard_count());
        let chosen = if config.shards.is_none() { chosen.as_str() } else { "" };
        return format::print(&format!("{chosen}{}", config.print()));
    }
    if config.transport == "ucx" {
        ucx::prepare()?;
    }
    raise_descriptor_limit();
    if let Some(cores) = &config.cores {
        let others = CoreSet::beside(cores).map_err(|error| failure_of(&error.into()))?;
        others.enter().map_err(|error| Failure::failed("cannot leave the shards' cores", error))?;
    }
    block_on(serve(args, config))
}

/// Each client takes a file descriptor. With the usual soft limit of 1,024, clients could take
/// those that other nodes and snapshots need.
pub fn raise_descriptor_limit() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
        tracing::warn!(%error, "cannot raise the limit of open files; set it with `ulimit -n`");
    }
}

async fn serve(args: RunArgs, config: Config) -> Result<(), Failure> {
    let announce = args.announce;
    let with_stdin = args.exit_with_stdin;
    let mut signals = Signals::listen()?;
    let mut hangups = Hangups::listen()?;
    let mut stdin_ends = Box::pin(stdin_end(with_stdin));
    let started = tokio::select! {
        started = Node::start(config) => started,
        () = signals.next() => return Err(Failure::Interrupted),
        () = &mut stdin_ends => return Err(Failure::Interrupted),
    };
    let node = started.map_err(|error| failure_of(&error))?;
    let address = node.address().to_string();
    let incarnation = node.incarnation();
    tracing::info!(node = node.name(), address, incarnation, "serving");
    if announce {
        let announcement = Announcement {
            node: node.name().to_owned(),
            address,
            incarnation,
            admin: node.admin_address().map(|address| address.to_string()),
        };
        let line = serde_json::to_string(&announcement);
        let line = line.map_err(|error| Failure::failed("cannot announce the node", error))?;
        format::print(&(line + "\n"))?;
    }
    let mut failure = node.failure();
    let failed = loop {
        tokio::select! {
            failed = failure.wait_for(Option::is_some) => {
                let why = failed.map(|why| why.clone().unwrap_or_default());
                break Some(why.unwrap_or_else(|_| "the node ended unexpectedly".into()));
            }
            () = signals.next() => break None,
            () = &mut stdin_ends => break None,
            () = hangups.next() => match args.clone().into_config() {
                Ok(config) => node.reload_plugins(&config.plugins).await,
                Err(error) => tracing::error!(%error, "cannot reload"),
            },
        }
    };
    match &failed {
        Some(why) => tracing::error!(why, "stopping"),
        None => tracing::info!("stopping; a second signal ends the wait for other nodes"),
    }
    let report = stop(node, &mut signals).await?;
    tracing::info!("stopped: {report}");
    match (failed, report.abandoned) {
        (Some(why), _) => Err(Failure::failed("the node failed", why)),
        (None, Some(abandoned)) if !abandoned.is_orderly() => {
            Err(Failure::failed("the node stopped too early", abandoned))
        }
        (None, Some(abandoned)) => {
            tracing::warn!("{abandoned}");
            Ok(())
        }
        (None, None) => Ok(()),
    }
}

/// Stops a node. A signal ends its wait for other nodes. If the node does not wait for them, or no
/// longer, the signal ends the process.
async fn stop(node: Node, signals: &mut Signals) -> Result<StopReport, Failure> {
    let (hurry, hurried) = oneshot::channel::<()>();
    let mut hurry = Some(hurry);
    let mut stopping = node.stop_unless(Box::pin(async move { drop(hurried.await) }));
    loop {
        tokio::select! {
            report = &mut stopping => return Ok(report),
            () = signals.next() => {
                let waits = hurry.take().is_some_and(|hurry| hurry.send(()).is_ok());
                if !waits {
                    return Err(Failure::Interrupted);
                }
            }
        }
    }
}

fn failure_of(error: &StartError) -> Failure {
    let text = format!("cannot start the node: {error}");
    match error {
        StartError::Config(_)
        | StartError::Secret(_)
        | StartError::Access(_)
        | StartError::Insecure(_)
        | StartError::InsecureAdmin(_)
        | StartError::InsecureTransport(_)
        | StartError::Advertise(_)
        | StartError::Plugin(_) => Failure::Usage(text),
        StartError::Join(_) => Failure::Unreachable(text),
        _ => Failure::Failed(text),
    }
}
