//! Deletes ticks by table, symbol and event time.

use crate::ask::{answer, impossible};
use crate::message::{DeleteRequest, Deleted, Request, Response};
use crate::query::{check_table, time_range};
use crate::{Client, ClientError};
use core::ops::RangeBounds;
use zepto_core::limits::DELETED_SYMBOLS_MAX;
use zepto_core::version::Version;

/// Some or all symbols of one table. A name converts to that symbol of table 0.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Symbols {
    table: u16,
    /// `None` for all.
    names: Option<Vec<String>>,
}

impl Symbols {
    /// These symbols: at least one, and at most 4,096.
    pub fn named(table: u16, names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { table, names: Some(names.into_iter().map(Into::into).collect()) }
    }

    /// All symbols of the table.
    pub fn all(table: u16) -> Self {
        Self { table, names: None }
    }

    fn request(
        self,
        range: impl RangeBounds<u64>,
        is_dry: bool,
    ) -> Result<DeleteRequest, ClientError> {
        let Self { table, names } = self;
        check_table(table)?;
        match names.as_ref().map(Vec::len) {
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
        self.ask_deletion(symbols.into().request(range, true)?).await
    }

    /// Deletes the ticks in a range of event times for good, and returns when all running copies
    /// have done it. Ticks that arrive later stay. So do snapshots and the positions of feeds.
    ///
    /// ```no_run
    /// # async fn example(client: zepto_client::Client) -> Result<(), zepto_client::ClientError> {
    /// use zepto_client::admin::Symbols;
    ///
    /// let (open_ns, close_ns) = (1_723_123_800_000_000_000, 1_723_147_200_000_000_000);
    /// println!("{} ticks", client.count_to_delete("ES", open_ns..close_ns).await?.ticks);
    /// client.delete("ES", open_ns..close_ns).await?;
    /// client.delete(Symbols::all(3), ..open_ns).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// It is refused if a symbol is unknown, while a partition with such ticks is offline, and
    /// while ticks return from snapshots. After [`ClientError::Unknown`], the ticks may have been
    /// deleted; count them to find out.
    pub async fn delete(
        &self,
        symbols: impl Into<Symbols>,
        range: impl RangeBounds<u64>,
    ) -> Result<Deleted, ClientError> {
        self.ask_deletion(symbols.into().request(range, false)?).await
    }

    async fn ask_deletion(&self, request: DeleteRequest) -> Result<Deleted, ClientError> {
        self.allow_time_for(Version::JOURNAL).await?;
        answer!(self.ask(Request::Delete(request)).await?, Response::Deleted(deleted) => deleted)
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
