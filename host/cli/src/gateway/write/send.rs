//! Sends the parts of a body, and says what a failure has left. It blocks.

use core::time::Duration;

use axum::http::StatusCode;
use tokio::runtime::Handle;
use zepto_client::blocking::Blocking;
use zepto_client::{Client, ClientError, Durability, ProducerOptions, Refusal};
use zepto_console::failure::Failure;
use zepto_console::feed::Plan;
use zepto_console::pumped::{explain_refusals, unacknowledged};
use zepto_load::inputs::{Input, Rows};
use zepto_load::pump::{self, Finished, Gauges, PumpError, Target};
use zepto_load::route::{Choices, Route};

use super::parts::{BODY, Part};
use crate::gateway::notes::Notes;
use crate::gateway::problem::Problem;
use crate::gateway::sessions::Session;

/// Time to open a producer with a name, and to keep its position. It covers a failover.
const NAMED_WITHIN: Duration = Duration::from_secs(30);

/// A failure after which ticks of the body may be stored.
pub(super) fn partly(why: impl core::fmt::Display) -> Problem {
    let text = format!(
        "{why}; a part of the body may be stored; another request stores that twice, but \
         `zepto-host feed --overlap skip` adds only what is missing"
    );
    Problem::new(StatusCode::BAD_GATEWAY, text)
}

/// Ticks that are sent during an automatic restore could double restored ones.
fn check_no_restore(client: &Client) -> Result<(), Problem> {
    if Handle::current().block_on(client.known_gaps(None))?.returning > 0 {
        return Err(Failure::Failed("the cluster restores ticks from snapshots".into()).into());
    }
    Ok(())
}

/// Sends the parts as `feed` sends a pipe. Returns the number of their ticks.
pub(super) fn plainly(session: &Session, parts: Vec<Part>, notes: &Notes) -> Result<u64, Problem> {
    let client = &session.client;
    check_no_restore(client)?;
    let spare = session.spare();
    let mut ticks = 0;
    for Part { table, options, feed } in parts {
        let choices = Choices { options, table, ..Choices::default() };
        let mut plan = Plan::new(choices).map_err(|why| Problem::invalid(why.to_string()))?;
        plan.spare = spare.clone();
        let length = feed.rows().len() as u64;
        let input =
            Input { name: BODY.into(), length: Some(length), rows: Rows::Open(Box::new(feed)) };
        let cluster = Blocking { client, gauges: &Gauges::default() };
        let sent = plan.send(cluster, input, &[], &|remark| notes.take(&remark));
        let sent = sent.map_err(|why| if ticks > 0 { partly(why) } else { why.into() })?;
        if let Err(why) = Handle::current().block_on(sent.check(client)) {
            let pumped = &sent.pumped;
            return Err(match &pumped.end {
                _ if ticks + pumped.account.settled + pumped.unknown() > 0 => partly(why),
                Err(PumpError::Exchange(_)) => Problem::invalid(why.to_string()),
                _ => Failure::Failed(format!("{why}; nothing is stored")).into(),
            });
        }
        ticks += length;
    }
    session.keep(spare);
    Ok(ticks)
}

/// Sends the parts as the body with a number among those of a producer, unless that is stored.
/// Returns the number of ticks that it has sent.
pub(super) fn once(
    client: &Client,
    parts: Vec<Part>,
    name: &str,
    position: u64,
    notes: &Notes,
) -> Result<u64, Problem> {
    // They would delete trades, which a repetition could not compare any more.
    if parts.iter().any(Part::cancels_trades) {
        return Err(Problem::invalid("a body that cancels trades takes no producer"));
    }
    check_no_restore(client)?;
    let client = &client.within(NAMED_WITHIN);
    let opening = client.named_producer(name, Durability::Replicated, ProducerOptions::default());
    let mut producer = Handle::current().block_on(opening).map_err(|error| match error {
        ClientError::Unsupported(_) => Problem::invalid(error.to_string()),
        error => error.into(),
    })?;
    let stored = producer.position();
    if position <= stored {
        notes.take(&format!("nothing is sent: the producer has stored its bodies up to {stored}"));
        return Ok(0);
    }
    // A body that overtakes another would make that one seem stored.
    if position > stored + 1 {
        let text =
            format!("the next position of the producer is {}; nothing is stored", stored + 1);
        return Err(Problem::new(StatusCode::CONFLICT, text));
    }
    let again = |why: String| {
        let text = format!("{why}; send the same body again, with the same position");
        Problem::new(StatusCode::BAD_GATEWAY, text)
    };
    let mut ticks = 0;
    for Part { table, feed, .. } in parts {
        let gauges = Gauges::default();
        let cluster = Blocking { client, gauges: &gauges };
        let route = Route::find(cluster, Rows::Open(Box::new(feed)), &Choices::default());
        let Route { mut feed, mut gate, .. } = route.map_err(|why| again(why.to_string()))?;
        let target = Target { table, ..Target::default() };
        let Finished { pumped, producer: used } =
            pump::pump(producer, &mut *feed, target, &mut gate, &gauges, &mut |_| ());
        producer = used;
        match producer.ended() {
            Some(Refusal::Mismatch) => {
                let text = "an earlier request with this position had other ticks, and a part of \
                            them is stored; send that body again";
                return Err(Problem::new(StatusCode::BAD_GATEWAY, text));
            }
            Some(Refusal::Fenced) => {
                return Err(again("another request has taken the producer over".into()));
            }
            _ => {}
        }
        if let Some(why) =
            pumped.end.as_ref().err().map(ToString::to_string).or(unacknowledged(&pumped))
        {
            let explained = explain_refusals(client, &pumped.account, Err(Failure::Failed(why)));
            Handle::current().block_on(explained).map_err(|why| again(why.to_string()))?;
        }
        ticks += pumped.rows;
    }
    producer.mark(position).map_err(|why| again(why.to_string()))?;
    producer.commit(NAMED_WITHIN).map_err(|why| again(why.to_string()))?;
    Ok(ticks)
}
