//! A transform whose runner and nodes are killed. It must store the output of a replay.

use super::operator::Operator;
use crate::transforms::{command, replayed, trades, wait_for};
use zepto_tests::harness::{LONG, Process};

const ROUND: u64 = 5_000;
const BARS: &str = r#"bars.wasm T* --table 2 --allow-gaps --config {"count":3}"#;

pub fn killed_runner(o: &mut Operator) {
    // The rebuild makes this independent of an earlier turn, also if the name was lost since.
    let live = format!("{BARS} --name bars --into derived --state bars-state --max-log 1");
    let order = *o.rng.pick(&["arrival", "time"]);
    let live = format!("{live} --order {order}");
    let mut runner = Process::spawn(command(&o.site, &format!("{live} --rebuild-from 0")));
    runner.wait_for("live: ", LONG);
    for round in 0..3 {
        let file = trades(&o.site, round * ROUND..(round + 1) * ROUND);
        let feed = o.site.feed_with(&file, &["--table=2", "--overlap=skip"]);
        o.dawdle(200);
        if o.one_in(2) {
            o.note("the runner is killed");
            drop(runner);
            runner = Process::spawn(command(&o.site, &live));
        }
        if o.one_in(2) {
            let node = o.any_node();
            o.kill(&[node]);
            o.start(&[node]);
        }
        feed.wait(LONG);
        o.settle();
        o.site.feed_with(&file, &["--table=2", "--overlap=skip"]).wait(LONG).code(0);
    }
    wait_for(&o.site, &mut runner, "derived", &replayed(&o.site, BARS));
    drop(runner);
    // The other operations count the ticks of all tables.
    for table in ["2", "derived"] {
        o.site.run(0, &["delete", "--all-symbols", "--table", table, "--yes"]).code(0);
    }
    o.site.run(0, &["producers", "--forget", "bars"]).code(0);
}
