//! Sends the output through a named producer. In a rebuild, it deletes the old output of a symbol
//! just before the first new one, so what others have stored in the table stays.

use super::{RunError, Setting};
use crate::folder::{Folder, Start};
use crate::output::Output;
use core::time::Duration;
use std::collections::BTreeSet;
use zepto_client::admin;
use zepto_client::producer::IngestError;
use zepto_client::scan::{Selection, Symbols};
use zepto_client::{ClientError, Durability, ProducerOptions, Tick, TickProducer};
use zepto_core::limits::DELETED_SYMBOLS_MAX;
use zepto_core::text::counted;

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
    session: u64,
    table: u16,
    /// The symbols of the input, if that is in the same table.
    input: Option<Symbols>,
    /// By the number of a symbol in the output: its id.
    ids: Vec<u32>,
    /// The time from which the output replaces the old one. Earlier output is left out.
    from_ns: u64,
    /// The symbols that have old output from then on.
    old_symbols: BTreeSet<String>,
    has_warned_of_old: bool,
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
        let producer = cluster.wait(named)?;
        let from_ns = start.from_ns.filter(|_| start.is_rebuild).unwrap_or(0);
        if start.is_rebuild && !start.has_name {
            let all = Selection { table: start.into, ..Selection::of(Symbols::All) };
            let found = cluster.persist(async || {
                client.uncounted_scan(None, all.clone().during(from_ns..)).await?.summaries().await
            })?;
            let old = found.into_iter().filter(|(_, summary)| summary.ticks > 0);
            folder.keep_old_symbols(&old.map(|(name, _)| name).collect())?;
        }
        Ok(Self {
            setting,
            folder,
            kept_before: producer.position(),
            session: start.session,
            producer,
            table: start.into,
            input: (start.into == start.definition.table).then(|| start.symbols.clone()),
            ids: Vec::new(),
            from_ns,
            old_symbols: if start.is_rebuild { folder.old_symbols()? } else { BTreeSet::new() },
            has_warned_of_old: false,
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

    pub fn send(&mut self, output: &Output) -> Result<(), RunError> {
        self.prepare(Vec::from_iter(output.names_from(self.ids.len()).map(String::from)))?;
        for tick in output.ticks() {
            if tick.event_time_ns < self.from_ns {
                self.warn_of_early_output();
                continue;
            }
            let tick = Tick { table: self.table, symbol: self.ids[tick.symbol as usize], ..*tick };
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

    /// Waits until the cluster has kept the last mark.
    pub fn commit(&mut self) -> Result<(), RunError> {
        self.persist(|producer| match producer.commit(CHECK_EVERY) {
            Err(ClientError::NotReady(_)) => Ok(false),
            Err(ClientError::Refused { reason, .. }) => Err(RunError::Refused(reason)),
            kept => Ok(kept.map(|()| true)?),
        })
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
    fn prepare(&mut self, names: Vec<String>) -> Result<(), RunError> {
        if names.is_empty() {
            return Ok(());
        }
        let is_input = |name: &&String| match &self.input {
            None => false,
            Some(Symbols::All) => true,
            Some(Symbols::Named(input)) => input.contains(name),
            Some(Symbols::Prefix(prefix)) => name.starts_with(prefix),
        };
        if let Some(name) = names.iter().find(is_input) {
            return Err(RunError::OwnInput(name.clone()));
        }
        let old = Vec::from_iter(names.iter().filter(|name| self.old_symbols.contains(*name)));
        let cluster = self.setting.cluster;
        for some in old.chunks(DELETED_SYMBOLS_MAX) {
            // A runner that was fenced must not delete the output of the next one.
            self.folder.check()?;
            super::begin::check_session(self.setting, self.session)?;
            let symbols = admin::Symbols::named(self.table, some.iter().copied());
            cluster.wait(cluster.client.within(DECIDE_WITHIN).delete(symbols, self.from_ns..))?;
        }
        if !old.is_empty() {
            // Until this is kept, these symbols have no new output, so a repeated deletion is safe.
            old.iter().for_each(|name| drop(self.old_symbols.take(*name)));
            self.folder.keep_old_symbols(&self.old_symbols)?;
        }
        self.ids.extend(self.producer.symbols(&names, DECIDE_WITHIN)?);
        Ok(())
    }

    /// Says once which old output of a rebuild is not replaced so far.
    pub fn warn_of_old_output(&mut self) {
        if let Some(first) = self.old_symbols.first()
            && !core::mem::replace(&mut self.has_warned_of_old, true)
        {
            (self.setting.say)(format!(
                "warning: the table keeps what it had of {}, such as {first:?}, because the \
                 rebuild has emitted nothing for them so far; if that is old output, `delete` it",
                counted(self.old_symbols.len() as u64, "symbol")
            ));
        }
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
