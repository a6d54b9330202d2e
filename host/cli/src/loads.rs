//! `status --hot`: shows the busiest partitions.

use serde_json::json;
use zepto_client::message::PartitionLoad;
use zepto_client::{Client, ClientError};

use zepto_console::format::{self, Align, Table};

/// Partitions to show.
const SHOWN: usize = 20;
/// Symbols to show for each.
const SYMBOLS: u16 = 3;

/// The busiest partitions of the cluster, as a table or as JSON.
///
/// # Errors
/// A member does not answer, or runs an older program.
pub async fn busiest(client: &Client, is_json: bool) -> Result<String, ClientError> {
    let (_, placement) = client.balancing().await?;
    let loads = client.loads(&placement, SYMBOLS).await?;
    let mut busiest: Vec<&PartitionLoad> = loads.values().filter(|load| load.ticks > 0).collect();
    busiest.sort_by_key(|load| (u64::MAX - load.ticks_per_s, u64::MAX - load.bytes));
    let owner = |load: &PartitionLoad| {
        let owner = placement.assignment(load.partition).and_then(|a| a.owner());
        let member = owner.and_then(|owner| placement.member(owner));
        member.map_or_else(|| "-".to_owned(), |member| member.name.clone())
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
    use Align::{Left, Right};
    let columns = [
        ("PARTITION", Right),
        ("NODE", Left),
        ("TICKS/S", Right),
        ("TICKS", Right),
        ("BYTES", Right),
        ("BUSIEST SYMBOLS", Left),
    ];
    let mut table = Table::new(&columns);
    for load in busiest.iter().take(SHOWN) {
        let symbols: Vec<&str> = load.symbols.iter().map(|symbol| &*symbol.symbol).collect();
        table.row([
            load.partition.to_string(),
            owner(load),
            format::count(load.ticks_per_s),
            format::count(load.ticks),
            format::bytes(load.bytes),
            symbols.join(", "),
        ]);
    }
    Ok(table.take_text())
}
