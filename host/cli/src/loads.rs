//! `status --hot`: shows the busiest partitions.

use serde_json::json;
use zepto_client::message::PartitionLoad;
use zepto_client::{Client, ClientError};

use zepto_console::format;
use zepto_console::table::{Table, or_dash};

/// Partitions to show.
const SHOWN: usize = 20;
/// Symbols to show for each.
const SYMBOLS: u16 = 3;

/// The busiest partitions of the cluster, as a table or as JSON.
///
/// # Errors
/// A member does not answer.
pub async fn busiest(client: &Client, is_json: bool) -> Result<String, ClientError> {
    let (_, placement) = client.balancing().await?;
    let loads = client.loads(&placement, SYMBOLS).await?;
    let mut busiest: Vec<&PartitionLoad> = loads.values().filter(|load| load.ticks > 0).collect();
    busiest.sort_by_key(|load| (u64::MAX - load.ticks_per_s, u64::MAX - load.bytes));
    let owner = |load: &PartitionLoad| {
        let owner = placement.assignment(load.partition).and_then(|a| a.owner());
        or_dash(owner.and_then(|owner| Some(&placement.member(owner)?.name)))
    };
    if is_json {
        let object = |load: &&PartitionLoad| {
            let mut object = json!(load);
            object["node"] = json!(owner(load));
            object
        };
        let all: Vec<serde_json::Value> = busiest.iter().map(object).collect();
        return Ok(format!("{}\n", serde_json::Value::from(all)));
    }
    if busiest.is_empty() {
        return Ok("no partition has ticks\n".to_owned());
    }
    let symbols = |load: &PartitionLoad| {
        load.symbols.iter().map(|symbol| &*symbol.symbol).collect::<Vec<_>>().join(", ")
    };
    let table = Table::of(busiest.into_iter().take(SHOWN))
        .right("PARTITION", |load| load.partition)
        .left("NODE", |load| owner(load))
        .count("TICKS/S", |load| load.ticks_per_s)
        .count("TICKS", |load| load.ticks)
        .right("BYTES", |load| format::bytes(load.bytes))
        .left("BUSIEST SYMBOLS", |load| symbols(load));
    Ok(table.text())
}
