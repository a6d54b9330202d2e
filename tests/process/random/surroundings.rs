//! Changes around the cluster that must cost no tick: clocks that jump, rights that are lost, and
//! proxies that swallow data.

use super::operations::{feed, start_feed};
use super::operator::Operator;
use crate::access;
use crate::lanes::connect;
use zepto_client::ClientError;
use zepto_client::scan::{Selection, Symbols};
use zepto_tests::harness::data::START_NS;
use zepto_tests::harness::faults::Fault;
use zepto_tests::harness::proxy::Proxy;
use zepto_tests::harness::system;

const DAY_S: i64 = 86_400;

/// The oldest ticks have three days left, and the clocks of some or all nodes are six days ahead.
pub fn clock_jump(o: &mut Operator) {
    let at = o.any_node();
    let age_s = jiff::Timestamp::now().as_second() - (START_NS / 1_000_000_000) as i64 + 3 * DAY_S;
    let mut nodes = o.all_nodes();
    nodes.truncate(1 + o.any_node());
    o.note(format!("the clocks of {nodes:?} jump"));
    for &node in &nodes {
        o.site.nodes[node].disk().faults.set(Fault::ClockAhead, 6 * DAY_S);
    }
    o.site.run(at, &["history", "keep", &format!("{age_s}s"), "--yes"]).code(0);
    feed(o);
    for &node in &nodes {
        o.site.nodes[node].disk().faults.set(Fault::ClockAhead, 0);
    }
    o.site.run(at, &["history", "keep", "forever", "--yes"]).code(0);
}

/// A reader loses all symbols at some moment of a scan, which then has all ticks, or is denied.
pub fn narrowed_key(o: &mut Operator) {
    access::add(&o.site, "guest", "reader --symbols *");
    let (runtime, client) = connect(access::options(&o.site, "guest"));
    let mut scan = runtime.block_on(client.scan(Selection::of(Symbols::All))).expect("a scan");
    let mut left = runtime.block_on(scan.count()).expect("a count");
    let file = o.site.path().join("access.toml");
    let text = std::fs::read_to_string(&file).expect("a file");
    let (others, guest) = text.split_at(text.find("guest]").expect("its table"));
    access::put(&file, &(others.to_owned() + &guest.replacen('*', "none", 1)));
    o.dawdle(3_000);
    loop {
        match runtime.block_on(scan.next_block()) {
            Ok(Some(block)) => left -= block.len() as u64,
            Ok(None) => return assert_eq!(left, 0, "the scan has ended short"),
            Err(error) => return assert!(matches!(error, ClientError::Denied(_)), "{error:?}"),
        }
    }
}

/// Whether all bytes for a node can pass a proxy, and the others can do without that node.
pub fn can_cut_off(o: &Operator) -> bool {
    o.site.is_apart && !system::is_over_ucx() && o.site.nodes.len() > 2 && o.copies > 1
}

/// During a feed, a proxy swallows all but the heartbeats for one node, until that is replaced.
pub fn cut_off(o: &mut Operator) {
    let node = o.any_node();
    o.stop(&[node]);
    let proxy = Proxy::before(&mut o.site.nodes[node]);
    o.start(&[node]);
    o.settle();
    let feed = start_feed(o);
    o.dawdle(100);
    o.note("its proxy swallows data");
    o.may_log_errors = true;
    proxy.swallow_all();
    o.site.ended(node).expect("a node that ran").code(1).reports(&["did not hear or reach it"]);
    o.site.nodes[node].more.remove(0);
    drop(proxy);
    o.start(&[node]);
    o.finish(feed);
}
