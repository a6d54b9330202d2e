//! `/v1/stream`: opens the subscribers of `watch`, and sends their [`events`].

mod events;
mod ids;

use core::time::Duration;
use std::sync::Arc;

use axum::http::header::ACCEPT;
use axum::http::{HeaderMap, HeaderName, StatusCode};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::{StreamExt, stream};
use zepto_client::subscriber::Position;
use zepto_console::failure::Failure;
use zepto_console::format::with_remarks_to;

use super::Gateway;
use super::notes::Notes;
use super::parameters::Parameters;
use super::problem::Problem;
use super::routes::WATCH;
use super::sessions::Login;
use crate::printer::{Style, TickPrinter};
use crate::watch::WatchArgs;
use crate::watch::watched::Watched;
use events::{BETWEEN_POSITIONS, Events, Source, named};
pub(super) use ids::Ids;
use ids::Issuer;

const EVENTS: &str = "text/event-stream";
/// Time for which a stream waits for the name of a new symbol, or for new fields, while no node
/// answers.
const NAMES_WITHIN: Duration = Duration::from_mins(5);
/// Silence after which a comment shows both ends that the connection lives.
const HEARTBEAT_AFTER: Duration = Duration::from_secs(15);
/// Tells nginx to pass each event on at once.
const BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");
/// Time for the last event of a stream that fails to leave, before its response breaks.
const LAST_EVENT_WITHIN: Duration = Duration::from_millis(100);

fn failure_event(problem: &Problem) -> Event {
    named("failure", &problem.json())
}

/// A browser gives a stream up after any status but 200. So it gets a failure that may pass as an
/// event, and then connects again.
pub(super) fn for_browser(problem: Problem, request: &HeaderMap) -> Result<Response, Problem> {
    let is_browser = request.get(ACCEPT).is_some_and(|accept| accept == EVENTS);
    if !is_browser || problem.status != StatusCode::SERVICE_UNAVAILABLE {
        return Err(problem);
    }
    Ok(Sse::new(stream::iter([Ok::<_, Problem>(failure_event(&problem))])).into_response())
}

/// The response of a stream.
pub(super) async fn open(
    gateway: &Gateway,
    login: &Login,
    parameters: &Parameters,
    request: &HeaderMap,
) -> Result<Response, Problem> {
    let mut args: WatchArgs = parameters.arguments(&WATCH, None)?;
    args.cluster.at = gateway.at.clone();
    args.gaps.allow_gaps = parameters.allows_gaps();
    let client = args.gaps.client(&gateway.sessions.open(login).await?.client);
    let saved = positions(&gateway.ids, parameters, request)?;
    let slot = gateway.streams.take(Duration::ZERO).await?;
    let opening = async {
        let watched = Watched::find(&args, &client).await?;
        let subscribed = watched.subscribe(&args, &client, &saved);
        let subscribers = if args.from.is_some() && saved.is_empty() {
            let (series, doing) = (watched.series(), args.cluster.doing("watch"));
            args.gaps.check(&client, series.as_ref(), &doing, "stream", subscribed).await?
        } else {
            subscribed.await?
        };
        let patient = client.patient().within(NAMES_WITHIN);
        let printer =
            TickPrinter::of(&patient, &watched.table, Style::new(false, true, args.zone()));
        Ok::<_, Failure>(Source { client: client.clone(), patient, subscribers, printer })
    };
    let notes = Notes::default();
    let noted = notes.clone();
    let source = with_remarks_to(move |remark| noted.take(remark), opening).await?;
    let issuer = Issuer::new(Arc::clone(&gateway.ids));
    let mut events = Events::new(source, issuer, parameters.allows_gaps(), slot);
    let first = events.first(&notes.all());
    let broken = gateway.metrics.broken.clone();
    let later = stream::unfold(Some(events), |events| async {
        let mut events = events?;
        let next = events.next().await;
        let goes_on = next.is_ok();
        Some((next, goes_on.then_some(events)))
    });
    // A failure is an event, and then breaks the response.
    let later = later.flat_map(move |next| {
        let (events, problem) = match next {
            Ok(events) => (events, None),
            Err(problem) => {
                broken.inc();
                (vec![failure_event(&problem)], Some(problem))
            }
        };
        stream::iter(events).map(Ok).chain(stream::iter(problem).then(|problem| async {
            tokio::time::sleep(LAST_EVENT_WITHIN).await;
            Err(problem)
        }))
    });
    let mut stop = gateway.stop.subscribe();
    let stopped = async move { drop(stop.wait_for(|is_stopped| *is_stopped).await) };
    let all = stream::iter(first).map(Ok::<_, Problem>).chain(later).take_until(stopped);
    let events = Sse::new(all).keep_alive(KeepAlive::new().interval(HEARTBEAT_AFTER));
    Ok(([(BUFFERING, "no")], events).into_response())
}

/// The positions from which a request continues; none for a new stream. The header comes first,
/// because a browser that connects again repeats the first URL.
fn positions(
    ids: &Ids,
    parameters: &Parameters,
    request: &HeaderMap,
) -> Result<Vec<Position>, Problem> {
    let header = request.get("last-event-id").map(|id| String::from_utf8_lossy(id.as_bytes()));
    let Some(id) = header.as_deref().filter(|id| !id.is_empty()).or(parameters.get("position"))
    else {
        return Ok(Vec::new());
    };
    let text = ids.position(id).ok_or_else(|| {
        let text = "this gateway does not remember that id; continue from the data of the last \
                    event `position`, or begin again with from";
        Problem::new(StatusCode::GONE, text)
    })?;
    let parsed = text.split(BETWEEN_POSITIONS).map(str::parse);
    parsed.collect::<Result<_, _>>().map_err(|why| Problem::invalid(format!("the id: {why}")))
}
