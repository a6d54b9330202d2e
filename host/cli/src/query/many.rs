//! Queries about lists and prefixes of symbols: the answer of each in turn, all from one cut.

use zepto_client::query::{KindSet, Series};
use zepto_client::scan::{Selection, Symbols};
use zepto_client::{Client, ClientError};
use zepto_console::failure::Failure;
use zepto_console::remark;

use super::out::Out;
use super::subject::{SharedTable, Subject};
use super::{QueryArgs, QueryName, one_symbol, usage};

const QUERIES: &str = "ohlcv, depth, quotes, trades, last and rows";

/// The symbols that the arguments name.
pub(super) enum Asked {
    All,
    One(Series),
    Many(Symbols),
}

fn takes_many(query: QueryName) -> bool {
    use QueryName::{Depth, Last, Ohlcv, Quotes, Rows, Trades};
    matches!(query, Ohlcv | Depth | Quotes | Trades | Last | Rows)
}

/// Refuses symbols that the query does not take.
pub(super) fn check(args: &QueryArgs) -> Result<(), Failure> {
    let takes_many = takes_many(args.query);
    let text = match args.symbols.len() {
        0 if args.query == QueryName::Rows => return Ok(()),
        0 if takes_many => "name one symbol or more, or a prefix such as 'spot:*'".into(),
        0 if !matches!(args.query, QueryName::Summary | QueryName::Count) => {
            "this query is about one symbol; add its name".into()
        }
        2.. if !takes_many => format!("this query takes one symbol; {QUERIES} take more"),
        _ if args.star.star.is_some() && !takes_many => format!("--star is only for {QUERIES}"),
        _ => return Ok(()),
    };
    Err(usage(&text))
}

impl Asked {
    pub(super) async fn of(args: &QueryArgs, client: &Client, table: u16) -> Result<Self, Failure> {
        let one = |symbol: &String| Series { table, symbol: symbol.clone(), kinds: args.kinds };
        match &args.symbols[..] {
            [] => return Ok(Self::All),
            // A plain name needs no request, and works with nodes that have no scans.
            [name] if !name.ends_with('*') || !takes_many(args.query) => {
                return Ok(Self::One(one(name)));
            }
            _ => {}
        }
        let failed = |error| args.failure(&error);
        let parts = args.star.resolve(client, table, &args.symbols).await.map_err(failed)?;
        if let Some(only) = Series::only(table, &parts) {
            return Ok(Self::One(one(&only.symbol)));
        }
        if args.partial {
            return Err(usage("many symbols need all their owners; leave --partial out"));
        }
        client.join_symbols(parts).await.map(Self::Many).map_err(failed)
    }
}

/// Prints the answer of each symbol that has a tick in the selected times.
pub(super) async fn show(
    args: &QueryArgs,
    client: &Client,
    table: u16,
    symbols: &Symbols,
    out: Option<&Out>,
) -> Result<(), Failure> {
    let selection = Selection { table, times: args.times()?, ..Selection::of(symbols.clone()) };
    let many = match client.many_symbols(selection.clone()).await {
        // The list looks at all times, but a loss before the last ticks does no harm.
        Err(ClientError::Gap(_))
            if args.query == QueryName::Last && args.market.count.is_none() =>
        {
            let kinds = args.kinds.unwrap_or(KindSet::TRADES);
            let last = client.last_ticks(Selection { kinds, ..selection.clone() }).await;
            last.map_err(|error| args.failure(&error))?;
            client.allowing_gaps().many_symbols(selection).await
        }
        many => many,
    };
    let many = many.map_err(|error| args.failure(&error))?;
    if many.series().is_empty() {
        remark!(
            "zepto-host: none of these symbols has a tick in this table and these times; \
             `zepto-host query summary` shows what there is"
        );
    }
    let name_width = many.series().iter().map(|it| it.symbol.chars().count()).max().unwrap_or(0);
    let shared = SharedTable { name_width, ..SharedTable::default() };
    for series in many.series() {
        let series = Series { kinds: args.kinds, ..series.clone() };
        one_symbol(&Subject { args, client: many.client(), out, series, among: Some(&shared) })
            .await?;
    }
    Ok(())
}
