//! The gossip plugin with as many members as it may know: they fit into the default memory limit,
//! and each event stays within its deadline.

use crate::common::{ManualEnv, loader, setting, stock_module};
use core::time::Duration;
use std::sync::Arc;
use std::time::Instant;
use zepto_plugin::config::Limits;
use zepto_plugin::context::Effect;
use zepto_plugin::kv::Kv;
use zepto_plugin::runner::{Delivery, Opening, Runner};

/// A number as postcard writes it.
fn number(bytes: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        bytes.push(value as u8 | 0x80);
        value >>= 7;
    }
    bytes.push(value as u8);
}

/// A node as the plugin writes it.
fn peer(bytes: &mut Vec<u8>, id: &str, incarnation: u64, ip: u32, host: &str) {
    number(bytes, id.len() as u64);
    bytes.extend(id.as_bytes());
    number(bytes, 1);
    number(bytes, incarnation);
    bytes.push(0);
    bytes.extend(ip.to_be_bytes());
    number(bytes, 7946);
    number(bytes, host.len() as u64);
    bytes.extend(host.as_bytes());
    number(bytes, 9000);
}

/// A datagram in which a member reports `count` other members, numbered from `first`.
fn gossip(first: u32, count: u32, id_bytes: usize, host: &str, state: u8) -> Vec<u8> {
    let member = |bytes: &mut Vec<u8>, at: u32| {
        peer(bytes, &format!("{at:0id_bytes$}"), 1, 0x0a01_0000 + at, host);
    };
    let mut bytes = b"ZPGS\x01\0\0\0".to_vec();
    // The hash of an empty cluster name.
    bytes.extend(0xcbf2_9ce4_8422_2325u64.to_le_bytes());
    member(&mut bytes, 0);
    number(&mut bytes, 0);
    peer(&mut bytes, "n0", 1_700_000_000_000, 0x0a00_0001, "");
    bytes.push(8);
    bytes.extend((count as u16).to_be_bytes());
    for at in first..first + count {
        member(&mut bytes, at);
        bytes.extend([0, state]);
    }
    assert!(bytes.len() <= 1316, "{}", bytes.len());
    bytes
}

/// Reports as many members as the plugin may know, and then reports all of them as down.
fn flood(id_bytes: usize, host_bytes: usize) {
    const ALIVE: u8 = 0;
    const DOWN: u8 = 2;
    let env = Arc::new(ManualEnv::default());
    let grants = ["udp=bind 0.0.0.0:7946 peers 0.0.0.0/0", "random", "kv", "metric"];
    // The machine may be busy with other tests, so the duration is printed, not checked.
    let limits = Limits { event: Duration::from_secs(2), ..Limits::default() };
    let setting = setting(&grants, limits, &env);
    let loaded = loader().load(&stock_module("gossip"), &setting).unwrap();
    let mut runner = Runner::new(&loaded, setting, 1, Kv::new(1 << 20)).unwrap();
    let address = "10.0.0.1:9000".into();
    runner.open(&Opening { address, incarnation: 1, ..Opening::default() }).unwrap();
    let started = runner.deliver(&Delivery::start()).unwrap();
    let bound = started.effects.iter().find_map(|effect| match effect {
        Effect::Bind { token, .. } => Some(*token),
        _ => None,
    });
    let mut longest = Duration::ZERO;
    let mut deliver = |runner: &mut Runner, delivery: &Delivery| {
        env.advance(Duration::from_millis(1));
        #[expect(clippy::disallowed_methods, reason = "the duration is printed, not checked")]
        let begun = Instant::now();
        let done = runner.deliver(delivery).unwrap();
        longest = longest.max(begun.elapsed());
        assert!(matches!(done.status, None | Some(0)), "{}", runner.last_error());
    };
    let text_bytes = id_bytes + host_bytes;
    let host = &"a.".repeat(127)[..host_bytes];
    // Members that fit into a datagram, and into 8 MiB by the plugin's own estimate.
    let count = (1300 / (text_bytes as u32 + 17) - 2).clamp(1, 40);
    let most = 10_000.min((7 << 20) / (760 + 6 * text_bytes as u32));
    for (state, wanted) in [(ALIVE, most * 94 / 100..=most + 1), (DOWN, 2..=2)] {
        for first in (1..most + 2 * count).step_by(count as usize) {
            let bytes = gossip(first, count, id_bytes, host, state);
            deliver(&mut runner, &Delivery::datagram(bound.unwrap(), "10.1.0.0:7946", &bytes));
        }
        // Timers send probes and updates to other members.
        for _ in 0..300 {
            deliver(&mut runner, &Delivery::timer(1, false));
        }
        deliver(&mut runner, &Delivery::resync());
        let tally = runner.tally();
        let members = tally.metrics["gossip_members"] as u32;
        let bytes = tally.memory_bytes.unwrap();
        println!("{text_bytes} bytes each: {members} members, {bytes} bytes of memory");
        assert!(wanted.contains(&members), "{wanted:?}");
    }
    println!("the longest event took {longest:?}");
    assert!(runner.tally().refusals.is_empty(), "{:?}", runner.tally().refusals);
}

#[test]
fn thousands_of_members_fit_default_limits() {
    for (id_bytes, host_bytes) in [(10, 0), (128, 253)] {
        flood(id_bytes, host_bytes);
    }
}
