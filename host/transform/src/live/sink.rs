//! Sends the output through a named producer.

use super::rebuild::OldOutput;
use super::written::Written;
use super::{RunError, Setting};
use crate::folder::{Folder, Start};
use crate::output::Output;
use core::time::Duration;
use zepto_client::producer::IngestError;
use zepto_client::{ClientError, Durability, ProducerOptions, Tick, TickProducer};

/// Time between two looks for a signal, while the cluster takes no output.
const CHECK_EVERY: Duration = Duration::from_millis(100);
/// The looks after which the operator learns of such a wait.
const CHECKS_UNTIL_WARNING: u32 = 100;
/// Time for the cluster to issue ids, and to give the name.
const DECIDE_WITHIN: Duration = Duration::from_secs(15);
/// Time for the output that is on its way when a runner ends.
const END_WITHIN: Duration = Duration::from_secs(2);

pub(super) struct Sink<'a> {
    setting: Setting<'a>,
    folder: &'a Folder,
    producer: TickProducer,
    /// The position that the cluster had when the name was taken.
    kept_before: u64,
    start: Start,
    /// By the number of a symbol in the output: its id.
    ids: Vec<u32>,
    /// The time from which the output replaces the old one. Earlier output is left out.
    from_ns: u64,
    pub old: OldOutput<'a>,
    written: Written<'a>,
    has_warned_of_early: bool,
}

impl<'a> Sink<'a> {
    /// Takes the name, which fences an earlier runner.
    pub fn open(setting: Setting<'a>, folder: &'a Folder, start: &Start) -> Result<Self, RunError> {
        let Setting { cluster, plan, .. } = setting;
        let client = cluster.client.within(DECIDE_WITHIN);
        let (durability, options) = (Durability::Replicated, ProducerOptions::default());
        let named =
            client.named_producer_in_session(&plan.name, start.session, durability, options);
        let mut producer = cluster.wait(named)?;
        // The next run sends again what is not stored.
        producer.waive_last_flush();
        let from_ns = start.from_ns.filter(|_| start.is_rebuild).unwrap_or(0);
        Ok(Self {
            setting,
            folder,
            kept_before: producer.position(),
            producer,
            start: start.clone(),
            ids: Vec::new(),
            from_ns,
            old: OldOutput::open(setting, folder, start)?,
            written: Written::open(folder, start)?,
            has_warned_of_early: false,
        })
    }

    /// The position up to which the output was stored before this runner began.
    pub fn kept_before(&self) -> u64 {
        self.kept_before
    }

    /// Whether all output so far is acknowledged.
    pub fn is_idle(&self) -> bool {
        self.producer.account().is_final()
    }

    /// Notes output of the entry that ends at a position as its own.
    pub fn note(&mut self, output: &Output, position: u64) -> Result<(), RunError> {
        let ticks = output.ticks().iter().filter(|tick| tick.event_time_ns >= self.from_ns);
        Ok(self.written.add(position, ticks.map(|tick| (output.name_of(tick), tick)))?)
    }

    /// Notes such output, and sends it.
    pub fn send(&mut self, output: &Output, position: u64) -> Result<(), RunError> {
        self.prepare(output)?;
        self.note(output, position)?;
        for tick in output.ticks() {
            if tick.event_time_ns < self.from_ns {
                self.warn_of_early_output();
                continue;
            }
            let tick =
                Tick { table: self.start.into, symbol: self.ids[tick.symbol as usize], ..*tick };
            if !self.producer.ingest_now(&tick) {
                self.persist(|producer| match producer.ingest_wait(&tick, CHECK_EVERY) {
                    Err(IngestError::Busy) => Ok(false),
                    taken => Ok(taken.map(|()| true)?),
                })?;
            }
        }
        self.producer.publish();
        Ok(())
    }

    /// Notes that all output up to a position is sent.
    pub fn mark(&mut self, position: u64) -> Result<(), RunError> {
        Ok(self.producer.mark(position)?)
    }

    /// Reads acknowledgements, and fails once the producer has ended.
    pub fn poll(&mut self) -> Result<(), RunError> {
        self.producer.poll();
        self.producer.ended().map_or(Ok(()), |reason| Err(RunError::Refused(reason)))
    }

    /// Waits until the cluster has kept the last mark, which is this position.
    pub fn commit(&mut self, position: u64) -> Result<(), RunError> {
        self.persist(|producer| match producer.commit(CHECK_EVERY) {
            Err(ClientError::NotReady(_)) => Ok(false),
            Err(ClientError::Refused { reason, .. }) => Err(RunError::Refused(reason)),
            kept => Ok(kept.map(|()| true)?),
        })?;
        Ok(self.written.commit(position)?)
    }

    /// Repeats an attempt until it says that it is done.
    #[cold]
    fn persist(
        &mut self,
        mut attempt: impl FnMut(&mut TickProducer) -> Result<bool, RunError>,
    ) -> Result<(), RunError> {
        let mut checks = 0;
        while !attempt(&mut self.producer)? {
            self.setting.cluster.check()?;
            self.folder.check()?;
            checks += 1;
            if checks == CHECKS_UNTIL_WARNING {
                self.setting.update(|status| status.is_live = false);
                self.setting.warn_of_error("waiting for the cluster to take the output".into());
            }
        }
        Ok(())
    }

    /// Makes new symbols ready for their output.
    fn prepare(&mut self, output: &Output) -> Result<(), RunError> {
        let names = Vec::from_iter(output.names_from(self.ids.len()).map(String::from));
        if names.is_empty() {
            return Ok(());
        }
        if let Some(name) = names.iter().find(|name| self.start.reads_back(name)) {
            return Err(RunError::OwnInput(name.clone()));
        }
        self.old.delete(&names, output, &mut self.written)?;
        self.ids.extend(self.producer.symbols(&names, DECIDE_WITHIN)?);
        Ok(())
    }

    #[cold]
    fn warn_of_early_output(&mut self) {
        if !core::mem::replace(&mut self.has_warned_of_early, true) {
            let text = "output with a time before --rebuild-from is left out; the old one stays";
            (self.setting.say)(format!("warning: {text}"));
        }
    }
}

impl Drop for Sink<'_> {
    /// Lets the output arrive, and the position be kept. What does not is sent again from the log.
    fn drop(&mut self) {
        if self.producer.ended().is_none() && self.producer.flush(END_WITHIN).is_final() {
            drop(self.producer.commit(END_WITHIN));
        }
    }
}
