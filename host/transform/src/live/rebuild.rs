//! The old output that a rebuild replaces. That of a symbol is deleted just before its first new
//! output, so other symbols stay. It is never deleted if its input is gone, nor, unless the
//! operator says so, if other writers may have rows among it.

use super::written::Written;
use super::{RunError, Setting, begin};
use crate::authorship::{Audit, Authorship};
use crate::folder::{Folder, FolderError, Start};
use crate::output::Output;
use std::collections::{BTreeMap, BTreeSet};
use zepto_client::message::Role;
use zepto_client::scan::{ColumnSet, Cut, Selection, Symbols};
use zepto_client::{ClientError, admin};
use zepto_core::limits::DELETED_SYMBOLS_MAX;
use zepto_core::text::{self, counted};

/// The time of each symbol's first selected tick.
fn first_times(
    Setting { cluster, .. }: Setting<'_>,
    selection: &Selection,
) -> Result<BTreeMap<String, u64>, ClientError> {
    let found = cluster.persist(async || {
        cluster.client.scan_what_is_left(None, selection.clone()).await?.summaries().await
    })?;
    Ok(found.into_iter().filter_map(|(name, it)| Some((name, it.first_time_ns?))).collect())
}

fn output_of(start: &Start) -> Selection {
    let all = Selection { table: start.into, ..Selection::of(Symbols::All) };
    all.during(start.from_ns.unwrap_or(0)..)
}

fn input_of(start: &Start) -> Selection {
    let (table, kinds) = (start.definition.table, start.definition.kinds);
    Selection { table, kinds, symbols: start.symbols.clone(), ..output_of(start) }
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
        let inputs = first_times(setting, &input_of(start))?;
        let any_ns = inputs.values().copied().min().unwrap_or(u64::MAX);
        let to_ns = inputs.values().copied().max().unwrap_or(u64::MAX);
        let from_ns = output.times.from_ns;
        let mut found = BTreeMap::<String, Self>::new();
        if to_ns <= from_ns {
            return Ok(found);
        }
        let before = Selection { columns: ColumnSet::TIME, ..output.during(from_ns..to_ns) };
        let mut scan =
            cluster.persist(|| cluster.client.scan_what_is_left(None, before.clone()))?;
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
        let [first, last] = [early.first_ns, early.last_ns].map(text::time);
        Err(RunError::InputGone { symbol: symbol.clone(), first, last })
    }
}

/// Looks at the ticks below a cut that some symbols are to lose from a time on, and fails unless
/// they may be deleted.
fn audit(
    Setting { cluster, .. }: Setting<'_>,
    cut: &Cut,
    authorship: &Authorship,
    names: &[&String],
    from_ns: u64,
) -> Result<Vec<Audit>, RunError> {
    let mut audits =
        BTreeMap::from_iter(names.iter().map(|it| (it.as_str(), authorship.audit(it, from_ns))));
    let Some(first_ns) = audits.values().map(|it| it.first_ns).min() else { return Ok(Vec::new()) };
    let all = Selection::of(Vec::from_iter(names.iter().copied().cloned()));
    let all = Selection { table: authorship.table, ..all }.during(first_ns..);
    let mut scan = cluster.persist(|| cluster.client.scan_what_is_left(Some(cut), all.clone()))?;
    while let Some(block) = cluster.wait(scan.next_block())? {
        for (name, tick) in block.ticks() {
            audits.get_mut(name).into_iter().for_each(|audit| audit.add(&tick, authorship));
        }
    }
    let is_foreign = |audit: &Audit| !authorship.replaces_all && !authorship.owns(audit);
    match audits.iter().find(|(_, audit)| is_foreign(audit)) {
        Some((name, _)) => {
            let rows = audits.values().map(|audit| audit.rows).sum();
            Err(RunError::OtherWriters { symbol: (*name).into(), rows })
        }
        None => Ok(audits.into_values().collect()),
    }
}

/// Checks that a rebuild will get through, as far as that shows before the transform runs.
pub(super) fn check(
    setting: Setting<'_>,
    start: &Start,
    authorship: impl FnOnce() -> Result<Authorship, FolderError>,
) -> Result<(), RunError> {
    let Setting { cluster, .. } = setting;
    let old = old_symbols(setting, start)?;
    if old.is_empty() {
        return Ok(());
    }
    cluster.wait(cluster.client.check_role(Role::Operator))?;
    Early::refuse(Early::find(setting, start)?.iter().filter(|(_, early)| early.is_of_input))?;
    // An earlier runner may still run. It has noted all its ticks below a cut before that is taken.
    let cut = cluster.persist(|| cluster.client.cut())?;
    let (authorship, inputs) = (authorship()?, first_times(setting, &input_of(start))?);
    let is_likely = |name: &&String| authorship.has_symbol(name) || inputs.contains_key(*name);
    let likely = Vec::from_iter(old.iter().filter(is_likely));
    audit(setting, &cut, &authorship, &likely, start.from_ns.unwrap_or(0)).map(drop)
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

    /// Deletes what is left of these symbols, whose first new output this is.
    pub fn delete(
        &mut self,
        names: &[String],
        output: &Output,
        written: &mut Written<'_>,
    ) -> Result<(), RunError> {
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
        // A row that bears the end of its window is made from earlier input, and does not return.
        let from_ns = start.from_ns.unwrap_or(0);
        let at_start = output.ticks().iter().filter(|tick| tick.event_time_ns == from_ns);
        let renewed = BTreeSet::from_iter(at_start.map(|tick| output.name_of(tick)));
        let (from_start, after_start): (Vec<_>, Vec<_>) =
            old.iter().partition(|name| from_ns == 0 || renewed.contains(name.as_str()));
        let cluster = setting.cluster;
        let cut = cluster.persist(|| cluster.client.cut())?;
        for (names, from_ns) in [(from_start, from_ns), (after_start, from_ns.saturating_add(1))] {
            for some in names.chunks(DELETED_SYMBOLS_MAX) {
                let audits = audit(*setting, &cut, written.authorship(), some, from_ns)?;
                // A runner that was fenced must not delete the output of the next one.
                folder.check()?;
                begin::check_session(*setting, start.session)?;
                let named = admin::Symbols::named(start.into, some.iter().copied());
                let deleted = cluster.wait(cluster.client.delete_at(&cut, named, from_ns..))?;
                written.forget(audits)?;
                let (rows, symbols) = (counted(deleted.ticks, "row"), some.len() as u64);
                (setting.say)(format!("deleted {rows} of {}", counted(symbols, "symbol")));
            }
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
