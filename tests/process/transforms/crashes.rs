//! The output is that of one uninterrupted run, whatever ends meanwhile.

use super::{command, feed, live, replayed, run, stop, stored, trades, wait_for};
use crate::journal::{crash, cut_power, journaled};
use core::time::Duration;
use rustix::process::Signal;
use zepto_sim::rng::Rng;
use zepto_tests::harness::disk::{Disk, Unsynced};
use zepto_tests::harness::faults::Fault;
use zepto_tests::harness::small_disk::SmallDisk;
use zepto_tests::harness::{LONG, Process, Site, binary, eventually, pause, system};

/// Its bars depend on its state, and on the order of a symbol's trades.
const BARS: &str = r#"bars.wasm T* --config {"count":3}"#;
const LIVE: &str = "--name bars --into bars --state state --from 0 --max-log 1";

fn words() -> String {
    format!("{BARS} {LIVE}")
}

#[track_caller]
fn completes(site: &Site, mut runner: Process, trades: u64) {
    wait_for(site, &mut runner, "bars", &replayed(site, BARS));
    assert_eq!(stop(runner)["input"], trades);
}

#[test]
fn transform_stores_each_row_once_across_kills_of_runner_and_nodes() {
    const ROUND: u64 = 10_000;
    let mut site = journaled(3, "");
    let mut rng = Rng::new(1);
    feed(&site, 0..ROUND);
    let mut runner = live(&site, &words());
    for round in 1..7 {
        let file = trades(&site, round * ROUND..(round + 1) * ROUND);
        let feeding = site.feed(&file);
        pause(Duration::from_millis(rng.below(150)));
        match round % 3 {
            0 => crash(&mut site),
            1 => {
                runner.signal(Signal::KILL);
                runner = Process::spawn(command(&site, &format!("{} --json", words())));
            }
            _ => {
                let node = rng.below(3) as usize;
                site.end([node], Signal::KILL);
                site.start([node]);
            }
        }
        feeding.wait(LONG);
        site.wait_calm();
        site.feed(&file).wait(LONG).code(0);
    }
    completes(&site, runner, 7 * ROUND);
}

#[test]
fn transform_survives_a_power_cut_of_its_folder_at_every_step() {
    const ROUND: u64 = 9_000;
    const STEPS: u64 = 14;
    let site = journaled(1, "");
    // With a file, the folder's copy of the module is not read.
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../plugins/bars/bars.wasm");
    let bytes = std::fs::read(file).expect("a module");
    std::fs::write(site.path().join("bars.wasm"), bytes).expect("a file");
    for step in 1..=STEPS {
        feed(&site, (step - 1) * ROUND..step * ROUND);
        let folder = site.path().join(format!("state/zepto-run-{step}"));
        let disk = Disk::new(&site.path().join(format!("disk-{step}")), &folder);
        disk.faults.set(Fault::JournalKillsAt, step.cast_signed());
        disk.faults.set(Fault::JournalSyncMillis, 5);
        let mut command = command(&site, &words());
        disk.apply(&mut command);
        let mut runner = Process::spawn(command);
        eventually("the runner is killed or live", LONG, || {
            (!runner.is_running() || runner.stderr().contains("live: ")).then_some(())
        });
        let has_synced = site.path().join(format!("disk-{step}/notes/synced")).exists();
        if runner.is_running() {
            runner.signal(Signal::KILL);
        }
        runner.wait_for_any_end(LONG).killed_by(Signal::KILL);
        if has_synced && step > 4 {
            disk.cut_power(Unsynced::Torn(Rng::new(step)));
        }
    }
    completes(&site, live(&site, &words()), STEPS * ROUND);
    assert_eq!(system::entries(&site.path().join("state")), [format!("zepto-run-{}", STEPS + 1)]);
}

#[test]
fn power_cut_of_the_cluster_leaves_the_output_of_the_logged_input_and_asks_for_a_rebuild() {
    let mut site = journaled(2, "");
    feed(&site, 0..3000);
    let mut runner = live(&site, &format!("{BARS} --name bars --into bars --state state --from 0"));
    feed(&site, 3000..6000);
    let expected = replayed(&site, BARS);
    wait_for(&site, &mut runner, "bars", &expected);
    drop(runner);
    cut_power(&mut site);
    site.start(site.all());
    site.wait_calm();
    // The cluster cannot tell whether it has lost ticks that the runner has not seen.
    run(&site, &words()).code(1).reports(&["the input has a gap", "--rebuild-from"]);
    assert_eq!(stored(&site, "bars"), expected);
    site.run(0, &["losses", "--clear"]).code(0);
    feed(&site, 6000..9000);
    completes(&site, live(&site, &words().replace("--from", "--rebuild-from")), 9000);
}

#[test]
fn second_runner_fences_the_first_also_while_that_stands_still() {
    let site = journaled(1, "");
    feed(&site, 0..3000);
    let (host, _) = site.nodes[0].address.rsplit_once(':').expect("an address");
    let words = || format!("{} --metrics {host}:23999", words());
    let first = live(&site, &words());
    let second = live(&site, &words());
    first.wait(LONG).code(4).reports(&["another runner has taken over"]);
    second.signal(Signal::STOP);
    feed(&site, 3000..6000);
    let third = live(&site, &words());
    second.signal(Signal::CONT);
    feed(&site, 6000..9000);
    second.wait(LONG).code(4).reports(&["another runner has taken over"]);
    third.wait_for("metrics at", LONG);
    completes(&site, third, 9000);
}

#[test]
fn runners_that_begin_together_double_nothing() {
    let site = journaled(1, "");
    feed(&site, 0..3000);
    let expected = replayed(&site, BARS);
    site.run(0, &["table", "create", "bars", "--fields", "open,high,low,close,volume,trades:0"])
        .code(0);
    let mut runners = [(); 3].map(|()| Process::spawn(command(&site, &words())));
    eventually("at most one is left", LONG, || {
        (runners.iter_mut().map(Process::is_running).filter(|it| *it).count() < 2).then_some(())
    });
    wait_for(&site, &mut live(&site, &words()), "bars", &expected);
}

#[test]
fn transform_ends_at_a_full_disk_and_continues_with_room() {
    let site = journaled(1, "");
    let Some(disk) = SmallDisk::mount(&site.path().join("small")) else { return };
    std::os::unix::fs::symlink(disk.path(), site.path().join("state")).expect("a link");
    feed(&site, 0..3000);
    let runner = live(&site, &words());
    disk.leave_free(100 << 10);
    feed(&site, 3000..9000);
    runner.wait(LONG).code(1).reports(&["state/zepto-run-1", "No space left"]);
    disk.leave_free(100 << 20);
    completes(&site, live(&site, &words()), 9000);
}

#[test]
fn native_transform_continues_from_the_state_that_it_exports() {
    let site = journaled(1, "");
    let library =
        std::fs::read(binary::built("libzepto_bars.so", "zepto-bars")).expect("a library");
    std::fs::write(site.path().join("bars.so"), library).expect("a file");
    let words = format!("{} --allow-native", words().replace(".wasm", ".so"));
    for round in 0..2 {
        feed(&site, round * 1000..(round + 1) * 1000);
        drop(live(&site, &words));
    }
    completes(&site, live(&site, &words), 2000);
}
