//! Symbols: their ids and names from the topology, and new ids from the control log.

use crate::access::Caller;
use crate::service::refusal::{committed, refused};
use core::time::Duration;
use zepto_cluster::topology::Refused;
use zepto_control::{Command, ControlLog, State};
use zepto_core::Refusal;
use zepto_core::limits::{INTERN_BATCH_MAX, SCAN_SYMBOLS_MAX, SYMBOL_NAME_BYTES_MAX};
use zepto_core::symbols::SymbolError;
use zepto_protocol::message::{ReadAnswer, Restriction};
use zepto_rpc::HandlerError;

/// Most names examined for one page of a list, because the topology is locked meanwhile.
const LOOKED_AT_MAX: u32 = 1 << 17;

/// The ids of names, in their order. Only new names need an entry in the log.
pub(crate) async fn intern(
    log: &impl ControlLog,
    names: Vec<String>,
    within: Duration,
) -> Result<Vec<u32>, HandlerError> {
    if names.len() > INTERN_BATCH_MAX {
        let text = format!("{} names in one request; the limit is {INTERN_BATCH_MAX}", names.len());
        return Err(refused(Refusal::LimitReached, &text));
    }
    let found = find(log, &names)?;
    if let Some(ids) = found.iter().copied().collect() {
        return Ok(ids);
    }
    let is_new = |(name, id): (&String, Option<u32>)| id.is_none().then(|| name.clone());
    let new = names.iter().zip(found).filter_map(is_new).collect();
    committed(log.propose(Command::Intern { names: new }, within).await)?;
    let ids = find(log, &names)?.into_iter().collect::<Option<_>>();
    ids.ok_or_else(|| HandlerError::Unknown("the log has the names, but no ids".into()))
}

/// The ids of names as far as they have any. Fails if one of the names cannot get an id.
fn find(log: &impl ControlLog, names: &[String]) -> Result<Vec<Option<u32>>, HandlerError> {
    log.state().with_topology(|topology| {
        let id = |name: &String| {
            topology.symbols.find(name).map_err(|error| {
                let reason = match error {
                    SymbolError::Length(_) | SymbolError::Character => Refusal::Malformed,
                    SymbolError::Full => Refusal::LimitReached,
                };
                refused(reason, &Refused::symbol(name, error).to_string())
            })
        };
        names.iter().map(id).collect()
    })
}

/// The ids of names, as far as they have any. Nothing is issued.
pub(crate) async fn ids(
    log: &impl ControlLog,
    names: &[String],
    within: Duration,
) -> Result<Vec<Option<u32>>, HandlerError> {
    let find = || -> Vec<_> {
        log.state().with_topology(|all| names.iter().map(|name| all.symbols.id(name)).collect())
    };
    let found = find();
    if found.iter().all(Option::is_some) {
        return Ok(found);
    }
    catch_up(log, within).await.map(|()| find())
}

/// The ids of names for a caller that may issue none.
pub(crate) async fn existing(
    log: &impl ControlLog,
    names: &[String],
    caller: &Caller,
    within: Duration,
) -> Result<Vec<u32>, HandlerError> {
    let known = |(id, name): (Option<u32>, &String)| {
        let name = &name[..name.floor_char_boundary(SYMBOL_NAME_BYTES_MAX)];
        let right = || format!("the role producer, which adds a symbol such as {name:?}");
        id.ok_or_else(|| caller.deny("intern", &right()).into())
    };
    ids(log, names, within).await?.into_iter().zip(names).map(known).collect()
}

/// Whether a restriction has a series; `None` until this node knows the name of the symbol.
pub(crate) fn is_within(state: &State, own: &Restriction, table: u16, id: u32) -> Option<bool> {
    if own.symbols.is_none() || !own.has_table(table) {
        return Some(own.has_table(table));
    }
    state.with_topology(|all| {
        (id < all.symbols.len()).then(|| all.symbols.name(id).is_some_and(|it| own.has_symbol(it)))
    })
}

/// The names of ids, as far as they are issued.
pub(crate) async fn names(
    log: &impl ControlLog,
    ids: &[u32],
    within: Duration,
) -> Result<Vec<Option<String>>, HandlerError> {
    if ids.len() > SCAN_SYMBOLS_MAX {
        let text = format!("{} ids in one request; the limit is {SCAN_SYMBOLS_MAX}", ids.len());
        return Err(refused(Refusal::LimitReached, &text));
    }
    if ids.iter().any(|id| *id >= log.state().symbols_len()) {
        catch_up(log, within).await?;
    }
    Ok(log.state().with_topology(|all| {
        ids.iter().map(|id| all.symbols.name(*id).map(str::to_owned)).collect()
    }))
}

/// A page of the symbols with a prefix, from an id on.
pub(crate) async fn list(
    log: &impl ControlLog,
    prefix: &str,
    from: u32,
    issued: Option<u32>,
    within: Duration,
) -> Result<ReadAnswer, HandlerError> {
    if issued > Some(log.state().symbols_len()) {
        catch_up(log, within).await?;
    }
    // A cluster without a leader issues no name, so this list may be whole. The reader finds out.
    let may_be_stale = issued.is_none() && catch_up(log, within / 2).await.is_err();
    Ok(log.state().with_topology(|topology| {
        let all = &topology.symbols;
        let mut symbols = Vec::new();
        let mut next = from;
        let end = all.len().min(from.saturating_add(LOOKED_AT_MAX));
        while next < end && symbols.len() < SCAN_SYMBOLS_MAX {
            let name = all.name(next).filter(|name| name.starts_with(prefix));
            symbols.extend(name.map(|name| (next, name.to_owned())));
            next += 1;
        }
        ReadAnswer::List { symbols, next, issued: all.len(), may_be_stale }
    }))
}

/// Waits until this node knows all symbols that were issued before.
async fn catch_up(log: &impl ControlLog, within: Duration) -> Result<(), HandlerError> {
    log.read_barrier(within).await.map(drop).map_err(|error| {
        refused(Refusal::NoLeader, &format!("a symbol is not known to this node, and {error}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::StubLog;

    async fn ask(log: &StubLog, names: &[&str]) -> Result<Vec<u32>, HandlerError> {
        let names = names.iter().map(|name| (*name).to_owned()).collect();
        intern(log, names, Duration::from_secs(1)).await
    }

    /// The log refuses every proposal.
    fn log() -> StubLog {
        let log = StubLog::new(u32::MAX);
        log.apply(&Command::Bootstrap { cluster: 1, bits: 4, copies: 1 });
        log.apply(&Command::Intern { names: vec!["A".into(), "B".into()] });
        log
    }

    #[tokio::test]
    async fn known_names_need_no_entry() {
        let log = log();
        assert!(matches!(ask(&log, &["B", "A", "B"]).await.as_deref(), Ok([1, 0, 1])));
        let new = ask(&log, &["A", "C"]).await;
        assert!(matches!(new, Err(HandlerError::Refused(Refusal::Overloaded, _))), "{new:?}");
    }

    #[tokio::test]
    async fn invalid_name_never_reaches_log() {
        let asked = ask(&log(), &["A", " B"]).await;
        let Err(HandlerError::Refused(Refusal::Malformed, text)) = asked else {
            panic!("{asked:?}")
        };
        assert!(text.contains("neither begins nor ends with a space"), "{text}");
    }
}
