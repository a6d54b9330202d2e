//! The steps of a feed, with their messages: find the inputs, send each, and check it.
//!
//! A front end decides on which thread they run, and `say` shows a message to its user. Failures
//! name no command: each front end has its own.

use std::path::PathBuf;

use tokio::runtime::Handle;
use tokio::time::Instant;
use zepto_client::blocking::Blocking;
use zepto_client::lease::Lease;
use zepto_client::rows::NARROW_FIELDS;
use zepto_client::{ClientError, Durability, FeedPosition, ProducerOptions, TickProducer};
use zepto_core::limits::FEED_POSITIONS_MAX;
use zepto_feed::{Feed, FeedError, Flag};
use zepto_load::corrections::{Applied, Corrections};
use zepto_load::inputs::{self, Input};
use zepto_load::overlap::{Counts, Gate, Overlap, OverlapError, Replacement};
use zepto_load::pump::{self, BATCH_ROWS, Finished, Pumped, SendError, Sent, Target};
use zepto_load::retention::Watch;
use zepto_load::route::{Choices, Earlier, Route};
use zepto_load::seams::Seams;
use zepto_load::start::StartError;

use crate::failure::Failure;
use crate::format;
use crate::overlap::{FlagConflict, WAITS_FOR_LEASE, check_again, warnings};
use crate::pumped::unacknowledged;
use outcome::{HALF_REPLACED, Repetition};
pub use outcome::{Outcome, unfinished};
pub use spare::SpareProducer;

mod corrections;
mod names;
mod outcome;
mod retention;
mod spare;

/// How inputs are read and sent.
#[derive(Debug)]
pub struct Plan {
    /// What the user asks for.
    pub choices: Choices,
    /// When a row is acknowledged.
    pub durability: Durability,
    /// Whether the rows after an error are still read, to count them as not sent. It is for an
    /// input that is in memory anyway, such as a data frame.
    pub counts_rest: bool,
    /// Sends the inputs that need no id of their own. Plans of one client may share it.
    pub spare: SpareProducer,
    /// With `--overlap replace`: begun by the first input, and finished by the last one.
    replacement: Option<Replacement>,
    /// The cancellations and corrections of the input, or of all inputs of the replacement.
    corrections: Corrections,
    /// Keeps other commands from comparing or replacing ticks of the table meanwhile.
    lease: Option<Lease>,
}

/// The failure of a feed whose input cannot be read.
pub fn unreadable(error: FeedError) -> Failure {
    Failure::Unreadable(Box::new(error))
}

impl Plan {
    /// The plan for some choices, unless they contradict each other.
    pub fn new(choices: Choices) -> Result<Self, FlagConflict> {
        check_again(choices.overlap, choices.again)?;
        if choices.skip_rows > 0 && choices.overlap != Overlap::Append {
            return Err(FlagConflict::SkipRows);
        }
        let guesses_times = choices.overlap == Overlap::Replace && choices.replaced_times.is_none();
        let options = &choices.options;
        if guesses_times && (!options.conditions.is_empty() || options.measurement.is_some()) {
            return Err(FlagConflict::Conditions);
        }
        Ok(Self {
            choices,
            durability: Durability::default(),
            counts_rest: false,
            spare: SpareProducer::default(),
            replacement: None,
            corrections: Corrections::default(),
            lease: None,
        })
    }

    /// The files that some paths stand for. The beginning of each is checked.
    pub fn inputs(&self, paths: &[PathBuf], say: &impl Fn(String)) -> Result<Vec<Input>, Failure> {
        let files = inputs::files(paths).map_err(unreadable)?;
        let empty = |error| say(format!("{error}; going on with the other files"));
        inputs::check(files, &self.choices, empty).map_err(unreadable)
    }

    /// Sends one input. It blocks, so it needs a thread of its own. `later` has the inputs that the
    /// caller sends afterwards: a replacement checks them all before the first one, and deletes the
    /// old ticks after the last one. An error means that no row of this input was sent.
    pub fn send(
        &mut self,
        cluster: Blocking<'_>,
        input: Input,
        later: &[Input],
        say: &impl Fn(String),
    ) -> Result<Outcome, Failure> {
        self.choices.outnumbers_positions |= later.len() >= FEED_POSITIONS_MAX;
        let sent = self.send_input(cluster, input, later, say);
        let is_complete = |it: &Outcome| is_acknowledged(&it.pumped) && it.closed.is_ok();
        let keeps_lease = !later.is_empty()
            && self.choices.overlap != Overlap::Append
            && sent.as_ref().is_ok_and(is_complete);
        if !keeps_lease {
            self.release_lease(cluster);
        }
        sent
    }

    fn send_input(
        &mut self,
        cluster: Blocking<'_>,
        input: Input,
        later: &[Input],
        say: &impl Fn(String),
    ) -> Result<Outcome, Failure> {
        let name = input.name.clone();
        let follows_another = self.replacement.is_some();
        let begun = self.begin(cluster, input, later, say).map_err(|error| match error {
            _ if cluster.gauges.is_stopped() => Failure::Interrupted,
            _ if follows_another => Failure::Failed(format!("{error}; {HALF_REPLACED}")),
            error => start_failure(&name, error),
        });
        let (route, producer) = begun?;
        let unit = self.unit();
        explain(&name, &route, unit, say);
        let Choices { table, first_row, skip_rows, overlap, again, .. } = self.choices;
        let repetition = match (route.is_remembered() || overlap != Overlap::Append, again) {
            (true, false) => Repetition::SameCommand,
            (true, true) => Repetition::WithoutAgain,
            (false, _) => Repetition::SkippingStored,
        };
        let Route { mut feed, mut gate, from, .. } = route;
        let target = Target { table, first_row, skip_rows, from, rows_per_s: None };
        let mut watch = Handle::current().block_on(Watch::begin(cluster.client, &target));
        // A pipe may never end, so the warning about retention cannot wait for its end.
        let reports_early = feed.progress().total.is_none();
        let mut seams = Seams::default();
        let mut pumped = match producer {
            None if cluster.gauges.is_stopped() => {
                Pumped::nothing(0, Err(SendError::Stopped.into()))
            }
            None => Pumped::nothing(from.map_or(0, |from| from.rows), Ok(())),
            Some(producer) => {
                let may_cancel = feed.may_cancel_trades();
                let mut in_pauses = corrections::InPauses::default();
                let mut note = |sent: Sent<'_>| {
                    seams.note(sent);
                    if may_cancel {
                        self.corrections.note(sent, table);
                    }
                    if sent.is_pause && overlap != Overlap::Replace {
                        in_pauses.apply(&mut self.corrections, cluster, say);
                    }
                    if watch.note(sent.rows) && reports_early {
                        retention::report(&watch, unit, say);
                    }
                };
                let Finished { pumped, producer } =
                    pump::pump(producer, &mut *feed, target, &mut gate, cluster.gauges, &mut note);
                self.spare.keep(producer, self.durability);
                pumped
            }
        };
        let mut closed = Ok(());
        let mut unread = 0;
        if is_acknowledged(&pumped) {
            closed = self.close(cluster, &mut gate, feed.names(), later.is_empty());
            // Only an input whose times meet stored ticks can step back behind them.
            if closed.is_ok() && (gate.counts().overlapping > 0 || overlap == Overlap::Skip) {
                closed = seams.join(cluster, table, feed.names());
            }
        } else if self.counts_rest && !cluster.gauges.is_stopped() {
            let all = gate.rows_read() + count_rest(&mut *feed);
            let known = pumped.account.accepted + gate.counts().left_out().rows();
            unread = all.saturating_sub(feed.ticks_of_rows().parts + known);
        }
        let is_abandoned = matches!(pumped.end, Err(pump::PumpError::Feed(_)))
            && unacknowledged(&pumped).is_none()
            && overlap != Overlap::Replace;
        if is_abandoned {
            gate.abandon(cluster, feed.names());
        }
        let has_deleted_in_pauses = corrections::have_acted(self.corrections.applied());
        let mut applied = Applied::default();
        // A replacement deletes its old trades first, corrected ones among them.
        if is_abandoned || is_acknowledged(&pumped) && closed.is_ok() && self.replacement.is_none()
        {
            let began = Instant::now();
            corrections::announcement(&name, self.corrections.applied()).into_iter().for_each(say);
            (applied, closed) = self.apply_corrections(cluster);
            closed = closed.map_err(|error| corrections::failure(&error, repetition));
            pumped.elapsed += began.elapsed();
            match &closed {
                Ok(()) => corrections::warnings(&name, applied).for_each(say),
                // The outcome names only the first error.
                Err(error) if is_abandoned => say(format!("{name}: {error}")),
                Err(_) => {}
            }
        }
        watch.gone = gate.counts().gone;
        let mut counts = gate.counts().clone();
        if has_deleted_in_pauses && let Some(why) = &mut counts.unchecked {
            *why = "its reports have changed the stored trades meanwhile".into();
        }
        self.warn(&name, &*feed, &pumped, &watch, &counts, say);
        self.choices.first_row += pumped.rows;
        self.choices.skip_rows = 0;
        let is_stopped = cluster.gauges.is_stopped();
        if is_stopped && overlap == Overlap::Replace {
            say(HALF_REPLACED.into());
        }
        Ok(Outcome {
            name,
            pumped,
            feed,
            counts,
            applied,
            unread,
            closed,
            watch,
            overlap,
            repetition,
            is_stopped,
        })
    }

    /// What messages call the things that positions and retention count.
    fn unit(&self) -> &'static str {
        match &self.choices.options.target {
            zepto_feed::Target::Rows(fields) if fields.len() > NARROW_FIELDS => "tick",
            _ => "row",
        }
    }

    /// Applies the rest of the cancellations and corrections, and forgets them all.
    fn apply_corrections(&mut self, cluster: Blocking<'_>) -> (Applied, Result<(), ClientError>) {
        let mut all = core::mem::take(&mut self.corrections);
        let is_appended = self.choices.overlap == Overlap::Append;
        let recalled = if is_appended { Ok(()) } else { all.recall(cluster) };
        let result = recalled.and_then(|()| all.apply(cluster));
        (all.applied(), result)
    }

    /// Says what the user should know about an input that was sent.
    fn warn(
        &self,
        name: &str,
        feed: &dyn Feed,
        pumped: &Pumped,
        watch: &Watch,
        counts: &Counts,
        say: &impl Fn(String),
    ) {
        unfinished(name, feed, say);
        if pumped.account.accepted > 0 {
            names::warning(name, feed.names()).into_iter().for_each(say);
        }
        retention::report(watch, self.unit(), say);
        warnings(name, counts, self.choices.overlap).into_iter().for_each(say);
    }

    /// The route of an input, and its producer if it has rows to send.
    fn begin<'a>(
        &mut self,
        cluster: Blocking<'a>,
        input: Input,
        later: &[Input],
        say: &impl Fn(String),
    ) -> Result<(Route<'a>, Option<TickProducer>), StartError> {
        match self.choices.overlap {
            Overlap::Append => {}
            // A pipe may never end, and would keep all other commands waiting.
            Overlap::Skip if input.length.is_none() => self.release_lease(cluster),
            Overlap::Skip | Overlap::Replace => self.acquire_lease(cluster, say)?,
        }
        if self.choices.overlap == Overlap::Replace && self.replacement.is_none() {
            let all = [&input].into_iter().chain(later);
            self.replacement = Some(Replacement::by_inputs(cluster, all, &self.choices)?);
        }
        let mut route = Route::find(cluster, input.rows, &self.choices)?;
        self.replacement.iter().for_each(|replacement| route.gate.replace(cluster, replacement));
        if matches!(route.earlier, Earlier::Changed | Earlier::Unsure | Earlier::Forgotten) {
            self.acquire_lease(cluster, say)?;
            route.gate.begin_now(cluster);
        }
        let open = || self.producer(cluster, route.from);
        let producer = (!route.is_complete).then(open).transpose();
        Ok((route, if cluster.gauges.is_stopped() { None } else { producer? }))
    }

    fn acquire_lease(
        &mut self,
        cluster: Blocking<'_>,
        say: &impl Fn(String),
    ) -> Result<(), ClientError> {
        if self.lease.is_none() {
            let waits = || say(WAITS_FOR_LEASE.into());
            self.lease =
                Some(cluster.wait(Lease::take(cluster.client, Some(self.choices.table), waits))?);
        }
        Ok(())
    }

    fn release_lease(&mut self, cluster: Blocking<'_>) {
        if let Some(lease) = self.lease.take().filter(|_| !cluster.gauges.is_abandoned()) {
            Handle::current().block_on(lease.end());
        }
    }

    /// Closes the gate of an input whose rows are all acknowledged. After the last input, a
    /// replacement deletes the old ticks.
    fn close(
        &mut self,
        cluster: Blocking<'_>,
        gate: &mut Gate<'_>,
        names: &[String],
        is_last: bool,
    ) -> Result<(), ClientError> {
        gate.close(cluster, names, self.replacement.as_mut())?;
        if let Some(replacement) = self.replacement.take_if(|_| is_last) {
            gate.finish_replacement(cluster, replacement)?;
        }
        Ok(())
    }

    fn producer(
        &self,
        cluster @ Blocking { client, .. }: Blocking<'_>,
        feed: Option<FeedPosition>,
    ) -> Result<TickProducer, ClientError> {
        if feed.is_none()
            && self.lease.is_none()
            && let Some(producer) = self.spare.take(self.durability)
        {
            return Ok(producer);
        }
        let level = match self.durability {
            // A row that is lost with its owner is never sent again, and no sync would notice it.
            Durability::Memory if cluster.persist(|| client.has_journal())? => {
                Durability::Replicated
            }
            level => level,
        };
        let options = ProducerOptions { feed, ..Default::default() };
        let mut producer = cluster.persist(|| client.producer_for(level, options))?;
        self.lease.iter().for_each(|lease| lease.bind(&mut producer));
        Ok(producer)
    }
}

/// The failure of the input `name`, of which no row was sent.
fn start_failure(name: &str, error: StartError) -> Failure {
    match error {
        StartError::Feed(error) => unreadable(error),
        StartError::Positions(error) => Failure::of_client("positions of earlier feeds", &error),
        StartError::Cluster(error) => Failure::from(&error),
        StartError::Changed | StartError::PerhapsDeleted { .. } => {
            Failure::Usage(format!("{name}: {error}"))
        }
        StartError::Overlap(OverlapError::UnclearPeriod { .. }) => {
            Failure::Failed(error.to_string())
        }
        error => Failure::Failed(format!("{name}: {error}")),
    }
}

fn is_acknowledged(pumped: &Pumped) -> bool {
    pumped.end.is_ok() && unacknowledged(pumped).is_none()
}

/// Tells the user how earlier feeds of this input affect which rows are sent.
fn explain(name: &str, route: &Route<'_>, unit: &str, say: &impl Fn(String)) {
    match route.earlier {
        Earlier::Nothing | Earlier::Forgotten => {}
        Earlier::Changed => say(format!(
            "{name} begins like a file that was fed before, or has changed since it was fed: only \
             rows that the cluster lacks are sent, and earlier versions of rows stay; {} removes \
             those",
            Flag::With("overlap", "replace")
        )),
        Earlier::Unsure => say(format!(
            "{name} was fed before; it is compared with the stored ticks, and lost rows are sent \
             again"
        )),
        Earlier::Stored(rows) => say(format!(
            "{name} continues after {unit} {}, the last one that was stored; use {} to send all \
             rows",
            format::count(rows),
            Flag::On("again"),
        )),
    }
    if route.is_inside_line {
        say(format!(
            "{name}: the last stored row came from a line without an end, which has more \
             characters now; the row keeps its old values; {} corrects it",
            Flag::With("overlap", "replace")
        ));
    }
}

/// Reads the rest of a feed, and counts its rows.
fn count_rest(feed: &mut dyn Feed) -> u64 {
    let next = || feed.next_batch(&mut Vec::new(), BATCH_ROWS).ok().filter(|rows| *rows > 0);
    core::iter::from_fn(next).sum::<usize>() as u64
}
