//! How the rows of an input reach the cluster, given what earlier feeds have left.
//!
//! Where possible, a feed deduplicates *by row numbers*: it saves feed positions, and owners
//! recognise repeated rows, even from two concurrent commands. After an edit, a deletion or a data
//! loss, a number may refer to a different row. The feed then deduplicates *by comparison* with the
//! stored ticks, as the overlap mode `skip` always does.

use crate::inputs::Rows;
use crate::overlap::record::{self, Mark};
use crate::overlap::{Gate, Overlap};
use crate::start::{self, Start, StartError};
use crate::survey::{Reading, Survey, despite_deletions};
use core::ops::RangeInclusive;
use core::time::Duration;
use zepto_client::blocking::Blocking;
use zepto_client::{ClientError, FeedPosition};
use zepto_core::Epoch;
use zepto_feed::{Feed, Options, Origin};

/// Time for the control log to keep the copy of a position.
const COPY_WITHIN: Duration = Duration::from_secs(2);

/// What the user asks for.
#[derive(Clone, Debug, Default)]
pub struct Choices {
    /// How inputs are read.
    pub options: Options,
    /// The table.
    pub table: u16,
    /// What happens where the cluster has ticks already.
    pub overlap: Overlap,
    /// The event times that a replacement deletes, if the user has named them.
    pub replaced_times: Option<RangeInclusive<u64>>,
    /// Whether rows are sent that an earlier feed has stored.
    pub again: bool,
    /// Whether the caller guarantees that an input is stored only once. An input that has changed
    /// since it was fed is then refused. An input whose position the cluster may have dropped is
    /// compared with the stored ticks.
    pub is_once: bool,
    /// Whether there are more inputs than the cluster keeps positions. A repeated command then
    /// finds none of them, so each input without a position is looked for among the stored ticks.
    pub outnumbers_positions: bool,
    /// The number of the next input's first row.
    pub first_row: u64,
    /// Rows at the beginning of the next input that are not sent.
    pub skip_rows: u64,
}

/// What earlier feeds of a file have left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Earlier {
    /// No rows, or they do not matter.
    Nothing,
    /// Rows of a file with the same first row, or with the same path and mostly the same rows.
    Changed,
    /// Rows of which some may be lost, edited or deleted since.
    Unsure,
    /// Unknown: the file may have been fed, and the cluster may have dropped its position since.
    Forgotten,
    /// This many rows at its beginning.
    Stored(u64),
}

/// An input that can be sent.
pub struct Route<'a> {
    /// Its rows.
    pub feed: Box<dyn Feed>,
    /// Decides which of them are sent.
    pub gate: Gate<'a>,
    /// The position for [`Target::from`](crate::pump::Target::from), if it goes by numbers.
    pub from: Option<FeedPosition>,
    /// What earlier feeds have left.
    pub earlier: Earlier,
    /// Whether earlier feeds have sent all rows: the feed is at its end, and nothing is to be sent.
    pub is_complete: bool,
    /// Whether the last stored row came from an unterminated line that has grown since.
    pub is_inside_line: bool,
}

impl<'a> Route<'a> {
    /// Finds the route of an input, which may require reading the whole input. If the command is
    /// stopped meanwhile, the returned route is only good for the report, and must not be sent.
    ///
    /// # Errors
    /// No row can be sent.
    pub fn find(cluster: Blocking<'a>, rows: Rows, choices: &Choices) -> Result<Self, StartError> {
        if let (Rows::Remembered(file), 0) = (&rows, choices.skip_rows) {
            let start =
                start::find(cluster, &**file, &choices.options, choices.table, choices.again);
            return match start
                .and_then(|start| Planner::new(cluster, &**file, choices, start).route())
            {
                Err(_) if cluster.gauges.is_stopped() => {
                    Ok(Self::new(rows.open(&choices.options)?, Gate::default()))
                }
                route => route,
            };
        }
        let mut route = Self::new(rows.open(&choices.options)?, Gate::open(cluster));
        route.gate.pass_rows_below(choices.first_row + choices.skip_rows);
        if choices.overlap == Overlap::Skip {
            route.gate.skip_stored(cluster);
        }
        Ok(route)
    }

    fn new(feed: Box<dyn Feed>, gate: Gate<'a>) -> Self {
        Self {
            feed,
            gate,
            from: None,
            earlier: Earlier::Nothing,
            is_complete: false,
            is_inside_line: false,
        }
    }

    /// Whether the same command completes the input after an interruption.
    pub fn is_remembered(&self) -> bool {
        self.from.is_some() || self.gate.has_record()
    }
}

/// Finds the route of a file.
struct Planner<'a, 'b> {
    cluster: Blocking<'a>,
    file: &'b dyn Origin,
    choices: &'b Choices,
    options: Options,
    start: Start,
}

impl<'a, 'b> Planner<'a, 'b> {
    fn new(
        cluster: Blocking<'a>,
        file: &'b dyn Origin,
        choices: &'b Choices,
        start: Start,
    ) -> Self {
        let mut options = choices.options.clone();
        // A replacement continues nothing, and must get the rows for which it was planned.
        if choices.overlap != Overlap::Replace {
            options.direction = start.direction;
            options = options.with_rules(start.rules);
        }
        Self { cluster, file, choices, options, start }
    }

    fn route(&self) -> Result<Route<'a>, StartError> {
        let is_of_scan =
            |error: &StartError| matches!(error, StartError::Overlap(why) if why.is_of_scan());
        despite_deletions(self.cluster, is_of_scan, || self.try_route())
    }

    fn try_route(&self) -> Result<Route<'a>, StartError> {
        let Self { cluster, choices, start, .. } = self;
        if choices.overlap == Overlap::Replace {
            return self.unnumbered(Gate::open(*cluster), Some(Mark::Replacing));
        }
        if start.kept.iter().any(|kept| Mark::of(kept) == Some(Mark::Replacing)) {
            return Err(StartError::Replacing);
        }
        if choices.overlap == Overlap::Skip {
            return self.compared(Gate::open(*cluster), Earlier::Nothing);
        }
        match start.from {
            Some(from) => self.continued(from),
            None if !start.kept.is_empty() => self.changed(Gate::open(*cluster)),
            None if start.may_be_forgotten && choices.is_once => self.forgotten(),
            None if start.may_be_forgotten && choices.outnumbers_positions => self.one_of_many(),
            None if start.of_same_path.is_some() && self.is_corrected()? => {
                self.changed(Gate::open(*cluster))
            }
            None if start.may_be_unlisted && self.begins_with_stored_rows()? => {
                self.changed(Gate::open(*cluster))
            }
            None => self.unchecked(None),
        }
    }

    /// The route by numbers, without a look at the stored ticks.
    fn unchecked(&self, from: Option<FeedPosition>) -> Result<Route<'a>, StartError> {
        let mut gate = Gate::open(self.cluster);
        if self.start.kept.is_empty() && !self.choices.again {
            gate.note_new_id();
        }
        Ok(self.numbered(self.open()?, gate, from.unwrap_or_else(|| self.new_feed())))
    }

    /// The route of a file whose position the other files of its command may have pushed out. It
    /// goes by comparison if any of its rows may have been stored.
    fn one_of_many(&self) -> Result<Route<'a>, StartError> {
        let view = self.cluster.client.view();
        let survey = Survey::new(self.cluster, &view, self.new_feed(), self.choices.first_row)?;
        if survey.has_stored_rows(&mut *self.open()?)?
            || survey.count_perhaps_deleted(&mut *self.open()?)? > 0
        {
            let route = self.changed(Gate::open(self.cluster))?;
            return Ok(Route { earlier: Earlier::Forgotten, ..route });
        }
        self.unchecked(None)
    }

    /// The route of a file that fits a saved position: by numbers if a survey confirms them, and
    /// otherwise by comparison.
    fn continued(&self, mut from: FeedPosition) -> Result<Route<'a>, StartError> {
        let Self { cluster, choices, start, .. } = self;
        let mut gate = Gate::open(*cluster);
        let view = cluster.client.view();
        let survey = Survey::new(*cluster, &view, from, choices.first_row)?;
        if !from.is_whole(view.placement()) {
            return self.unsure(gate, &survey);
        }
        let mut feed = self.open()?;
        let mut findings = survey.examine(&mut *feed)?;
        let Reading { has_more, has_failed, was_interrupted, .. } = findings.reading;
        if has_more
            && start.kept.iter().any(|kept| (kept.rows, kept.bytes) > (from.rows, from.bytes))
        {
            return self.changed(gate);
        }
        if was_interrupted {
            gate.suspect_deletions(survey.deleted_since());
        }
        let Some(found) = findings.found.clone() else { return self.unsure(gate, &survey) };
        // Retention may overtake this scan. Then nothing confirms the numbers of an edited file.
        let failure = survey.count_absent(&mut findings, feed.names(), || self.open()).err();
        if findings.meets_stored
            && self.may_have_other_versions(&from)
            && (failure.is_some() || survey.have_numbers_misled(&findings, &mut *self.open()?)?)
        {
            return self.changed(gate);
        }
        gate.pass_further_rows(found);
        gate.adopt_counts(findings.counts, failure);
        // The earlier feed may have ended before its cancellations had acted on their trades.
        if !has_more && !has_failed && !feed.may_cancel_trades() {
            if start.needs_tagged_copy {
                self.keep_copy(from);
            }
            // Write the position again, because the cluster forgets the oldest ones first.
            gate.record_at_close(from);
            return Ok(Route { is_complete: true, ..self.numbered(feed, gate, from) });
        }
        if record::is_record(&from) {
            from.feed = self.new_feed().feed;
            gate.note_new_id();
        } else if has_more && from.rows > 0 && (start.kept.len() == 1 || start.needs_tagged_copy) {
            // The file may be a month that begins with the file of a day. This feed overwrites the
            // day's position, so a copy is kept for that file.
            self.keep_copy(from);
        }
        Ok(self.numbered(self.open()?, gate, from))
    }

    /// Whether another version of the file may have stored its rows under different row numbers. A
    /// file that was only appended to has at most two positions: its own, and a copy.
    fn may_have_other_versions(&self, from: &FeedPosition) -> bool {
        let Start { kept, of_same_path, may_be_unlisted, .. } = &self.start;
        let may_have_had_other_first_row = of_same_path.is_some() || *may_be_unlisted;
        !self.choices.is_once
            && (record::is_record(from) || kept.len() > 2 || may_have_had_other_first_row)
    }

    /// Whether the file is an edited version of the file that was last fed from the same path.
    fn is_corrected(&self) -> Result<bool, StartError> {
        let Some(earlier) = self.start.of_same_path else { return Ok(false) };
        let view = self.cluster.client.view();
        let survey = Survey::new(self.cluster, &view, earlier, self.choices.first_row)?;
        Ok(survey.shares_most_rows(&mut *self.open()?)?)
    }

    fn begins_with_stored_rows(&self) -> Result<bool, StartError> {
        let view = self.cluster.client.view();
        let survey = Survey::new(self.cluster, &view, self.new_feed(), self.choices.first_row)?;
        Ok(survey.begins_with_stored_rows(&mut *self.open()?)?)
    }

    /// The route of a file whose position the cluster may have dropped. No in-progress marker is
    /// saved, so a retry after an interruption takes this route again.
    fn forgotten(&self) -> Result<Route<'a>, StartError> {
        let view = self.cluster.client.view();
        let survey = Survey::new(self.cluster, &view, self.new_feed(), self.choices.first_row)?;
        if let rows @ 1.. = survey.count_perhaps_deleted(&mut *self.open()?)? {
            return Err(StartError::PerhapsDeleted { rows });
        }
        let mut gate = Gate::open(self.cluster);
        gate.skip_own(self.cluster);
        Ok(Route { earlier: Earlier::Forgotten, ..self.unnumbered(gate, None)? })
    }

    /// The route of a file whose position fits, but whose row numbers cannot be trusted.
    fn unsure(&self, mut gate: Gate<'a>, survey: &Survey<'_>) -> Result<Route<'a>, StartError> {
        gate.note_fed_before(survey.fed_before(&mut *self.open()?)?);
        self.compared(gate, Earlier::Unsure)
    }

    fn numbered(&self, feed: Box<dyn Feed>, mut gate: Gate<'a>, from: FeedPosition) -> Route<'a> {
        gate.continue_at(&from, self.choices.first_row);
        if !self.choices.again {
            gate.rely_on_positions(self.start.known.clone());
        }
        let earlier = if from.rows > 0 { Earlier::Stored(from.rows) } else { Earlier::Nothing };
        let is_inside_line = self.start.is_inside_line;
        Route { from: Some(from), earlier, is_inside_line, ..Route::new(feed, gate) }
    }

    /// The route of a file of which another version was fed.
    fn changed(&self, mut gate: Gate<'a>) -> Result<Route<'a>, StartError> {
        if self.choices.is_once {
            return Err(StartError::Changed);
        }
        let earlier = self.start.kept.iter().chain(&self.start.of_same_path);
        // Without a position, any deletion may have come after the earlier feed.
        let unlisted = FeedPosition { since: Epoch(0), ..self.new_feed() };
        let first = earlier.min_by_key(|kept| kept.since).unwrap_or(&unlisted);
        let view = self.cluster.client.view();
        gate.suspect_deletions(Survey::new(self.cluster, &view, *first, 0)?.deleted_since());
        self.displace(self.start.of_same_path.as_slice())?;
        let route = self.compared(gate, Earlier::Changed)?;
        self.check_none_appends()?;
        Ok(route)
    }

    /// The stored rows that have led to a comparison may be those of a command that has just begun
    /// to append the file. It holds no lease, so both would send the other rows.
    fn check_none_appends(&self) -> Result<(), StartError> {
        let kept = start::kept_positions(self.cluster)?;
        let own = self.new_feed();
        let appends = |other| self.start.known.is_rival(&own, other) && !record::is_record(other);
        if kept.iter().any(appends) { Err(StartError::Overtaken) } else { Ok(()) }
    }

    fn compared(&self, mut gate: Gate<'a>, earlier: Earlier) -> Result<Route<'a>, StartError> {
        gate.skip_stored(self.cluster);
        // The next feed must learn that rows of this file may be stored. Any saved position with
        // the same first row shows that, so a marker is needed only if there is none.
        let mark = self.start.kept.is_empty().then_some(Mark::Comparing);
        Ok(Route { earlier, ..self.unnumbered(gate, mark)? })
    }

    /// A route that saves no positions while it sends. The in-progress marker `mark` is saved now,
    /// and the final position when the gate closes.
    fn unnumbered(&self, mut gate: Gate<'a>, mark: Option<Mark>) -> Result<Route<'a>, StartError> {
        let Start { kept, from, first_row, tag, .. } = &self.start;
        if *first_row == 0 {
            return Ok(Route::new(self.open()?, gate));
        }
        self.displace(kept)?;
        // A command that is repeated every minute must not push other positions out of the log.
        let marked = kept.iter().copied().find(|kept| Mark::of(kept).is_some());
        let is_of_path = |from: &FeedPosition| tag.is_none_or(|tag| tag.is_on(from));
        let earlier =
            from.filter(|from| record::is_record(from) && kept.len() > 1 && is_of_path(from));
        let mut position = marked.or(earlier).unwrap_or_else(|| self.new_record());
        position.since = Epoch(self.cluster.client.view().index());
        if let Some(mark) = mark {
            record::keep(self.cluster, &mark.on(position))?;
        }
        gate.record_at_close(position);
        Ok(Route::new(self.open()?, gate))
    }

    /// Ends the feeds of these positions, in case they still run. They hold no lease, and owners
    /// would not recognise their rows among those that this feed sends under another id.
    fn displace(&self, positions: &[FeedPosition]) -> Result<(), ClientError> {
        let cluster = self.cluster;
        for position in positions.iter().filter(|position| !record::is_record(position)) {
            cluster.displace_feed(position.feed)?;
        }
        Ok(())
    }

    /// Keeps a position under this file's path. The copy only helps later feeds to recognise the
    /// file, so this feed goes on in any case.
    fn keep_copy(&self, position: FeedPosition) {
        let copy = FeedPosition { feed: self.new_record().feed, ..position };
        if let Err(error) =
            self.cluster.wait(self.cluster.client.keep_feed_position(&copy, COPY_WITHIN))
        {
            tracing::debug!(%error, "the earlier position of a file was not kept");
        }
    }

    fn new_record(&self) -> FeedPosition {
        self.tagged(record::new(self.cluster.client, self.choices.table, self.start.first_row))
    }

    fn new_feed(&self) -> FeedPosition {
        self.tagged(self.cluster.client.new_feed(self.choices.table, self.start.first_row))
    }

    fn tagged(&self, position: FeedPosition) -> FeedPosition {
        self.start.tag.map_or(position, |tag| tag.on(position))
    }

    fn open(&self) -> Result<Box<dyn Feed>, StartError> {
        Ok(self.file.open(&self.options)?)
    }
}
