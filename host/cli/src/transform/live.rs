//! Runs a transform over live ticks until a signal comes, and serves its metrics meanwhile.

use core::future::pending;
use core::pin::pin;
use core::time::Duration;
use std::io::ErrorKind;
use std::sync::{Arc, Mutex, PoisonError};

use futures_util::FutureExt;
use serde_json::json;
use zepto_client::Client;
use zepto_client::blocking::Blocking;
use zepto_client::real::Real;
use zepto_client::sending::Gauges;
use zepto_console::failure::Failure;
use zepto_console::signal::Signals;
use zepto_console::{format, remark};
use zepto_core::env::Env;
use zepto_node::MetricsPage;
use zepto_plugin::direct::Transform;
use zepto_transform::live::{self, Counts, Plan, RunError, Setting, Status};

use super::{COMMAND, LiveArgs, Order, RunArgs, Source};
use crate::progress;

/// Time between two attempts to bind the address of the metrics.
const BIND_EVERY: Duration = Duration::from_millis(500);

pub(super) async fn run(
    args: &RunArgs,
    client: Client,
    transform: Transform,
    source: Source,
    signals: &mut Signals,
) -> Result<(), Failure> {
    let plan = plan(args, source)?;
    let name = plan.name.clone();
    let status = Arc::new(Mutex::new(Status::default()));
    let mut metrics = pin!(serve(args.live.metrics.as_deref(), &status));
    // A wrong address fails before anything is done.
    if let Some(failure) = metrics.as_mut().now_or_never() {
        return Err(failure);
    }
    let shared = Arc::clone(&status);
    let work = move |gauges: &Gauges| {
        let cluster = Blocking { client: &client, gauges };
        let say = &|text| remark!("zepto-host: {text}");
        live::run(Setting { cluster, transform: &transform, plan: &plan, status: &shared, say })
    };
    let later_metrics = async {
        remark!("zepto-host: warning: {}", metrics.await);
        pending().await
    };
    let ended = tokio::select! {
        ended = progress::without_bar(signals, work) => ended?,
        never = later_metrics => never,
    };
    match ended {
        Ok(()) => {}
        Err(RunError::Cluster(error)) => return args.cluster.explain(COMMAND, Err(error)),
        Err(error) if error.is_fenced() => {
            return Err(Failure::Fenced(format!("transform {name}: {error}")));
        }
        Err(error) => return Err(Failure::failed(&format!("transform {name}"), error)),
    }
    let Counts { input, late, output, .. } = read(&status).counts;
    let object = json!({"name": name, "input": input, "late": late, "output": output});
    let [input, late, output] = [input, late, output].map(format::count);
    args.cluster.print(&object, &format!("{name}: {input} in, {late} late, {output} out so far"))
}

fn read(status: &Mutex<Status>) -> Status {
    *status.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Serves the metrics for as long as it is polled. A runner that this one fences may have the
/// address still.
async fn serve(address: Option<&str>, status: &Arc<Mutex<Status>>) -> Failure {
    let Some(address) = address else { return pending().await };
    let status = Arc::clone(status);
    let page = move || read(&status).metrics(Real::new().wall_ns());
    let mut has_waited = false;
    loop {
        match MetricsPage::start(address, page.clone()) {
            Ok(served) => {
                remark!("zepto-host: metrics at http://{}/metrics", served.address());
                return pending().await;
            }
            Err(why) if why.kind() != ErrorKind::AddrInUse => {
                return Failure::failed(&format!("{COMMAND}: --metrics {address}"), why);
            }
            Err(_) if core::mem::replace(&mut has_waited, true) => {}
            Err(_) => {
                remark!("zepto-host: warning: {address} is in use; metrics follow when it is free")
            }
        }
        tokio::time::sleep(BIND_EVERY).await;
    }
}

fn plan(args: &RunArgs, Source { selection, fields }: Source) -> Result<Plan, Failure> {
    let LiveArgs { name: Some(name), into: Some(into), state: Some(folder), .. } =
        args.live.clone()
    else {
        return Err(Failure::Usage(format!("{COMMAND}: --name, --into and --state are needed")));
    };
    let LiveArgs { order, wait, rebuild_from, max_log, .. } = args.live;
    let rebuild_ns = rebuild_from.map(|time| time.nanoseconds(&args.selection.zone())).transpose();
    let rebuild_ns =
        rebuild_ns.map_err(|why| Failure::Usage(format!("{COMMAND}: --rebuild-from: {why}")))?;
    Ok(Plan {
        name,
        folder,
        words: args.symbols.clone(),
        symbols: selection.symbols,
        table: selection.table,
        input_fields: fields,
        kinds: selection.kinds,
        into,
        is_sorted: order == Order::Time,
        wait,
        from_ns: rebuild_ns.or(args.selection.times.from.map(|_| selection.times.from_ns)),
        is_rebuild: rebuild_ns.is_some(),
        replaces_all: args.live.replace_all,
        log_bytes: max_log.0,
    })
}
