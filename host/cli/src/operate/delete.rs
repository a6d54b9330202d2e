//! `zepto-host delete`: counts or deletes ticks by table, symbol, event time and kind.

use core::time::Duration;

use clap::Args;
use serde_json::json;
use zepto_client::ClientError;
use zepto_client::admin::{Deleted, Removed, Symbols};
use zepto_cluster::topology::MemberState;
use zepto_console::remark;

use crate::cluster::ClusterArgs;
use crate::selection::{ChosenTable, KindArgs, SelectionArgs, with_help};
use zepto_console::argument::parse_wait;
use zepto_console::failure::Failure;
use zepto_console::format;

/// Delete ticks by symbol, time and kind, or one tick
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host delete ES NQ --at localhost:9000                 how many ticks would be deleted
  zepto-host delete ES --from 2024-08-08 --to 2024-08-09 --yes --at localhost:9000
  zepto-host delete ES --kinds trade --from 2024-08-08 --yes  the quotes stay
  zepto-host delete ES --sequence 4711 --yes                  one bad print
  zepto-host delete --all-symbols --table 3 --yes --at localhost:9000

Nothing is deleted without --yes. Times are event times, written as for `query`; the range includes
--from but not --to. Ticks that arrive later stay. Feeding the same file brings nothing back without
`--overlap skip`. Snapshots keep the ticks: `snapshot restore` brings them back, but an
automatic return leaves them out.")]
#[command(mut_args = with_help(
    "kinds",
    "Only these kinds: trade, bid, ask, fill, clear, other, 0 to 254 [default: all]"
))]
pub struct DeleteArgs {
    /// Names of the symbols
    #[arg(value_name = "SYMBOL", required_unless_present = "all_symbols")]
    pub symbols: Vec<String>,
    /// All symbols of the table
    #[arg(long, conflicts_with = "symbols")]
    pub all_symbols: bool,
    /// The table and the event times
    #[command(flatten)]
    pub selection: SelectionArgs,
    /// The kinds
    #[command(flatten)]
    pub kinds: KindArgs,
    /// Only the tick of one symbol with this sequence, which `export` and `query range` show
    #[arg(long, value_name = "N", conflicts_with = "all_symbols")]
    pub sequence: Option<u64>,
    /// Only the trade of one symbol with this id, which `query trades` shows
    #[arg(long, value_name = "ID", conflicts_with_all = ["all_symbols", "sequence"])]
    pub trade_id: Option<u64>,
    /// Delete the ticks for good; without it, they are only counted
    #[arg(long)]
    pub yes: bool,
    /// How long to wait for an answer
    #[arg(long, value_name = "LENGTH", default_value = "60s", value_parser = parse_wait)]
    pub timeout: Duration,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// Runs the command.
///
/// # Errors
/// The range is empty, the deletion is refused, or no node answers.
pub async fn delete(args: DeleteArgs) -> Result<(), Failure> {
    let cluster = &args.cluster;
    let range = args.selection.nonempty_range("delete")?;
    let range = range.from_ns..range.to_ns;
    if args.sequence.or(args.trade_id).is_some() && args.symbols.len() > 1 {
        let flag = if args.sequence.is_some() { "--sequence" } else { "--trade-id" };
        return Err(Failure::Usage(format!(
            "delete: {flag} belongs to one symbol; name only that"
        )));
    }
    let given = args.selection.table();
    let chosen = cluster.explain("delete", ChosenTable::find(cluster.client()?, given).await)?;
    let table = chosen.number;
    let symbols =
        if args.all_symbols { Symbols::all(table) } else { Symbols::named(table, args.symbols) };
    let symbols = symbols.of_kinds(args.kinds.selected());
    let symbols = args.sequence.into_iter().fold(symbols, Symbols::at_sequence);
    let symbols = args.trade_id.into_iter().fold(symbols, Symbols::with_trade_id);
    let client = cluster.client()?.within(args.timeout);
    let answer = client.ask_deletion(symbols, range, !args.yes).await;
    if let Err(ClientError::Unknown(why)) = &answer {
        let hint = "; the ticks may have been deleted; repeat the command without --yes to see it";
        let hint = if args.yes { hint } else { "" };
        return Err(Failure::failed(&cluster.doing("delete"), format!("{why}{hint}")));
    }
    let Removed { deleted: Deleted { ticks, symbols }, incomplete_rows } =
        cluster.explain("delete", answer)?;
    if args.yes && ticks + incomplete_rows > 0 {
        warn_of_absent_nodes(cluster).await;
    }
    let parts = match incomplete_rows {
        0 => String::new(),
        rows => format!(", and parts of {},", format::counted(rows, "incomplete row")),
    };
    let which = format!(
        "{} of {}{parts} in table {given}",
        format::counted(ticks, chosen.unit()),
        format::counted(symbols, "symbol")
    );
    let units = chosen.units();
    let sentence = match (ticks + incomplete_rows, args.yes) {
        (0, _) => format!("table {given} has no such {units}; nothing was deleted"),
        (_, true) => format!("deleted {which}"),
        (_, false) => format!("{which} would be deleted; add --yes to do it"),
    };
    let mut object = json!({units: ticks, "symbols": symbols, "deleted": args.yes});
    if chosen.with_fields.is_some() {
        object["incomplete_rows"] = json!(incomplete_rows);
    }
    cluster.print(&object, &sentence)
}

/// Warns of dead members. A node learns of a deletion only from the others, so it keeps the ticks
/// if all of them are lost before it is back.
async fn warn_of_absent_nodes(cluster: &ClusterArgs) {
    let members = match cluster.status("delete").await {
        Ok(status) => status.members,
        Err(error) => {
            return remark!("zepto-host: warning: cannot tell which nodes are down: {error}");
        }
    };
    for member in members.iter().filter(|member| member.state == MemberState::Dead) {
        remark!(
            "zepto-host: warning: node {} is down, and deletes its copies when it rejoins; if \
             `recover --without` lets it go on alone before that, repeat this deletion",
            member.name
        );
    }
}
