//! Reads while ticks are lost, owners die, and callers are slow.

use super::Gateway;
use crate::journal::{feed, one_copy};
use crate::short_answers::lose_journal;
use rustix::process::Signal;
use std::io::{Read, Write};
use std::net::TcpStream;
use zepto_tests::harness::{LONG, SOON, Site, eventually};

/// Far more bytes than the buffers of a connection and of an export hold.
const ROWS: u64 = 600_000;
const LAST_CHUNK: &str = "\r\n0\r\n\r\n";

/// A caller that has got the status of all ticks, and reads no more for now.
fn slow_caller(gateway: &Gateway) -> TcpStream {
    let mut socket = TcpStream::connect(gateway.address()).expect("a gateway");
    let request = "GET /v1/ticks HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    socket.write_all(request.as_bytes()).expect("a request");
    socket.set_read_timeout(Some(2 * LONG)).expect("a time");
    let mut status = [0; 12];
    socket.read_exact(&mut status).expect("a status");
    assert_eq!(&status, b"HTTP/1.1 200");
    socket
}

/// The number of ticks in the rest of a response; `None` if it is broken.
fn ticks_in(mut socket: TcpStream) -> Option<u64> {
    let mut text = String::new();
    socket.read_to_string(&mut text).expect("an end");
    let is_whole = text.ends_with(LAST_CHUNK);
    assert_eq!(text.contains(']'), is_whole);
    is_whole.then(|| text.matches('{').count() as u64)
}

#[test]
fn known_gap_is_an_error_of_the_gateway_unless_the_caller_allows_it() {
    let mut site = Site::small(1).started();
    feed(&site, 100);
    let gateway = Gateway::start(&site, &[]);
    gateway.get("/v1/summary");
    lose_journal(&mut site);
    feed(&site, 100);
    for route in ["ticks?", "summary?", "bars?symbol=S1", "last?symbol=S*"] {
        gateway.ask(&format!("/v1/{route}"), &[]).is(409, "gaps=allow");
        gateway.ask(&format!("/v1/{route}&gaps=allow"), &[]).is(200, "may be incomplete");
    }
    gateway.ask("/v1/stream?symbol=S1&from=0", &[]).is(409, "gaps=allow");
    site.end([0], Signal::KILL);
    gateway.ask("/readyz", &[]).is(503, "no node");
    let restarted = Gateway::start(&site, &[]);
    restarted.ask("/v1/stream?symbol=S1", &[]).is(503, "no node");
    let as_browser = ["-H", "Accept: text/event-stream"];
    restarted.ask("/v1/stream?symbol=S1", &as_browser).is(200, "event: failure");
    gateway.ask("/healthz", &[]).is(200, "alive");
}

#[test]
fn response_is_whole_across_a_failover() {
    let mut site = Site::small(3).started();
    feed(&site, ROWS);
    let gateway = Gateway::start(&site, &[]);
    let caller = slow_caller(&gateway);
    site.end([1], Signal::KILL);
    assert_eq!(ticks_in(caller), Some(ROWS));
}

#[test]
fn response_that_loses_its_only_owner_never_looks_whole() {
    let mut site = one_copy(1);
    feed(&site, ROWS);
    let gateway = Gateway::start(&site, &[]);
    let caller = slow_caller(&gateway);
    lose_journal(&mut site);
    assert_eq!(ticks_in(caller), None);
    assert_eq!(gateway.metric("broken_total"), 1);
}

#[test]
fn slow_caller_delays_nobody_and_gives_its_turn_back() {
    let site = Site::small(1).started();
    feed(&site, ROWS);
    let gateway = Gateway::start(&site, &["--max-requests=3", "--max-streams=0"]);
    let [patient, gone] = [(); 2].map(|()| slow_caller(&gateway));
    assert!(gateway.get("/v1/last?symbol=S1").contains("S1"));
    gateway.ask("/v1/stream?symbol=S1", &[]).is(503, "--max-streams");
    drop(gone);
    eventually("its query ends", SOON, || (gateway.metric("queries") == 1).then_some(()));
    gateway.process.signal(Signal::TERM);
    gateway.process.wait(LONG).code(0).reports(&["breaks open responses"]);
    assert_eq!(ticks_in(patient), None);
}
