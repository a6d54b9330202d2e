//! Server-sent events, from the events of subscribers.
//!
//! Invariant: an id stands for exactly the ticks up to its event, and never for a position behind
//! a gap or a deletion that was not sent before. Ticks are in no event without an id.

use core::time::Duration;

use axum::response::sse;
use serde_json::json;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, timeout_at};
use zepto_client::subscriber::Event;
use zepto_client::{Client, ClientError, Subscriber};
use zepto_console::argument::show_time;
use zepto_console::failure::{Cause, Failure};

use super::ids::Issuer;
use crate::gateway::body::separate;
use crate::gateway::problem::Problem;
use crate::printer::TickPrinter;
use crate::watch::next_of_any;

/// Separates the positions of several subscribers.
pub(super) const BETWEEN_POSITIONS: &str = "~";
/// Least time between two events, unless one is full. It bounds the work for their ids.
const GATHER_FOR: Duration = Duration::from_millis(20);
/// Bytes from which an event is full.
const FULL_BYTES: usize = 64 << 10;
/// Time between two events with a position that is too long for an id.
const POSITION_EVERY: Duration = Duration::from_secs(5);
/// Time for a node to say whether it still knows the key of an interrupted stream.
const WHOAMI_WITHIN: Duration = Duration::from_secs(2);

/// The subscribers of a stream.
pub(super) struct Source {
    pub client: Client,
    /// The same, which waits for nodes that start again.
    pub patient: Client,
    pub subscribers: Vec<Subscriber>,
    /// Makes JSON Lines.
    pub printer: TickPrinter,
}

/// What is sent together.
#[derive(Default)]
struct Gathered {
    /// They come before the ticks.
    notices: Vec<sse::Event>,
    /// Length of their texts.
    notice_bytes: usize,
    /// JSON Lines.
    ticks: Vec<u8>,
    has_caught_up: bool,
}

/// An open stream.
pub(super) struct Events {
    source: Source,
    issuer: Issuer,
    allows_gaps: bool,
    /// The subscribers that have not caught up.
    behind: usize,
    sent_at: Instant,
    position_due: Instant,
    _slot: OwnedSemaphorePermit,
}

/// An event with a name.
pub(super) fn named(name: &str, data: &str) -> sse::Event {
    sse::Event::default().event(name).data(data)
}

fn notice(name: &str, text: &str) -> sse::Event {
    named(name, &json!({"text": text}).to_string())
}

impl Events {
    pub(super) fn new(
        source: Source,
        issuer: Issuer,
        allows_gaps: bool,
        slot: OwnedSemaphorePermit,
    ) -> Self {
        let (behind, now) = (source.subscribers.len(), Instant::now());
        Self { source, issuer, allows_gaps, behind, sent_at: now, position_due: now, _slot: slot }
    }

    /// The remarks of the opening, and an id, so that a caller who loses the connection before its
    /// first tick misses none.
    pub(super) fn first(&mut self, remarks: &[String]) -> Vec<sse::Event> {
        let notes = remarks.iter().map(|remark| notice("note", remark));
        self.with_id(notes.chain([named("ready", "{}")]).collect())
    }

    /// Waits for the next events. After an error, what was gathered is lost with its position, so a
    /// stream that continues gets it again.
    pub(super) async fn next(&mut self) -> Result<Vec<sse::Event>, Problem> {
        let mut gathered = Gathered::default();
        let (event, index) = next_of_any(&mut self.source.subscribers).await;
        self.take(event, index, &mut gathered).await?;
        let until = self.sent_at + GATHER_FOR;
        while gathered.ticks.len() + gathered.notice_bytes < FULL_BYTES
            && !gathered.has_caught_up
            && let Ok((event, index)) =
                timeout_at(until, next_of_any(&mut self.source.subscribers)).await
        {
            self.take(event, index, &mut gathered).await?;
        }
        let Gathered { notices: mut events, mut ticks, has_caught_up, .. } = gathered;
        if ticks.pop().is_some() {
            separate(&mut ticks);
            let list = format!("[{}]", String::from_utf8_lossy(&ticks));
            events.push(sse::Event::default().data(list));
        }
        let mut events = self.with_id(events);
        events.extend(has_caught_up.then(|| named("caught_up", "{}")));
        self.sent_at = Instant::now();
        Ok(events)
    }

    async fn take(
        &mut self,
        event: Event,
        index: usize,
        gathered: &mut Gathered,
    ) -> Result<(), Failure> {
        let Source { client, patient, subscribers, printer } = &mut self.source;
        let failed = |error: ClientError| Failure::from(&error);
        let mut tell = |name: &str, text: &str| {
            gathered.notices.push(notice(name, text));
            gathered.notice_bytes += text.len();
        };
        match event {
            Event::Ticks => {
                let ticks = subscribers[index].ticks();
                let ids = ticks.iter().map(|tick| tick.symbol);
                printer.learn_names(patient, ids).await.map_err(failed)?;
                gathered
                    .ticks
                    .extend(printer.format(ticks, u64::MAX).await.map_err(failed)?.text.bytes());
            }
            Event::CaughtUp => {
                self.behind = self.behind.saturating_sub(1);
                gathered.has_caught_up = self.behind == 0;
            }
            Event::Gap(gap) => {
                // The gap is told even if the name of its symbol cannot be found.
                drop(printer.learn_names(client, gap.symbol.into_iter()).await);
                let text = gap.describe(&printer.names);
                if !self.allows_gaps {
                    return Err(Failure::Because(Cause::Gap, text));
                }
                tell("gap", &text);
            }
            Event::Deleted(deletion) => tell("deleted", &deletion.describe(show_time)),
            Event::UnknownDeletions => tell("deleted", Event::UNKNOWN_DELETIONS),
            // A subscriber waits for a key to come back, but a removed one must not keep a stream.
            Event::Interrupted(why) => match client.within(WHOAMI_WITHIN).whoami().await {
                Err(denied @ ClientError::Denied(_)) => return Err(failed(denied)),
                _ => tell("waiting", &why),
            },
            Event::Resumed => tell("resumed", "ticks arrive again"),
            Event::Denied(why) => return Err(Failure::Because(Cause::Denied, why)),
            Event::Failed(why) => return Err(Failure::Failed(why)),
            _ => {}
        }
        Ok(())
    }

    /// Gives the last of the events the id of the current position.
    fn with_id(&mut self, mut events: Vec<sse::Event>) -> Vec<sse::Event> {
        let Some(last) = events.pop() else { return events };
        let positions = self.source.subscribers.iter().map(|it| it.position().to_string());
        // The subscribers take turns, but a position that keeps its order changes less.
        let mut positions = Vec::from_iter(positions);
        positions.sort_unstable();
        let position = positions.join(BETWEEN_POSITIONS);
        let id = self.issuer.id(&position);
        events.push(last.id(&id));
        if id != position && self.position_due <= Instant::now() {
            self.position_due = Instant::now() + POSITION_EVERY;
            events.push(named("position", &position));
        }
        events
    }
}
