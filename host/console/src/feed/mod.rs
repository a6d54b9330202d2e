//! The steps of a feed, with their messages: find the inputs, prepare each, send it, and check it.
//!
//! A front end decides on which thread they run, and `say` shows a message to its user.

use std::path::PathBuf;

use zepto_client::{Client, ClientError, Durability, FeedPosition, ProducerOptions, TickProducer};
use zepto_core::limits::FEED_POSITIONS_MAX;
use zepto_feed::{Feed, FeedError, Options, Origin};
use zepto_load::inputs::{self, Input, Rows};
use zepto_load::pump::{self, Gauges, Target};
use zepto_load::retention::Watch;
use zepto_load::start::{self, Earlier, Start, StartError};

use crate::failure::Failure;
use crate::format;
pub use outcome::{Outcome, check_lines, unfinished};

mod outcome;
mod retention;

/// How inputs are read and sent.
#[derive(Clone, Debug, Default)]
pub struct Plan {
    /// How they are read.
    pub options: Options,
    /// The table.
    pub table: u16,
    /// Whether rows are sent that an earlier feed has stored.
    pub again: bool,
    /// Whether an input that has changed since it was fed is refused, instead of sent as a new one.
    pub refuses_changed: bool,
    /// When a row is acknowledged.
    pub durability: Durability,
    /// The number of the next input's first row.
    pub first_row: u64,
    /// Rows at the beginning of the next input that are not sent.
    pub skip_rows: u64,
}

/// The failure of a feed whose input cannot be read.
pub fn unreadable(error: FeedError) -> Failure {
    Failure::failed("feed", error)
}

impl Plan {
    /// The files that some paths stand for. The beginning of each is checked.
    pub fn inputs(&self, paths: &[PathBuf], say: &impl Fn(String)) -> Result<Vec<Input>, Failure> {
        let files = inputs::files(paths).map_err(unreadable)?;
        if files.len() > FEED_POSITIONS_MAX && !self.again {
            let [files, most] = [files.len(), FEED_POSITIONS_MAX].map(|n| format::count(n as u64));
            let why = format!(
                "there are {files} files, and the cluster remembers {most}, so a repetition would \
                 store rows twice; feed a part of them at a time, or add --again to send all rows"
            );
            return Err(Failure::failed("feed", why));
        }
        let empty = |error| say(format!("{error}; going on with the other files"));
        inputs::check(files, &self.options, empty).map_err(unreadable)
    }

    /// Finds where an input continues, and opens it and its producer.
    pub async fn prepare(
        &self,
        client: &Client,
        Input { name, rows, .. }: Input,
        say: &impl Fn(String),
    ) -> Result<Ready, Failure> {
        let Self { mut options, table, again, first_row, skip_rows, .. } = self.clone();
        let from = match &rows {
            Rows::Remembered(origin) if skip_rows == 0 => {
                start(self, client, (&name, &**origin), &mut options, say).await?
            }
            _ => None,
        };
        let feed = rows.open(&options).map_err(unreadable)?;
        let producer = self.producer(client, from).await;
        let producer = producer.map_err(|error| Failure::of_client("feed", &error))?;
        let target = Target { table, first_row, skip_rows, from, rows_per_s: None };
        let watch = Watch::begin(client, &target).await;
        Ok(Ready { name, feed, producer, target, watch, again })
    }

    /// Goes on to the input after this one.
    pub fn advance(&mut self, sent: &Outcome) {
        (self.first_row, self.skip_rows) = (self.first_row + sent.pumped.rows, 0);
    }

    async fn producer(
        &self,
        client: &Client,
        feed: Option<FeedPosition>,
    ) -> Result<TickProducer, ClientError> {
        let level = match self.durability {
            // A row that is lost with its owner is never sent again, and no sync would notice it.
            Durability::Memory if client.has_journal().await? => Durability::Replicated,
            level => level,
        };
        client.producer_for(level, ProducerOptions { feed, ..Default::default() }).await
    }
}

/// An input that can be sent.
pub struct Ready {
    name: String,
    feed: Box<dyn Feed>,
    producer: TickProducer,
    target: Target,
    watch: Watch,
    again: bool,
}

impl Ready {
    /// Sends the rows, on a thread that may block.
    pub fn send(self, gauges: &Gauges, say: &impl Fn(String)) -> Outcome {
        let Self { name, mut feed, producer, target, mut watch, again } = self;
        // A pipe may never end.
        let reports_early = feed.progress().total.is_none();
        let pumped = pump::pump(producer, &mut *feed, target, gauges, |sent| {
            if watch.note(sent.rows) && reports_early {
                retention::report(&watch, say);
            }
        });
        let lacks_line = unfinished(&name, &*feed, say);
        retention::report(&watch, say);
        Outcome { name, pumped, feed, lacks_line, from: target.from, watch, again }
    }
}

/// Says where the feed of a file starts, and sets its direction. `None` if a node of the cluster
/// runs a program that keeps no positions.
async fn start(
    plan: &Plan,
    client: &Client,
    (name, origin): (&str, &dyn Origin),
    options: &mut Options,
    say: &impl Fn(String),
) -> Result<Option<FeedPosition>, Failure> {
    let found = start::find(client, (origin, options), plan.table, plan.again).await;
    let Start { from, earlier, is_inside_line, direction } = match found {
        Ok(start) => start,
        Err(StartError::Cluster(ClientError::Unsupported(_))) => return Ok(None),
        Err(StartError::Cluster(error)) => {
            return Err(Failure::of_client("feed: positions of earlier feeds", &error));
        }
        Err(StartError::Feed(error)) => return Err(unreadable(error)),
    };
    options.direction = direction;
    match earlier {
        Earlier::Nothing => {}
        Earlier::Changed if plan.refuses_changed => {
            return Err(Failure::Usage(format!(
                "{name} begins like one that is stored, but is shorter or has other rows, so some \
                 would be stored twice; delete the earlier rows, and add --again"
            )));
        }
        Earlier::Changed => say(format!(
            "{name} has changed since it was fed, or other flags give other rows: it \
             is a new feed, and all its rows are sent, also those that are stored already"
        )),
        Earlier::Lost => {
            say(format!("{name} was fed before; rows that may be lost since are sent again"))
        }
        Earlier::Stored => say(format!(
            "{name} continues after row {}, the last one that was stored; use --again \
             to send all rows",
            format::count(from.rows),
        )),
    }
    if is_inside_line {
        say(format!(
            "{name}: the last stored row came from a line without an end, which has \
             more characters now; the row keeps its old values: delete the rows of the file, and \
             feed it with --again"
        ));
    }
    Ok(Some(from))
}
