//! Messages as each version wrote them. Every later version must read them, and write the same
//! bytes as the newest.
//!
//! `ZEPTO_WRITE_GOLDEN=1` wrote the files. Those of a released version must not be written again.

use std::path::Path;
use zepto_abi::plugin as abi;
use zepto_message::{
    Copy, Datagram, Details, Event, FileRange, Info, Mode, Move, Node, NodeLoad, Nodes, Open,
    Partition, PartitionDetails, Plan, PlanRequest, Record, Records, Request, Response, Rest,
    Schedule, Snap, SnapDetails, SnapFile, SnapFiles, SnapKept, SymbolLoad, VetoAnswer,
    write_nodes,
};

/// A message of an earlier version that has changed since.
fn first(name: &str) -> Vec<u8> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden").join(name);
    std::fs::read(path).expect("a golden file")
}

/// Compares bytes with those of a file, and returns the file's.
fn golden(name: &str, bytes: &[u8]) -> Vec<u8> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden").join(name);
    if std::env::var_os("ZEPTO_WRITE_GOLDEN").is_some() {
        std::fs::write(&path, bytes).expect("a golden file");
    }
    let kept = std::fs::read(&path).expect("a golden file");
    assert_eq!(kept, bytes, "{name}");
    kept
}

#[test]
fn descriptors() {
    let bytes = Info::bytes((1, 2, 12), (3, 2), ("static", "0.1.0", "zepto"));
    let earlier = ["info-64.bin", "info-64-1.1.bin", "info-64-1.2.bin", "info-64-1.3.bin"];
    let earlier = earlier.into_iter().chain(["info-64-1.4.bin"]).map(first);
    let all = earlier.chain([golden("info-64-1.5.bin", &bytes)]);
    for (minor, bytes) in (0..).zip(all) {
        let info = Info::read(&bytes).unwrap();
        assert_eq!((info.abi_minor, info.min_host_minor), (minor, 0));
        assert_eq!((info.kinds, info.caps, info.optional_caps), (1, 2, 12));
        assert_eq!((info.state_version, info.min_state_version, info.ptr_bits), (3, 2, 64));
        assert_eq!((&*info.name, &*info.version, &*info.vendor), ("static", "0.1.0", "zepto"));
    }
}

#[test]
fn host_messages_match_golden_files() {
    let open = Open {
        host_minor: 0,
        granted_caps: abi::CAP_KV | abi::CAP_HTTP,
        mem_limit_bytes: 8 << 20,
        event_budget_ns: 50_000_000,
        max_msg_bytes: 4 << 20,
        max_nodes: 10_000,
        incarnation: 1_700_000_000_123,
        instance: "k8s",
        node_id: "zepto-0",
        address: "10.0.0.5:9000",
        config: "{\"service\":\"zepto\"}",
        seeds: vec!["10.0.0.1:9000", "[fd00::1]:9000"],
    };
    assert_eq!(Open::read(&golden("open.bin", &open.write())), Ok(open));

    let datagram = Datagram { from: "10.0.0.1:7946", data: b"\x01\x02\x03" }.write();
    assert_eq!(
        Datagram::read(&golden("udp.bin", &datagram)).map(|d| (d.from, d.data)),
        Ok(("10.0.0.1:7946", &b"\x01\x02\x03"[..]))
    );
    let event = Event {
        kind: abi::EV_UDP,
        seq: 17,
        token: abi::TOKEN_BIT | 5,
        mono_ns: 1_000_000_007,
        wall_ns: 1_700_000_000_000_000_000,
        deadline_ns: 1_050_000_007,
        status: 0,
        needs_reply: false,
        body: &datagram,
    };
    assert_eq!(Event::read(&golden("event.bin", &event.write())), Ok(event));

    let response = Response {
        code: 200,
        flags: abi::HTTP_FIRST | abi::HTTP_LAST,
        headers: vec![("content-type", "application/json")],
        body: b"{\"items\":[]}",
    };
    assert_eq!(Response::read(&golden("http-response.bin", &response.write())), Ok(response));

    let record = Record { host: "zepto-0.zepto", ttl_s: 30, port: 9000, priority: 1, weight: 2 };
    let records = Records { records: vec![record], why: "" };
    assert_eq!(Records::read(&golden("records.bin", &records.write()), 10), Ok(records));

    let node = |id| NodeLoad {
        id,
        zone: "rack-1",
        used_bytes: 1 << 30,
        capacity_bytes: 2 << 30,
        cpu_micro: 250_000,
        state: abi::NODE_ACTIVE,
        weight: 100,
    };
    let partition = Partition { id: 7, bytes: 1 << 20, ticks_per_s: 1000, owner: 1, flags: 1 };
    let request = PlanRequest {
        index: 99,
        reason: abi::REASON_LOAD,
        max_moves: 16,
        nodes: vec![node("a"), node("b")],
        partitions: vec![partition],
    };
    let details = Details {
        addresses: vec!["10.0.0.1:9000", "10.0.0.2:9000"],
        partitions: vec![PartitionDetails {
            copies: vec![Copy { node: 1, flags: 0 }],
            symbols: vec![SymbolLoad { name: "ES", ticks_per_s: 900, table: 0 }],
            pinned_to: Some(1),
        }],
        partition_bits: 12,
        copies: 2,
        ..Details::default()
    };
    let bytes = golden("plan-request-1.1.bin", &request.write_with(&details));
    assert_eq!(Details::read(&bytes, 10), Ok(details));
    assert_eq!(PlanRequest::read(&bytes, 10), Ok(request.clone()));
    let bytes = first("plan-request.bin");
    assert_eq!(PlanRequest::read(&bytes, 10), Ok(request));
    assert_eq!(Details::read(&bytes, 10).unwrap().partitions, [PartitionDetails::default()]);

    let snap = Snap {
        snapshot_id: 3,
        index: 99,
        ticks: 1_000_000,
        bytes: 38_000_000,
        uri: "file:///var/lib/zepto/snapshots/3",
        label: "nightly",
    };
    let details = SnapDetails { cut_ns: 1 << 60, asked_by: "ann@desk", why: "disk full" };
    let path = "ticks/date=2026-12-20/1-7-1-0.parquet";
    let files = SnapFiles {
        directory: "/var/lib/zepto/snapshots/.3.partial",
        manifest: "manifest.json",
        files: vec![SnapFile { path, checksum: "00c0ffee00c0ffee", bytes: 38_000_000 }],
        count: 2,
    };
    let kept = SnapKept { name: "20261220T081500Z", folder: "00c0ffee", manifest_bytes: 900 };
    let bytes = golden("snap-1.4.bin", &snap.write_kept(&details, &files, &kept));
    assert_eq!(
        (SnapKept::read(&bytes), SnapFiles::read(&bytes, 10)),
        (Ok(kept), Ok(files.clone()))
    );
    let bytes = first("snap-1.3.bin");
    assert_eq!(SnapKept::read(&bytes), Ok(SnapKept::default()));
    assert_eq!((Snap::read(&bytes), SnapDetails::read(&bytes)), (Ok(snap), Ok(details)));
    assert_eq!(SnapFiles::read(&bytes, 10), Ok(files));
    let bytes = first("snap-1.2.bin");
    assert_eq!((Snap::read(&bytes), SnapDetails::read(&bytes)), (Ok(snap), Ok(details)));
    assert_eq!(SnapFiles::read(&bytes, 10), Ok(SnapFiles::default()));
    let bytes = first("snap.bin");
    assert_eq!(Snap::read(&bytes), Ok(snap));
    assert_eq!(SnapDetails::read(&bytes), Ok(SnapDetails::default()));
}

#[test]
fn plugin_messages_match_golden_files() {
    let full = Node {
        id: "zepto-0",
        host: "10.0.0.5",
        meta: "{\"zone\":\"a\"}",
        incarnation: 12,
        weight: 200,
        port: 9000,
        state: abi::NODE_ACTIVE,
    };
    let plain = Node { id: "zepto-1", host: "zepto-1.zepto", port: 9000, ..Node::default() };
    let bytes = golden("nodes-full.bin", &write_nodes(4, Mode::Full, &[full, plain], &[]));
    let nodes = Nodes::read(&bytes, 10).unwrap();
    assert_eq!((nodes.revision, nodes.mode), (4, Mode::Full));
    assert_eq!(nodes.nodes().map(Result::unwrap).collect::<Vec<_>>(), [full, plain]);
    let bytes = golden("nodes-delta.bin", &write_nodes(5, Mode::Delta, &[plain], &["zepto-2"]));
    let nodes = Nodes::read(&bytes, 10).unwrap();
    assert_eq!(nodes.removed().map(Result::unwrap).collect::<Vec<_>>(), ["zepto-2"]);

    let request = Request {
        method: "GET",
        url: "https://10.96.0.1:443/apis/discovery.k8s.io/v1/namespaces/trading/endpointslices",
        headers: vec![("authorization", "Bearer ${secret:token}")],
        body: b"",
        timeout_ms: 30_000,
        max_body: 1 << 20,
        is_stream: true,
    };
    let bytes = first("http-request.bin");
    assert_eq!((Request::read(&bytes), FileRange::read(&bytes)), (Ok(request.clone()), Ok(None)));
    let range = FileRange { path: "/snapshots/3/manifest.json", offset: 1 << 33, bytes: 900 };
    let bytes = golden("http-request-1.4.bin", &request.write_with(Some(&range)));
    assert_eq!((Request::read(&bytes), FileRange::read(&bytes)), (Ok(request), Ok(Some(range))));

    let veto = VetoAnswer { again_ns: 1_700_000_000_000_000_000 };
    assert_eq!(VetoAnswer::read(&golden("veto.bin", &veto.write())), Ok(veto));

    let one = Move { partition: 7, from: 1, to: 0, priority: 2 };
    let plan = Plan { index: 99, moves: vec![one] };
    let newest = golden("plan-1.4.bin", &Schedule::from(plan.clone()).write_with(Rest::Balanced));
    let earlier = ["plan.bin", "plan-1.1.bin"].map(|name| (first(name), Rest::Unspecified));
    for (bytes, rest) in earlier.into_iter().chain([(newest, Rest::Balanced)]) {
        assert_eq!(Rest::read(&bytes), Ok(rest));
        assert_eq!(Plan::read(&bytes, 10), Ok(plan.clone()));
        assert_eq!(Schedule::read(&bytes, 10), Ok(Schedule::from(plan.clone())));
    }
}
