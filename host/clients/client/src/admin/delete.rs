//! Deletes ticks by table, symbol, event time and kind, or one by its sequence or trade id.

use crate::connection::ask::{answer, impossible};
use crate::message::{DeleteRequest, Deleted, Request, Response};
use crate::query::{KindSet, check_table, time_range};
use crate::scan::{self, ColumnSet, Cut, Selection};
use crate::{Client, ClientError};
use core::ops::RangeBounds;
use std::collections::BTreeSet;
use zepto_cluster::topology::deletions::{Deletion, Selector, UNCOUNTED};
use zepto_core::limits::DELETED_SYMBOLS_MAX;
use zepto_core::symbols::for_cluster;
use zepto_core::time_unit::{is_nanoseconds, nanoseconds};
use zepto_core::{Kind, Refusal, Tick};
use zepto_market::word;
use zepto_rows::{Assembler, is_of_row};

/// Some or all symbols of one table. A name converts to that symbol of table 0.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Symbols {
    table: u16,
    /// `None` for all.
    names: Option<Vec<String>>,
    kinds: KindSet,
    single: Option<Single>,
}

/// How one tick of a symbol is named.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Single {
    Sequence(u64),
    TradeId(u64),
}

impl Single {
    fn names(self, tick: &Tick) -> bool {
        match self {
            Self::Sequence(sequence) => tick.sequence == sequence,
            Self::TradeId(id) => tick.kind == Kind::TRADE && word::id_of(tick) == Some(id),
        }
    }
}

impl Symbols {
    /// These symbols: at least one, and at most 4,096.
    pub fn named(table: u16, names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { names: Some(names.into_iter().map(Into::into).collect()), ..Self::all(table) }
    }

    /// All symbols of the table.
    pub fn all(table: u16) -> Self {
        Self { table, names: None, kinds: KindSet::ALL, single: None }
    }

    /// Only their ticks of these kinds.
    #[must_use]
    pub fn of_kinds(self, kinds: KindSet) -> Self {
        Self { kinds, ..self }
    }

    /// Only the tick with this sequence. Exactly one symbol must be named.
    #[must_use]
    pub fn at_sequence(self, sequence: u64) -> Self {
        Self { single: Some(Single::Sequence(sequence)), ..self }
    }

    /// Only the trade to which its source has given this id. Exactly one symbol must be named. Ids
    /// may repeat across days and venues, so the deletion is refused if several trades have it.
    #[must_use]
    pub fn with_trade_id(self, id: u64) -> Self {
        Self { single: Some(Single::TradeId(id)), ..self }
    }

    /// Refuses a choice that could take some ticks of a row, and leave the others.
    fn check_whole_rows(&self) -> Result<(), ClientError> {
        let has_all = self.kinds.union(zepto_rows::KINDS) == self.kinds;
        if self.single.is_some() || self.kinds.intersects(zepto_rows::KINDS) && !has_all {
            return Err(impossible(
                "the table has rows, which have no sequence, id or kind; delete them by symbol and \
                 time"
                    .into(),
            ));
        }
        Ok(())
    }

    fn request(
        self,
        range: impl RangeBounds<u64>,
        is_dry: bool,
    ) -> Result<DeleteRequest, ClientError> {
        let Self { table, names, single, .. } = self;
        check_table(table)?;
        match names.as_ref().map(Vec::len) {
            None | Some(2..) if single.is_some() => Err(impossible(
                "a trade id or a sequence belongs to one symbol; name exactly one".into(),
            )),
            _ if matches!(single, Some(Single::TradeId(id)) if id > word::ID_MASK) => {
                Err(impossible(
                    "a trade keeps only an id below 2^48; name this one by its sequence".into(),
                ))
            }
            Some(0) => Err(impossible("no symbol is named; name one, or select all".into())),
            Some(named) if named > DELETED_SYMBOLS_MAX => Err(impossible(format!(
                "{named} symbols are named; delete at most {DELETED_SYMBOLS_MAX} at a time"
            ))),
            _ => Ok(DeleteRequest {
                table,
                all_symbols: names.is_none(),
                symbols: names.unwrap_or_default(),
                range: time_range(range),
                is_dry,
            }),
        }
    }
}

impl From<&str> for Symbols {
    fn from(name: &str) -> Self {
        Self::named(0, [name])
    }
}

/// A deletion that a scan has prepared.
#[derive(Debug, Default)]
pub struct Found {
    deletion: Option<Deletion>,
    deleted: Deleted,
    incomplete_rows: u64,
    /// The error that ended the scan early. The deletion may then remove uncounted ticks.
    pub unread: Option<ClientError>,
}

/// What a deletion takes, or would take.
#[derive(Clone, Copy, Debug, Default)]
pub struct Removed {
    /// The ticks or the whole rows.
    pub deleted: Deleted,
    /// The rows of which it takes only some ticks. The others were lost, or are still on their way.
    pub incomplete_rows: u64,
}

impl Found {
    fn counted(mut self) -> Result<Self, ClientError> {
        self.unread.take().map_or(Ok(self), Err)
    }
}

impl Client {
    /// Counts what [`Client::delete`] would delete now.
    ///
    /// # Errors
    /// A symbol is unknown, or an owner does not answer.
    pub async fn count_to_delete(
        &self,
        symbols: impl Into<Symbols>,
        range: impl RangeBounds<u64>,
    ) -> Result<Deleted, ClientError> {
        Ok(self.ask_deletion(symbols.into(), range, true).await?.deleted)
    }

    /// Deletes the ticks in a range of event times for good, and returns when all running copies
    /// have done it. Ticks that arrive later stay. So do snapshots and the positions of feeds. In a
    /// table with fields, it counts rows.
    ///
    /// ```no_run
    /// # async fn example(client: zepto_client::Client) -> Result<(), zepto_client::ClientError> {
    /// use zepto_client::admin::Symbols;
    ///
    /// let (open_ns, close_ns) = (1_723_123_800_000_000_000, 1_723_147_200_000_000_000);
    /// println!("{} ticks", client.count_to_delete("ES", open_ns..close_ns).await?.ticks);
    /// client.delete("ES", open_ns..close_ns).await?;
    /// client.delete(Symbols::all(3), ..open_ns).await?;
    /// client.delete(Symbols::from("ES").at_sequence(4711), ..).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// It is refused if a symbol is unknown, while a partition with such ticks is offline, and
    /// while ticks return from snapshots. After [`ClientError::Unknown`], the ticks may have been
    /// deleted; count them to find out.
    ///
    /// A time other than 0 that is too small for nanoseconds since 1970 is refused, unless the
    /// ticks have such times, as those of a simulation may.
    pub async fn delete(
        &self,
        symbols: impl Into<Symbols>,
        range: impl RangeBounds<u64>,
    ) -> Result<Deleted, ClientError> {
        Ok(self.ask_deletion(symbols.into(), range, false).await?.deleted)
    }

    /// As [`Client::delete`], but keeps the ticks that arrived after `cut`. The bounds of `range`
    /// are assumed to come from ticks, so their unit is not checked.
    ///
    /// # Errors
    /// As for [`Client::delete`]. Also refused if a partition has lost ticks since the cut.
    pub async fn delete_at(
        &self,
        cut: &Cut,
        symbols: Symbols,
        range: impl RangeBounds<u64>,
    ) -> Result<Deleted, ClientError> {
        self.delete_found(self.find_to_delete(Some(cut), symbols, range).await?.counted()?).await
    }

    /// Checks that a node answers, and so knows [`Client::delete_at`] and deletions of kinds or one
    /// tick.
    pub async fn check_corrections(&self) -> Result<(), ClientError> {
        self.ping().await
    }

    /// [`Client::delete`], or with `is_dry` [`Client::count_to_delete`].
    #[doc(hidden)]
    pub async fn ask_deletion(
        &self,
        symbols: Symbols,
        range: impl RangeBounds<u64>,
        is_dry: bool,
    ) -> Result<Removed, ClientError> {
        let request = symbols
            .clone()
            .request((range.start_bound().cloned(), range.end_bound().cloned()), is_dry)?;
        self.check_unit(&request).await?;
        let has_fields = self.table_with_fields(symbols.table).await?.is_some();
        if has_fields {
            symbols.check_whole_rows()?;
        }
        // Nodes count ticks, and only a scan counts rows.
        if symbols.kinds != KindSet::ALL || symbols.single.is_some() || has_fields {
            let found = self.find_to_delete(None, symbols, range).await?.counted()?;
            let incomplete_rows = found.incomplete_rows;
            let deleted = if is_dry { found.deleted } else { self.delete_found(found).await? };
            return Ok(Removed { deleted, incomplete_rows });
        }
        let response = self.ask(Request::Delete(request)).await?;
        answer!(response, Response::Deleted(deleted) => Removed { deleted, incomplete_rows: 0 })
    }

    /// Refuses a range whose bounds are not in nanoseconds although the stored times are. A start
    /// in milliseconds would select all ticks.
    async fn check_unit(&self, request: &DeleteRequest) -> Result<(), ClientError> {
        let &DeleteRequest { table, all_symbols, ref symbols, range, .. } = request;
        let mut bounds = [range.from_ns, range.to_ns].into_iter().filter(|bound| *bound != 0);
        let Some((bound, why)) = bounds.find_map(|it| Some((it, nanoseconds(it).err()?))) else {
            return Ok(());
        };
        let symbols = if all_symbols { scan::Symbols::All } else { symbols.clone().into() };
        let selection = Selection { table, ..Selection::of(symbols) };
        let all = self.scan_what_is_left(None, selection).await?.summaries().await?;
        let times = all.iter().flat_map(|(_, it)| [it.first_time_ns, it.last_time_ns]).flatten();
        // A range whose end is too small for nanoseconds may target stray ticks with such
        // times, so the earliest tick decides. Otherwise the latest tick decides.
        let time = if is_nanoseconds(range.to_ns) { times.max() } else { times.min() };
        if !time.is_some_and(is_nanoseconds) {
            return Ok(());
        }
        Err(impossible(format!("no ticks are deleted: the time {bound} {why}")))
    }

    /// Prepares a deletion by scanning and counting the ticks below `cut`, which defaults to the
    /// scan's own cut.
    #[doc(hidden)]
    pub async fn find_to_delete(
        &self,
        cut: Option<&Cut>,
        symbols: Symbols,
        range: impl RangeBounds<u64>,
    ) -> Result<Found, ClientError> {
        let Symbols { table, kinds, single, .. } = symbols;
        let DeleteRequest { all_symbols, symbols: names, range: times, .. } =
            symbols.request(range, true)?;
        let Some(last_ns) = times.last_ns() else { return Ok(Found::default()) };
        let ids = BTreeSet::from_iter(self.known_ids(&names).await?);
        let ids = (!all_symbols).then(|| Vec::from_iter(ids));
        let mut selector = Selector { kinds, ..Selector::new(table, ids, times.from_ns..=last_ns) };
        let symbols = if all_symbols { scan::Symbols::All } else { scan::Symbols::Named(names) };
        let has_fields = self.table_with_fields(table).await?.is_some();
        let needs_all = single.is_some() || has_fields;
        let columns = if needs_all { ColumnSet::ALL } else { ColumnSet::SEQUENCE };
        let mut scan = self
            .scan_what_is_left(None, Selection { table, symbols, times, kinds, columns })
            .await?;
        let (cut, view) = scan.part_of(cut)?;
        let mut deleted = Deleted::default();
        let mut ticks = 0;
        let mut rows = Assembler::default();
        let mut last_symbol = None;
        let mut named_sequence = None;
        let unread = loop {
            let block = match scan.next_block().await {
                Ok(Some(block)) => block,
                Ok(None) => break None,
                // An owner cannot read its disk.
                Err(error @ ClientError::Refused { reason: Refusal::LimitReached, .. }) => {
                    break Some(error);
                }
                Err(error) => return Err(error),
            };
            for (_, tick) in
                block.ticks().filter(|(_, tick)| single.is_none_or(|it| it.names(tick)))
            {
                let symbol = for_cluster(tick.symbol);
                if single.is_some() {
                    if let Some(first) = named_sequence.replace(tick.sequence) {
                        return Err(impossible(format!(
                            "no ticks are deleted: several trades have this id, such as those with \
                             the sequences {first} and {}; narrow the times, or name a sequence",
                            tick.sequence
                        )));
                    }
                    selector = Selector::of_tick(&Tick { symbol, ..tick });
                }
                if !cut.has(view.partition(table, symbol), tick.sequence) {
                    continue;
                }
                ticks += 1;
                if !(has_fields && is_of_row(&tick)) || rows.take_sorted(&tick).is_some() {
                    deleted.ticks += 1;
                    deleted.symbols += u64::from(last_symbol.replace(symbol) != Some(symbol));
                }
            }
        };
        let exists = single.is_none() || selector.single.is_some();
        let ends = cut.ends.iter().filter(|end| end.sequence > 1);
        let ends = ends.map(|end| (end.partition, end.sequence)).collect();
        let ticks = if unread.is_some() { UNCOUNTED } else { ticks };
        let deletion = exists.then_some(Deletion { selector, cut: ends, seen: cut.index, ticks });
        Ok(Found { deletion, deleted, incomplete_rows: rows.incomplete(), unread })
    }

    /// Carries out a prepared deletion, including the ticks that its scan could not count.
    #[doc(hidden)]
    pub async fn delete_found(
        &self,
        Found { deletion, deleted, .. }: Found,
    ) -> Result<Deleted, ClientError> {
        let Some(deletion) = deletion else { return Ok(deleted) };
        let response = self.ask(Request::DeleteBelow(Box::new(deletion))).await?;
        answer!(response, Response::Deleted(_) => deleted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_all_selects_all_symbols() {
        let request = |symbols: Symbols| symbols.request(5..=9, false);
        let all = request(Symbols::all(3)).unwrap();
        assert_eq!((all.all_symbols, all.table, all.range.to_ns), (true, 3, 10));
        assert!(!request("ES".into()).unwrap().all_symbols);
        let named = |count| request(Symbols::named(0, vec!["ES"; count])).is_ok();
        let counts = [0, 1, DELETED_SYMBOLS_MAX, DELETED_SYMBOLS_MAX + 1];
        assert_eq!(counts.map(named), [false, true, true, false]);
        assert!(request(Symbols::all(256)).is_err());
    }
}
