//! What the kernel allows this process: memory, cores, open files and huge pages.

use super::{Finding, Level};
use crate::config::Config;
use crate::machine::container::{self, BESIDE_TICKS_BYTES};
use crate::machine::cores::CoreSet;
use rustix::process::{Resource, getrlimit};
use std::{fs, thread};
use zepto_core::limits::CLIENTS_MAX;
use zepto_core::text::bytes;

/// Enough for all clients with their lanes, and for other nodes and files.
const OPEN_FILES_LEAST: u64 = 4 * CLIENTS_MAX as u64;
const HUGE_PAGES: &str = "/sys/kernel/mm/transparent_hugepage/enabled";

pub(super) fn memory(config: &Config) -> Finding {
    if let Some(why) = container::lack_of_memory(config.memory.0) {
        return Level::Warning.of("memory", why);
    }
    let system = rustix::system::sysinfo();
    let total = system.totalram * u64::from(system.mem_unit);
    let needed = config.memory.0.saturating_add(BESIDE_TICKS_BYTES);
    let text = format!("a full node needs {} of the machine's {}", bytes(needed), bytes(total));
    Level::Ok.of("memory", text).warn_if(needed > total, "the kernel may end it, so lower --memory")
}

pub(super) fn cores(config: &Config) -> Finding {
    let shards = usize::from(config.shard_count());
    let (needed, usable) = match config.cores.as_ref().map(CoreSet::beside) {
        Some(Err(error)) => return Level::Error.of("cores", error),
        // Pinned shards never sleep, so the other threads need one more core.
        Some(Ok(others)) => (shards + 1, shards + others.count()),
        None => (shards, thread::available_parallelism().map_or(1, usize::from)),
    };
    let usable = zepto_cgroup::millicores().unwrap_or(u64::MAX).min(1000 * usable as u64);
    let text = format!("a busy node needs {needed}, and may use {}", usable as f64 / 1000.0);
    let remedy = "ticks will wait, so allow the process more cores, or run fewer shards";
    Level::Ok.of("cores", text).warn_if(usable < 1000 * needed as u64, remedy)
}

pub(super) fn open_files() -> Finding {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let remedy = format!(
        "clients could take them all, so allow {OPEN_FILES_LEAST} or more with `ulimit -n`, or \
         LimitNOFILE in systemd"
    );
    Level::Ok.of("open-files", format!("at most {limit}")).warn_if(limit < OPEN_FILES_LEAST, remedy)
}

pub(super) fn huge_pages() -> Finding {
    judge_huge_pages(&fs::read_to_string(HUGE_PAGES).unwrap_or_default())
}

fn judge_huge_pages(modes: &str) -> Finding {
    let mode = modes.split(['[', ']']).nth(1).unwrap_or("unknown");
    let remedy = format!("appends are slower without them, so write madvise to {HUGE_PAGES}");
    let finding = Level::Ok.of("huge-pages", format!("transparent: {mode}"));
    finding.warn_if(!matches!(mode, "always" | "madvise"), remedy)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_chosen_mode_of_huge_pages_counts() {
        let modes = ["always [madvise] never\n", "always madvise [never]\n", ""];
        let levels = modes.map(|modes| judge_huge_pages(modes).level);
        assert_eq!(levels, [Level::Ok, Level::Warning, Level::Warning]);
    }
}
