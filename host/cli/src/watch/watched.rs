//! What the arguments of `watch` select, and the subscribers for it.

use zepto_client::query::{KindSet, Series};
use zepto_client::scan::Symbols;
use zepto_client::subscriber::Position;
use zepto_client::{Client, ClientError, Refusal, Subscriber, SubscriberOptions};
use zepto_console::failure::{Cause, Failure};

use super::WatchArgs;
use crate::selection::ChosenTable;

/// A table, and the symbols and kinds in it.
pub(crate) struct Watched {
    pub table: ChosenTable,
    /// Each needs a subscriber.
    pub symbols: Vec<Symbols>,
    kinds: KindSet,
}

impl Watched {
    pub(crate) async fn find(args: &WatchArgs, client: &Client) -> Result<Self, Failure> {
        let cluster = &args.cluster;
        let table = cluster.explain("watch", ChosenTable::find(client, &args.table.table).await)?;
        let kinds = table.kinds("watch", args.kinds)?;
        if args.book.is_some() && table.with_fields.is_some() {
            return Err(table.refuse("watch", "--book"));
        }
        let symbols = args.star.resolve(client, table.number, &args.symbols).await;
        Ok(Self { symbols: cluster.explain("watch", symbols)?, table, kinds })
    }

    /// The series, if there is only one.
    pub(crate) fn series(&self) -> Option<Series> {
        Series::only(self.table.number, &self.symbols)
    }

    /// Opens the subscribers, which continue from the `saved` positions if there are any.
    pub(crate) async fn subscribe(
        &self,
        args: &WatchArgs,
        client: &Client,
        saved: &[Position],
    ) -> Result<Vec<Subscriber>, Failure> {
        let (table, kinds, from_ns) = (self.table.number, self.kinds, args.start_ns()?);
        let options = self.symbols.iter().map(|symbols| {
            let all = SubscriberOptions::of(symbols.clone());
            SubscriberOptions { table, kinds, from_ns, issues_symbols: false, ..all }
        });
        match client.subscribers(options.collect(), saved).await {
            Err(error @ ClientError::Refused { reason: Refusal::UnknownSymbol, .. }) => {
                let hint =
                    "`zepto-host symbols` lists the known symbols, and 'NAME*' waits for new ones";
                let failure = Failure::Because(Cause::UnknownSymbol, format!("{error}; {hint}"));
                Err(failure.during(&args.cluster.doing("watch")))
            }
            opened => args.cluster.explain("watch", opened),
        }
    }
}
