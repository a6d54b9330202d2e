//! Writes to a node that has no memory or no disk left.

use super::Gateway;
use super::writes::made;
use crate::journal::assert_rows;
use rustix::process::Signal;
use zepto_tests::harness::small_disk::SmallDisk;
use zepto_tests::harness::{LONG, Site, eventually};

const ROWS: u64 = 50_000;

#[test]
fn status_of_a_write_to_a_full_memory_tells_what_is_stored() {
    let mut site = Site::small(1);
    site.has_history = false;
    site.nodes[0].more.push("--memory=6MiB".into());
    let mut site = site.started();
    let gateway = Gateway::start(&site, &[]);
    let count =
        |site: &Site| site.run(0, &["query", "count"]).stdout.trim().parse::<u64>().unwrap();
    let mut sent = 0;
    let refused = loop {
        let answer = gateway.post("/v1/ticks", made(&site, sent..sent + ROWS), &[]);
        if answer.status != 204 {
            break answer;
        }
        sent += ROWS;
        assert!(sent < 100 * ROWS, "the memory never fills");
    };
    let stored = count(&site);
    assert!((sent..sent + ROWS).contains(&stored), "{stored} of {sent}");
    refused.is(if stored > sent { 502 } else { 503 }, "overloaded");

    site.run(0, &["delete", "--all-symbols", "--yes"]).code(0);
    site.end([0], Signal::TERM);
    site.start([0]);
    site.wait_calm();
    gateway.post("/v1/ticks", made(&site, 0..100), &[]).is(204, "");
    assert_rows(&mut site, 100);
}

#[test]
fn producer_completes_its_body_after_a_full_disk() {
    let mut site = Site::small(1).started();
    let Some(disk) = SmallDisk::mount(&site.path().join("small")) else { return };
    site.move_journal(0, &disk);
    let gateway = Gateway::start(&site, &[]);
    let route = |position: u64| format!("/v1/ticks?producer=desk&position={position}");
    gateway.post(&route(1), made(&site, 0..ROWS), &[]).is(204, "");
    disk.leave_free(1 << 20);
    site.until("a full disk", |site| {
        site.status(0).filter(|it| it["problem"]["kind"] == "full_disk")
    });
    let body = made(&site, ROWS..2 * ROWS);
    let refused = gateway.post(&route(2), &body, &[]);
    assert!(
        matches!(refused.status, 502 | 503) && refused.text().contains("disk"),
        "{}",
        refused.text()
    );
    disk.leave_free(800 << 20);
    eventually("the body is stored", LONG, || {
        (gateway.post(&route(2), &body, &[]).status == 204).then_some(())
    });
    assert_rows(&mut site, 2 * ROWS);
}
