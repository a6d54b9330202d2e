//! The old output that a rebuild replaces. That of a symbol is deleted just before its first new
//! output, so what others have stored in the table stays. It is never deleted if its input is gone.

use super::{RunError, Setting, begin};
use crate::folder::{Folder, Start};
use crate::shown;
use std::collections::{BTreeMap, BTreeSet};
use zepto_client::message::Role;
use zepto_client::scan::{ColumnSet, Selection, Symbols};
use zepto_client::{ClientError, admin};
use zepto_core::limits::DELETED_SYMBOLS_MAX;
use zepto_core::text::counted;

/// The time of each symbol's first selected tick.
fn first_times(
    Setting { cluster, .. }: Setting<'_>,
    selection: &Selection,
) -> Result<BTreeMap<String, u64>, ClientError> {
    let found = cluster.persist(async || {
        cluster.client.uncounted_scan(None, selection.clone()).await?.summaries().await
    })?;
    Ok(found.into_iter().filter_map(|(name, it)| Some((name, it.first_time_ns?))).collect())
}

fn output_of(start: &Start) -> Selection {
    let all = Selection { table: start.into, ..Selection::of(Symbols::All) };
    all.during(start.from_ns.unwrap_or(0)..)
}

/// The symbols that have ticks where the output goes.
fn old_symbols(setting: Setting<'_>, start: &Start) -> Result<BTreeSet<String>, ClientError> {
    let names = first_times(setting, &output_of(start))?.into_keys();
    Ok(names.filter(|name| !start.reads_back(name)).collect())
}

/// Old output of a symbol that is earlier than the stored input.
#[derive(Clone, Copy, Debug)]
struct Early {
    first_ns: u64,
    last_ns: u64,
    /// Whether the input has ticks of the same symbol. Otherwise that of any symbol counts.
    is_of_input: bool,
}

impl Early {
    /// Finds the symbols that have such output at several times. One may be the start of a bar.
    fn find(setting: Setting<'_>, start: &Start) -> Result<BTreeMap<String, Self>, RunError> {
        let Setting { cluster, .. } = setting;
        let output = output_of(start);
        let (table, kinds) = (start.definition.table, start.definition.kinds);
        let input = Selection { table, kinds, symbols: start.symbols.clone(), ..output.clone() };
        let inputs = first_times(setting, &input)?;
        let any_ns = inputs.values().copied().min().unwrap_or(u64::MAX);
        let to_ns = inputs.values().copied().max().unwrap_or(u64::MAX);
        let from_ns = output.times.from_ns;
        let mut found = BTreeMap::<String, Self>::new();
        if to_ns <= from_ns {
            return Ok(found);
        }
        let before = Selection { columns: ColumnSet::TIME, ..output.during(from_ns..to_ns) };
        let mut scan = cluster.persist(|| cluster.client.uncounted_scan(None, before.clone()))?;
        while let Some(block) = cluster.wait(scan.next_block())? {
            for (name, tick) in block.ticks() {
                let (own_ns, time_ns) = (inputs.get(name), tick.event_time_ns);
                match found.get_mut(name) {
                    _ if time_ns >= *own_ns.unwrap_or(&any_ns) => {}
                    Some(early) => early.last_ns = time_ns,
                    None => {
                        let is_of_input = own_ns.is_some();
                        let early = Self { first_ns: time_ns, last_ns: time_ns, is_of_input };
                        found.insert(name.into(), early);
                    }
                }
            }
        }
        found.retain(|name, early| early.first_ns < early.last_ns && !start.reads_back(name));
        Ok(found)
    }

    /// Fails if there are any.
    fn refuse<'a>(all: impl Iterator<Item = (&'a String, &'a Self)>) -> Result<(), RunError> {
        let Some((symbol, early)) = all.max_by_key(|(_, early)| early.last_ns) else {
            return Ok(());
        };
        let [first, last] = [early.first_ns, early.last_ns].map(shown);
        Err(RunError::InputGone { symbol: symbol.clone(), first, last })
    }
}

/// Checks that a rebuild will get through, as far as that shows before the transform runs.
pub(super) fn check(setting: Setting<'_>, start: &Start) -> Result<(), RunError> {
    if !old_symbols(setting, start)?.is_empty() {
        setting.cluster.wait(setting.cluster.client.check_role(Role::Operator))?;
    }
    Early::refuse(Early::find(setting, start)?.iter().filter(|(_, early)| early.is_of_input))
}

/// What is still to be replaced.
pub(super) struct OldOutput<'a> {
    setting: Setting<'a>,
    folder: &'a Folder,
    start: Start,
    /// The symbols that have old output.
    symbols: BTreeSet<String>,
    /// Found when it is first needed.
    early: Option<BTreeMap<String, Early>>,
    has_warned: bool,
}

impl<'a> OldOutput<'a> {
    /// Call it once earlier runners are fenced. Without a rebuild, there is none.
    pub fn open(setting: Setting<'a>, folder: &'a Folder, start: &Start) -> Result<Self, RunError> {
        if start.is_rebuild && !start.has_name {
            folder.keep_old_symbols(&old_symbols(setting, start)?)?;
        }
        let symbols = if start.is_rebuild { folder.old_symbols()? } else { BTreeSet::new() };
        Ok(Self { setting, folder, start: start.clone(), symbols, early: None, has_warned: false })
    }

    /// Deletes what is left of these symbols, which have no new output yet.
    pub fn delete(&mut self, names: &[String]) -> Result<(), RunError> {
        let Self { setting, folder, start, symbols, .. } = self;
        let old = Vec::from_iter(names.iter().filter(|name| symbols.contains(*name)));
        if old.is_empty() {
            return Ok(());
        }
        let early = match &mut self.early {
            Some(early) => early,
            unknown => unknown.insert(Early::find(*setting, start)?),
        };
        Early::refuse(old.iter().filter_map(|name| early.get_key_value(*name)))?;
        for some in old.chunks(DELETED_SYMBOLS_MAX) {
            // A runner that was fenced must not delete the output of the next one.
            folder.check()?;
            begin::check_session(*setting, start.session)?;
            let some = admin::Symbols::named(start.into, some.iter().copied());
            let cluster = setting.cluster;
            cluster.wait(cluster.client.delete(some, start.from_ns.unwrap_or(0)..))?;
        }
        // Until this is kept, these symbols get no new output, so a repeated deletion is safe.
        old.iter().for_each(|name| drop(symbols.take(*name)));
        Ok(folder.keep_old_symbols(symbols)?)
    }

    /// Says once what is not replaced so far.
    pub fn warn(&mut self) {
        if let Some(first) = self.symbols.first()
            && !core::mem::replace(&mut self.has_warned, true)
        {
            (self.setting.say)(format!(
                "warning: the table keeps what it had of {}, such as {first:?}, because the \
                 rebuild has emitted nothing for them so far; if that is old output, `delete` it",
                counted(self.symbols.len() as u64, "symbol")
            ));
        }
    }
}
