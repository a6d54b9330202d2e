//! A body is stored whole or not at all, and with a producer exactly once.

use super::{Answer, Gateway};
use crate::access::{add, key, protect};
use crate::journal::assert_rows;
use rustix::process::Signal;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::ops::Range;
use zepto_tests::harness::data::{self, START_NS};
use zepto_tests::harness::{LONG, Site, eventually};

impl Gateway {
    #[track_caller]
    pub fn post(&self, route: &str, body: impl AsRef<[u8]>, flags: &[&str]) -> Answer {
        fs::write(self.folder.join("body"), body).expect("a file");
        self.ask(route, &[&["-H", "Expect:", "--data-binary", "@body"], flags].concat())
    }
}

/// These rows of the made file.
pub(super) fn made(site: &Site, rows: Range<u64>) -> Vec<u8> {
    let file = site.path().join("made.csv");
    data::write_made(&file, rows);
    fs::read(file).expect("a file")
}

#[test]
fn body_is_stored_whole_or_not_at_all() {
    let mut site = Site::small(1).started();
    let gateway = Gateway::start(&site, &[]);
    let packed = |bytes: &[u8]| zstd::encode_all(bytes, 1).expect("zstd");
    let rows = made(&site, 0..20_000);
    let with_bad_end = [&rows[..], b"1,S1,trade,abc,1\n"].concat();
    gateway.post("/v1/ticks", with_bad_end, &[]).is(400, "body:20002");
    gateway.post("/v1/ticks", &packed(&rows)[..9000], &[]).is(400, "nothing is stored");
    gateway.post("/v1/ticks", packed(&packed(&rows)), &[]).is(413, "twice");
    gateway.post("/v1/ticks", packed(&vec![b'\n'; 129 << 20]), &[]).is(413, "128");
    gateway.post("/v1/ticks?table=nothing", &rows, &[]).is(400, "nothing");
    gateway.post("/v1/ticks?skip-bad", &rows, &[]).is(400, "has only");
    gateway.post("/v1/ticks", &rows, &["-H", "Origin: https://other.test"]).is(403, "origin");
    assert_eq!(gateway.get("/v1/symbols"), "[]\n");

    gateway.post("/v1/ticks", packed(&rows), &[]).is(204, "");
    for row in 20_000..20_050 {
        gateway.post("/v1/ticks", made(&site, row..row + 1), &[]).is(204, "");
    }
    site.end([0], Signal::KILL);
    gateway.post("/v1/ticks", &rows, &[]).is(503, "");
    site.start([0]);
    site.wait_calm();
    gateway.post("/v1/ticks", made(&site, 20_050..20_100), &[]).is(204, "");
    assert_rows(&mut site, 20_100);
    assert_eq!(gateway.metric("written_ticks_total"), 20_100);
}

#[test]
fn measurements_go_to_their_tables_or_by_their_mappings() {
    let site = Site::small(1).started();
    site.run(0, &["table", "create", "greeks", "--fields=delta:float,price,lots:0"]).code(0);
    let gateway = Gateway::start(
        &site,
        &[
            "--measurement=deals?table=0&columns=symbol=pair",
            "--measurement=some?table=0&where=venue=x&time-unit=ms",
        ],
    );
    let ms = START_NS / 1_000_000;
    let body = format!(
        "# recorded\ngreeks,symbol=A\\ B delta=0.30000000000000004,price=0.30000000000000004 {ms}\n\
         deals,pair=ES,host=h price=5300.25,size=2i {ms}\r\n\ngreeks,symbol=C lots=7i {ms}"
    );
    for (more, words) in [
        ("other,symbol=A price=1", "\\\"other\\\" has no table"),
        ("greeks,symbol=A gamma=1", "gamma"),
        ("greeks,symbol=A price=0.1234567891", "body:6"),
        ("greeks,symbol=A price=1,price=2", "twice"),
        ("deals,pair=ES price=", "body:6"),
        ("deals,pair=ES note=\"no price\"", "body:6"),
    ] {
        gateway.post("/write?precision=ms", format!("{body}\n{more}"), &[]).is(400, words);
    }
    gateway.post("/write", &body, &[]).is(400, "body:2");
    gateway.post("/write", "greeks,symbol=A", &[]).is(400, "line 1 is not line protocol");
    gateway.post("/write", "some,symbol=ES,venue=y price=1,size=1", &[]).is(204, "1 x ");
    assert_eq!(gateway.get("/v1/symbols"), "[]\n");

    gateway.post("/api/v2/write?org=o&bucket=b&precision=ms", &body, &[]).is(204, "`host`");
    let without_time = |route: &str| {
        let text = gateway.get(route);
        let fields = |line: &str| {
            Vec::from_iter(line.split(',').enumerate().filter(|it| it.0 != 1).map(|it| it.1))
                .join(",")
        };
        Vec::from_iter(text.lines().skip(1).map(fields))
    };
    let rows = without_time("/v1/rows?table=greeks&last&format=csv");
    assert_eq!(rows, ["A B,0.30000000000000004,0.3,", "C,,,7"]);
    assert_eq!(without_time("/v1/trades?symbol=ES&format=csv"), ["ES,5300.25,2,,"]);
    gateway.post("/write", "some,symbol=NQ,venue=x price=1,size=1", &[]).is(204, "");
    gateway
        .post("/write?producer=p&position=1", "greeks,symbol=D lots=1i", &[])
        .is(400, "time is empty");
    let in_seconds = format!("greeks,symbol=E lots=1i {}", ms / 1000);
    gateway.post("/write", &in_seconds, &[]).is(400, "--time-unit auto");
    gateway.post("/write?time-unit=auto", &in_seconds, &[]).is(204, "");
    gateway.post("/write", "greeks,symbol=D lots=1i", &[]).is(204, "");
    assert!(gateway.get("/v1/rows?table=greeks&from=2026-01-01").contains("\"D\""));
}

#[test]
fn producer_stores_each_body_once_across_kills_of_gateways_and_an_owner() {
    const ROWS: u64 = 100_000;
    let mut site = Site::small(3).started();
    let mut gateway = Gateway::start(&site, &[]);
    let route = |position: u64| format!("/v1/ticks?producer=desk&position={position}");
    gateway.post(&route(2), made(&site, 0..1), &[]).is(409, "next position of the producer is 1");
    for position in 1..=4 {
        let body = made(&site, (position - 1) * ROWS..position * ROWS);
        fs::write(site.path().join("cut"), &body).expect("a file");
        let cut = gateway.curl(&route(position), &["--data-binary", "@cut"]);
        let count = || site.run(0, &["query", "count"]).stdout.trim().parse::<u64>().ok();
        eventually("ticks arrive", LONG, || count().filter(|it| *it > (position - 1) * ROWS));
        match position {
            1 | 2 => gateway = Gateway::start(&site, &[]),
            3 => drop(site.end([1], Signal::KILL)),
            _ => {}
        }
        eventually("the body is stored", LONG, || {
            let answer = gateway.post(&route(position), &body, &[]);
            assert!(matches!(answer.status, 204 | 502 | 503), "{}", answer.text());
            (answer.status == 204).then_some(())
        });
        cut.wait(LONG);
        gateway.post(&route(position), &body, &[]).is(204, "nothing is sent");
    }
    assert_rows(&mut site, 4 * ROWS);
}

#[test]
fn body_beyond_the_rights_of_its_key_stores_nothing() {
    let mut site = Site::small(1);
    protect(&mut site);
    add(&site, "ann", "reader");
    add(&site, "gate", "producer --symbols S1*");
    let site = site.started();
    let gateway = Gateway::start(&site, &[]);
    let login = |name: &str| {
        let key = fs::read_to_string(key(&site, name)).expect("a key");
        format!("Authorization: Token {}", key.lines().next_back().expect("a line"))
    };
    let post = |name, rows| gateway.post("/v1/ticks", made(&site, rows), &["-H", &login(name)]);
    let cancelling =
        "time,symbol,kind,price,size,id\n1723161600,S1,T,1,1,5\n1723161601,S1,C,1,1,5\n";
    let route = "/v1/ticks?map-kinds=T=trade,C=cancel";
    gateway.post(route, cancelling, &["-H", &login("gate")]).is(403, "role operator");
    gateway.post("/v1/ticks", made(&site, 10..20), &[]).is(401, "key");
    post("ann", 10..20).is(403, "producer");
    post("gate", 10..21).is(403, "S20");
    post("gate", 10..20).is(204, "");
    assert_eq!(site.run(0, &["query", "count"]).code(0).stdout, "10\n");
}

#[test]
fn whole_body_is_stored_although_its_caller_leaves_at_once() {
    let mut site = Site::small(1).started();
    // The kernel forgets the user of a closed socket.
    let gateway = Gateway::start(&site, &["--allow-user", "*"]);
    let send = |body: &[u8], length: usize| {
        let head = format!(
            "POST /v1/ticks HTTP/1.1\r\nHost: localhost\r\nContent-Length: {length}\r\n\r\n"
        );
        let mut socket = TcpStream::connect(gateway.address()).expect("a gateway");
        socket.write_all(&[head.as_bytes(), body].concat()).expect("a request");
    };
    let cut_off = made(&site, 60_000..60_010);
    send(&cut_off, cut_off.len() + 1);
    for rows in [0..1, 1..2, 2..50_000] {
        let body = made(&site, rows);
        send(&body, body.len());
    }
    eventually("the writes end", LONG, || {
        (gateway.metric("written_ticks_total") >= 50_000).then_some(())
    });
    assert_rows(&mut site, 50_000);
}

/// Python's clients do so. The bodies are larger than the buffers of the sockets.
#[test]
fn caller_that_reads_only_after_sending_its_body_gets_the_refusal() {
    let site = Site::small(1).started();
    let gateway = Gateway::start(&site, &[]);
    let long_header = format!("Padding: {}", "x".repeat(1 << 20));
    for (start, header, mib, status) in [
        ("POST /v1/ticks", "Origin: https://other.test", 16, 403),
        ("POST /v1/ticks", "Authorization: Bearer short", 16, 401),
        ("POST /v1/ticks?unknown=1", "Accept: */*", 16, 400),
        ("PUT /v1/ticks", "Accept: */*", 16, 405),
        ("POST /write", "Accept: */*", 48, 413),
        ("POST /write", &long_header, 16, 431),
    ] {
        let body = vec![b'\n'; mib << 20];
        let head = format!(
            "{start} HTTP/1.1\r\nHost: localhost\r\n{header}\r\nContent-Length: {}\r\n\r\n",
            body.len()
        );
        let mut socket = TcpStream::connect(gateway.address()).expect("a gateway");
        socket.set_read_timeout(Some(LONG)).expect("a socket");
        let mut answer = String::new();
        let sent = socket.write_all(&[head.as_bytes(), &body].concat());
        let read = sent.and_then(|()| socket.read_to_string(&mut answer));
        assert!(read.is_ok(), "{status}: {read:?}");
        assert!(answer.starts_with(&format!("HTTP/1.1 {status}")), "{status}: {answer}");
        // Otherwise the caller would lose its next request.
        assert!(answer.contains("connection: close"), "{answer}");
    }
}
