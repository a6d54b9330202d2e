//! Decides whether a runner continues its folder, begins, or is refused.
//!
//! Every check comes before the folder or the name is taken, so a command that is refused leaves a
//! running transform alone. A new folder is written before the name is taken, so a crash between
//! the two does not look like a lost folder.

use super::input::options_of;
use super::{RunError, Setting, rebuild, written};
use crate::folder::{Definition, Folder, Start, State};
use crate::machine::Machine;
use crate::stage::Stage;
use zepto_client::ProducerName;
use zepto_client::real::Real;
use zepto_client::scan::Symbols;
use zepto_client::tables::{Fields, TableRef};
use zepto_core::env::Env;
use zepto_plugin::stock;

const NANOS_PER_MILLI: u64 = 1_000_000;

/// Takes the folder, which then has the state from which to run.
pub(super) fn take_folder(setting: Setting<'_>) -> Result<Folder, RunError> {
    let Setting { plan, .. } = setting;
    let state = match Folder::find(&plan.folder)?.map(|folder| folder.state()) {
        Some(Err(_)) if plan.is_rebuild => None,
        state => state.transpose()?.flatten(),
    };
    if let Some(State { start: Start { definition, .. }, .. }) = &state
        && definition.name != plan.name
    {
        return Err(RunError::OtherName(definition.name.clone()));
    }
    if plan.is_rebuild {
        return begin(setting);
    }
    check_name(setting, state.as_ref())?;
    let Some(State { start, .. }) = state else { return begin(setting) };
    check_unchanged(setting, &start)?;
    if plan.from_ns.is_some_and(|from_ns| Some(from_ns) != start.from_ns) {
        (setting.say)("warning: --from counts only at the first start, so it is ignored".into());
    }
    Ok(Folder::take(&plan.folder)?)
}

fn definition(Setting { plan, transform, .. }: Setting<'_>) -> Definition {
    let mut words = plan.words.clone();
    words.sort_unstable();
    Definition {
        name: plan.name.clone(),
        module_sha256: transform.file().sha256.0,
        config: transform.config().into(),
        words,
        table: plan.table,
        kinds: plan.kinds,
        is_sorted: plan.is_sorted,
    }
}

fn check_unchanged(setting: Setting<'_>, start: &Start) -> Result<(), RunError> {
    let (now, was) = (definition(setting), &start.definition);
    let differences = [
        ("--name", now.name != was.name),
        ("module", now.module_sha256 != was.module_sha256),
        ("--config", now.config != was.config),
        ("choice of symbols", now.words != was.words),
        ("--table", now.table != was.table),
        ("--kinds", now.kinds != was.kinds),
        ("--order", now.is_sorted != was.is_sorted),
        ("--into", find_table(setting)? != Some(start.into)),
    ];
    let changed = differences.into_iter().find(|(_, differs)| *differs);
    changed.map_or(Ok(()), |(what, _)| Err(RunError::Changed(what)))
}

/// What the cluster has for the name.
fn known_name(
    Setting { cluster, plan, .. }: Setting<'_>,
) -> Result<Option<ProducerName>, RunError> {
    let names = cluster.persist(async || cluster.client.producer_names().await)?;
    Ok(names.into_iter().find(|it| it.name == plan.name))
}

/// Checks that the name still has a session.
pub(super) fn check_session(setting: Setting<'_>, session: u64) -> Result<(), RunError> {
    let known = known_name(setting)?.ok_or(RunError::Forgotten)?;
    if known.session == session { Ok(()) } else { Err(RunError::Superseded) }
}

/// Checks that what the cluster knows of the name fits the state of the folder.
pub(super) fn check_name(setting: Setting<'_>, state: Option<&State>) -> Result<(), RunError> {
    let Some(ProducerName { session, position, .. }) = known_name(setting)? else {
        let has_name = state.is_some_and(|state| state.start.has_name);
        return if has_name { Err(RunError::Forgotten) } else { Ok(()) };
    };
    let state = state.ok_or(RunError::FolderLost)?;
    if session < state.start.session && state.start.is_rebuild && !state.start.has_name {
        Ok(())
    } else if session != state.start.session {
        Err(RunError::Superseded)
    } else if position > state.end() {
        Err(RunError::OtherPosition { cluster: position, folder: state.end() })
    } else {
        Ok(())
    }
}

/// The number of the output's table, unless its name is new.
fn find_table(Setting { cluster, plan, .. }: Setting<'_>) -> Result<Option<u16>, RunError> {
    let TableRef::Name(name) = &plan.into else {
        return Ok(Some(cluster.wait(cluster.client.table_number(&plan.into))?));
    };
    Ok(cluster.persist(async || cluster.client.tables().await)?.named(name).map(|it| it.number))
}

/// The fields of a table; none for plain ticks.
pub(super) fn fields_of(
    Setting { cluster, .. }: Setting<'_>,
    table: u16,
) -> Result<Fields, RunError> {
    let table = cluster.persist(async || cluster.client.table_with_fields(table).await)?;
    Ok(table.map(|table| table.fields).unwrap_or_default())
}

/// The number of the output's table, which is made if its name is new.
fn prepare_table(setting: Setting<'_>, stage: &mut Stage) -> Result<u16, RunError> {
    let Setting { cluster, plan, say, .. } = setting;
    let into = match (find_table(setting)?, &plan.into) {
        (Some(number), _) | (None, &TableRef::Number(number)) => number,
        (None, TableRef::Name(name)) => {
            let table =
                cluster.wait(cluster.client.create_table_with(name, None, stage.fields()))?;
            say(format!("made the table {name}"));
            table.number
        }
    };
    let fields = fields_of(setting, into)?;
    if fields.is_empty() && !stage.fields().is_empty() {
        return Err(RunError::PlainTable);
    }
    if into == plan.table && plan.symbols == Symbols::All {
        return Err(RunError::OwnInput("any symbol".into()));
    }
    stage.aim_at(fields)?;
    Ok(into)
}

/// Writes the state of a transform that has had no input yet.
fn begin(setting: Setting<'_>) -> Result<Folder, RunError> {
    let Setting { cluster, plan, transform, .. } = setting;
    cluster.wait(cluster.client.check_producer_name(&plan.name))?;
    let mut stage = Stage::open(transform, plan.input_fields.clone())?;
    stage.save()?;
    let earlier = known_name(setting)?.map_or(0, |known| known.session);
    let wall_ns = Real::new().wall_ns();
    let mut start = Start {
        definition: definition(setting),
        symbols: plan.symbols.clone(),
        input_fields: plan.input_fields.clone(),
        into: 0,
        from_ns: plan.from_ns,
        is_rebuild: plan.is_rebuild,
        session: earlier.saturating_add(1).max(wall_ns / NANOS_PER_MILLI),
        has_name: false,
    };
    let subscriber = cluster.persist(async || match plan.from_ns {
        Some(_) => cluster.client.replay_and_follow(options_of(&start)).await,
        None => cluster.client.subscriber(options_of(&start)).await,
    })?;
    start.into = prepare_table(setting, &mut stage)?;
    if plan.is_rebuild {
        let folder = Folder::find(&plan.folder)?;
        let authorship = || written::inherited(folder.as_ref(), &start, plan.replaces_all);
        rebuild::check(setting, &start, authorship)?;
    }
    if let Some(from_ns) = plan.from_ns.filter(|from_ns| *from_ns > wall_ns) {
        let from = zepto_core::text::time(from_ns);
        (setting.say)(format!("warning: the transform gets no tick before {from}, in the future"));
    }
    let saved = Machine::new(stage, subscriber.position().to_string()).save()?;
    let folder = Folder::take(&plan.folder)?;
    // Another runner may have begun since the folder was found empty.
    if !plan.is_rebuild
        && let Some(State { start, .. }) = folder.state()?
    {
        return check_unchanged(setting, &start).map(|()| folder);
    }
    let file = transform.file();
    folder.keep_module(stock::which(file.sha256).map(|_| &*file.bytes))?;
    folder.keep_authorship(&written::inherited(Some(&folder), &start, plan.replaces_all)?, &[])?;
    folder.checkpoint(&start, &saved)?;
    Ok(folder)
}
