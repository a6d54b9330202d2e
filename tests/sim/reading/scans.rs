//! A program reads a cut in small pages, each from the owner that its view names.

use super::{Program, Stage};
use crate::oracle::reading::{Scanned, Taken};
use crate::oracle::{Failure, Oracle, ensure};
use crate::parts::reader_of;
use crate::world::World;
use zepto_client::scan::{ColumnSet, Progress};
use zepto_shard::cut;
use zepto_store::reading::{Question, StepError, Wanted};

/// A scan in progress.
pub(super) struct Scanning {
    progress: Progress,
    scanned: Scanned,
}

impl World {
    pub(super) fn begin_scan(&mut self, program: &mut Program, taken: Taken) -> Stage {
        let selection = program.selection.clone();
        let times = selection.times;
        let kinds = selection.kinds;
        let wanted = Wanted::Chunks(ColumnSet::ALL);
        let question = Question { table: Some(0), times, kinds, wanted };
        let symbols = selection.symbols.as_deref();
        let mut progress = Progress::new(question, &taken.cut, &program.view, symbols);
        let ticks: u64 = taken.cut.ends.iter().map(|end| end.sequence).sum();
        progress.rows_max = (1 + ticks / self.rng.log_within(2, 200)) as u32;
        (program.scans_left, program.idle) = (program.scans_left - 1, 0);
        let now = self.now();
        self.trace().note(|| format!("{now:>12} a scan begins: {selection:?}, {:?}", taken.cut));
        Stage::Scanning(Box::new(Scanning { progress, scanned: Scanned::new(selection, taken) }))
    }

    pub(super) fn read_page(
        &mut self,
        program: &mut Program,
        mut it: Box<Scanning>,
    ) -> Result<Stage, Failure> {
        let over = if program.scans_left > 0 { Stage::Idle } else { Stage::Done };
        let Some(step) = it.progress.step(&program.view) else {
            self.scanned.push(it.scanned);
            return Ok(over);
        };
        let owner = program.view.owner(step.parts[0].end.partition).map(|owner| owner.id);
        let answer = owner.and_then(|owner| {
            let (process, view) = self.answering(owner)?;
            cut::read(&view, owner, &step, &|_| Some(true), reader_of(process)).ok()
        });
        match answer {
            None | Some(Err(StepError::Moved(_))) => {}
            Some(Ok(mut page)) => {
                let fits = it.progress.advance(&page)
                    && zepto_chunk::decode_page(&mut page, ColumnSet::ALL).is_ok();
                ensure(Oracle::Scans, fits, || format!("{page:?} does not answer {step:?}"))?;
                page.block
                    .ticks()
                    .try_for_each(|(_, tick)| it.scanned.add(tick, self.plan.bits))?;
                program.idle = 0;
            }
            Some(Err(error)) => {
                let has_cause = match error {
                    StepError::BeganAgain(_) => self.lost_data,
                    StepError::Deleted => self.journals.levels.has_deletions(),
                    StepError::Overtaken => self.has_retention(),
                    StepError::Moved(_) | StepError::WrongUnit(_) => false,
                };
                ensure(Oracle::Scans, has_cause, || format!("without a cause: {error}"))?;
                return Ok(over);
            }
        }
        Ok(Stage::Scanning(it))
    }
}
