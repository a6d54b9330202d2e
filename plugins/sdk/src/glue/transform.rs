//! Gives a transform the ticks or rows of a batch one by one, and its alarms where they are due.
//! So it cannot tell how its input is divided.

use crate::error::Error;
use crate::host::Host;
use crate::plugin::Plugin;
use zepto_message::{Batch, BatchWriter, Time};

/// The ticks or rows from which the output so far is emitted.
const EMITTED_FROM: usize = 8192;

pub(super) fn run<P: Plugin>(plugin: &mut P, host: &Host, batch: &Batch<'_>) -> Result<(), Error> {
    let Time { is_in_order, reached_ns, is_end } = batch.time;
    let mut steps = Steps { plugin, host, out: BatchWriter::default() };
    steps.out.set_alarm(Some(batch.alarm_ns));
    for tick in batch.ticks() {
        let tick = tick.map_err(|why| Error::invalid(why.to_string()))?;
        steps.reach(if is_in_order { tick.event_time_ns } else { 0 })?;
        steps.plugin.transform_tick(host, &tick, &mut steps.out)?;
    }
    for row in batch.rows() {
        let row = row.map_err(|why| Error::invalid(why.to_string()))?;
        steps.reach(if is_in_order { row.time_ns } else { 0 })?;
        steps.plugin.transform_row(host, &row, &mut steps.out)?;
    }
    steps.reach(reached_ns)?;
    if let Some(alarm_ns) = steps.out.alarm().filter(|_| is_end) {
        steps.ring(alarm_ns)?;
    }
    steps.emit()
}

struct Steps<'a, P> {
    plugin: &'a mut P,
    host: &'a Host,
    out: BatchWriter,
}

impl<P: Plugin> Steps<'_, P> {
    /// Handles the alarms up to a time, and emits the output if there is much.
    #[inline(always)]
    fn reach(&mut self, time_ns: u64) -> Result<(), Error> {
        loop {
            if self.out.items() >= EMITTED_FROM {
                self.emit()?;
            }
            match self.out.alarm() {
                Some(alarm_ns) if alarm_ns <= time_ns => self.ring(alarm_ns)?,
                _ => return Ok(()),
            }
        }
    }

    #[cold]
    fn ring(&mut self, alarm_ns: u64) -> Result<(), Error> {
        self.out.set_alarm(None);
        self.plugin.transform_alarm(self.host, alarm_ns, &mut self.out)?;
        if self.out.alarm().is_some_and(|next_ns| next_ns <= alarm_ns) {
            return Err(Error::invalid("an alarm has set one that is not later"));
        }
        Ok(())
    }

    #[cold]
    fn emit(&mut self) -> Result<(), Error> {
        self.host.emit(&self.out.write(Time::default()))
    }
}
