//! Decides which node founds a new cluster when discovery finds several nodes without one. It is
//! the node with the lowest id, once the expected number of nodes is there and all others have
//! promised to wait for it. A node gives this promise to one other node only, so two nodes that
//! know each other never found two clusters.

use super::Seeds;
use super::promise::Founding;
use crate::context::Local;
use crate::observe::condition::Condition;
use core::time::Duration;
use tokio::time::{Instant, sleep};
use zepto_plugin::plugins::Plugins;
use zepto_protocol::ask;
use zepto_protocol::message::{FoundingState, Request, Response};

/// Time for one node to answer.
const ASK_WITHIN: Duration = Duration::from_secs(1);
/// Pause between two rounds.
const ROUND_PAUSE: Duration = Duration::from_millis(200);
/// How long discovery's answer must not change if the number of nodes is not configured.
const STABLE_AFTER: Duration = Duration::from_secs(3);
/// Time between two log lines about what the node waits for.
const LOG_EVERY: Duration = Duration::from_secs(10);

/// The result of a round.
enum Round {
    /// A cluster exists: join it.
    Join,
    /// No cluster exists, and all other nodes wait for this one to found it.
    Found,
    /// Not decided yet. The text names what the node waits for.
    Wait(String),
}

/// Whether this node, which belongs to no cluster, must found one; otherwise it must join one.
/// Waits until that is decided.
pub(crate) async fn may_found(
    local: &Local,
    founding: &Founding,
    condition: &Condition,
    seeds: &Seeds,
    expect: Option<u16>,
) -> bool {
    founding.set_free();
    let (mut logged, mut seen): (Option<Instant>, Option<(Vec<_>, Instant)>) = (None, None);
    loop {
        let others = seeds.discovered();
        let now = Instant::now();
        let since = match &seen {
            Some((before, since)) if *before == others => *since,
            _ => now,
        };
        seen = Some((others.clone(), since));
        let is_stable = expect.is_some() || now >= since + STABLE_AFTER;
        let why = match round(local, founding, seeds, &others, expect).await {
            Round::Join => return false,
            Round::Found if is_stable => return true,
            Round::Found => "discovery to settle".to_owned(),
            Round::Wait(why) => why,
        };
        condition.wait_for(&why);
        if logged.is_none_or(|at| now >= at + LOG_EVERY) {
            tracing::info!("not in a cluster yet, waiting for {why}");
            logged = Some(now);
        }
        sleep(ROUND_PAUSE).await;
    }
}

async fn round(
    local: &Local,
    founding: &Founding,
    seeds: &Seeds,
    others: &[(String, String)],
    expect: Option<u16>,
) -> Round {
    let configured = seeds.configured();
    let mut missing = None;
    for address in &configured {
        match founding_state(local, address, false).await {
            Some(FoundingState::Belongs) => return Round::Join,
            Some(_) => {}
            None => missing = Some(format!("the seed {address}")),
        }
    }
    // Seeds mean that a cluster exists, unless the number of nodes for a new one is configured.
    if !configured.is_empty() && expect.is_none() {
        return Round::Wait(format!("a cluster at {}", configured.join(", ")));
    }
    if !local.plugins.get().is_some_and(|all| has_answered(all)) {
        return Round::Wait("the first answer of discovery".into());
    }
    let (known, wanted) = (others.len() + 1, usize::from(expect.unwrap_or(1)));
    let lower = others.iter().map(|(id, _)| id).filter(|id| **id < local.name).min();
    // Only the future founder asks for promises; the others check whether a cluster exists.
    let claims = known >= wanted && lower.is_none();
    let mut promised = None;
    for (id, address) in others {
        match founding_state(local, address, claims).await {
            Some(FoundingState::Belongs) => return Round::Join,
            Some(FoundingState::Waits) => {}
            Some(FoundingState::Promised { to }) => promised = Some(format!("{to}, like {id}")),
            Some(FoundingState::Unknown) | None => missing = Some(format!("{id} at {address}")),
        }
    }
    if known < wanted {
        return Round::Wait(format!("{wanted} nodes (--expect), {known} are known"));
    }
    if let Some(lower) = lower {
        return Round::Wait(format!("{lower} to found a cluster: its id is the lowest"));
    }
    if let Some(node) = promised.or(missing) {
        return Round::Wait(node);
    }
    if founding.claim(&local.name) { Round::Found } else { Round::Wait("another founder".into()) }
}

/// The founding state of another node; `None` if it does not answer.
async fn founding_state(local: &Local, address: &str, claims: bool) -> Option<FoundingState> {
    let request = Request::Bootstrap { name: local.name.clone(), claims };
    match ask(&local.peers, address, &request, ASK_WITHIN).await {
        Ok(Response::FoundingState(state)) => Some(state),
        _ => None,
    }
}

/// Whether discovery has answered yet.
fn has_answered(plugins: &Plugins) -> bool {
    let mut reports = plugins.reports().into_iter();
    reports.any(|report| report.discovery.is_some_and(|discovery| discovery.answered.is_some()))
}
