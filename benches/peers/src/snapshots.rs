//! Writes and restores snapshots beside DuckDB, and measures what producers notice of a snapshot.

use crate::beside::{self, Load, LoadArgs};
use crate::compare::Settings;
use crate::failure::{Context as _, Result};
use crate::nodes::Nodes;
use clap::Args;
use serde_json::{Value, json};
use std::path::Path;
use std::process::Command;

/// Writes the rows of a snapshot to other files and reads them, on one thread like a node.
const DUCKDB: &str = r#"
import duckdb, json, sys, time
source, target = sys.argv[1:]
db = duckdb.connect(config={"threads": 1})
db.execute("SET enable_progress_bar = false")
def timed(query):
    begun = time.perf_counter()
    db.execute(query)
    return time.perf_counter() - begun
read = timed(f"CREATE TABLE t AS FROM read_parquet('{source}/ticks/**/*.parquet')")
write = timed(f"COPY t TO '{target}' (FORMAT parquet, COMPRESSION zstd, ROW_GROUP_SIZE 122880)")
rows = db.execute("SELECT count(*) FROM t").fetchone()[0]
print(json.dumps({"rows": rows, "read": read, "write": write, "version": duckdb.__version__}))
"#;

/// Write and restore snapshots beside DuckDB, and measure their effect on producers
#[derive(Args, Clone, Debug)]
pub struct SnapshotsArgs {
    /// Ticks of the snapshot that is compared with DuckDB
    #[arg(long, value_name = "N", default_value_t = 20_000_000)]
    ticks: u64,
    #[command(flatten)]
    load: LoadArgs,
}

/// Runs both measurements, and prints the figures.
pub fn run(settings: Settings, args: &SnapshotsArgs) -> Result<()> {
    let program = args.load.prepare()?;
    files(settings, args, &program)?;
    let create = |nodes: &Nodes| nodes.command(&["snapshot", "create"]).map(drop);
    args.load.measure(settings, &program, "a snapshot", &create)
}

/// One node writes a snapshot, and another one restores it.
fn files(settings: Settings, args: &SnapshotsArgs, program: &Path) -> Result<()> {
    let nodes = beside::cluster(program, 1, 1)?;
    Load::new(&nodes, args.ticks)?;
    let other = beside::cluster(program, 1, 1)?;
    let mut write = Vec::new();
    let mut restore = Vec::new();
    let mut peer = Vec::new();
    let seconds = |value: &Value, name: &str| value[name].as_f64().unwrap_or(f64::NAN);
    for round in 0..settings.rounds {
        let made = nodes.command(&["snapshot", "create", "--label", &format!("r{round}")])?;
        write.push(seconds(&made, "seconds"));
        let path = made["stored"][0][1].as_str().unwrap_or_default().to_owned();
        let back = other.command(&["snapshot", "restore", &path, "--add"])?;
        restore.push(seconds(&back, "seconds"));
        let target = format!("{path}.duckdb");
        let ran = Command::new("python3").args(["-c", DUCKDB, &path, &target]).output();
        let ran = ran.doing("python3")?;
        match serde_json::from_slice::<Value>(&ran.stdout) {
            Ok(times) => peer.push(times),
            Err(_) => eprintln!("no DuckDB: {}", String::from_utf8_lossy(&ran.stderr)),
        }
    }
    let speed = |mut seconds: Vec<f64>| {
        seconds.sort_by(f64::total_cmp);
        args.ticks as f64 / seconds.get(seconds.len() / 2).copied().unwrap_or(f64::NAN) / 1e6
    };
    let of_peer = |name: &str| speed(peer.iter().map(|times| seconds(times, name)).collect());
    let peer_write = of_peer("write");
    let peer_read = of_peer("read");
    let write = speed(write);
    let restore = speed(restore);
    let version = peer.first().map_or(&Value::Null, |times| &times["version"]);
    if settings.json {
        let ours = json!({ "write": write, "restore": restore });
        let peer = json!({ "write": peer_write, "read": peer_read, "duckdb": version });
        println!("{}", json!({ "snapshots": "files", "ours": ours, "peer": peer }));
        return Ok(());
    }
    println!("{} ticks, M/s: zepto writes {write:.2}, restores {restore:.2}", args.ticks);
    println!("  DuckDB {version} writes {peer_write:.2}, reads {peer_read:.2}");
    Ok(())
}
