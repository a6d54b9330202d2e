//! `zepto-host symbols`: lists the names that the cluster has issued.

use core::time::Duration;
use std::io::{BufWriter, Write, stdout};

use clap::Args;
use serde_json::json;
use zepto_console::argument::parse_wait;
use zepto_console::failure::Failure;
use zepto_console::remark;

use crate::cluster::ClusterArgs;

/// List the names of symbols
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host symbols
  zepto-host symbols 'spot:*USDT'
  zepto-host symbols 'ES??' --json

The list is sorted. It has every name that was issued, in any table, also those without ticks;
`zepto-host query summary` counts the ticks. JSON also has the ids.")]
pub struct SymbolsArgs {
    /// Only names that match: * is any number of characters, ? is one
    #[arg(default_value = "*", hide_default_value = true)]
    pub pattern: String,
    /// How long to wait for an answer
    #[arg(long, value_name = "LENGTH", default_value = "30s", value_parser = parse_wait)]
    pub timeout: Duration,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// Runs the command.
///
/// # Errors
/// No node answers.
pub async fn run(args: SymbolsArgs) -> Result<(), Failure> {
    let listed = args.cluster.client()?.within(args.timeout).match_symbols(&args.pattern).await;
    let symbols = args.cluster.explain("symbols", listed)?;
    let mut out = BufWriter::with_capacity(64 << 10, stdout().lock());
    if args.cluster.json {
        write!(out, "{{\"symbols\":[")?;
        for (index, (id, name)) in symbols.iter().enumerate() {
            let comma = if index > 0 { "," } else { "" };
            write!(out, "{comma}{{\"id\":{id},\"name\":{}}}", json!(name))?;
        }
        writeln!(out, "]}}")?;
    } else if symbols.is_empty() {
        remark!("zepto-host: no symbol matches {:?}", args.pattern);
    } else {
        symbols.iter().try_for_each(|(_, name)| writeln!(out, "{name}"))?;
    }
    Ok(out.flush()?)
}
