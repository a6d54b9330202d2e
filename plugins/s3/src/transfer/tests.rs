//! A transfer against a model of S3 that loses requests, answers and parts.

use super::*;
use std::collections::BTreeMap;
use zepto_sdk::Response;

const PART: u64 = 10;

/// A server with one object, which it knows as the ranges of the file that make it up.
#[derive(Default)]
struct Server {
    object: Option<Vec<(u64, u64)>>,
    uploads: BTreeMap<String, BTreeMap<u64, (u64, u64)>>,
    begun: u32,
    received_bytes: u64,
}

/// The code, the headers and the body of an answer.
type Reply = (u32, Vec<(&'static str, String)>, String);

impl Server {
    fn answer(&mut self, transfer: &Transfer, open: &Multiparts) -> Reply {
        let (method, query, body) = transfer.request(open);
        let range = transfer.range(open).map(|range| (range.offset, range.bytes));
        self.received_bytes += range.map_or(0, |(_, bytes)| bytes);
        let value = |key: &str| query.split(['?', '&']).find_map(|pair| pair.strip_prefix(key));
        let tag = |number: u64| ("etag", format!("\"{number}\""));
        let plain = |code, body: &str| (code, vec![], body.to_owned());
        let Some(id) = value("uploadId=") else {
            return match (method, &self.object) {
                ("HEAD", None) => plain(404, ""),
                ("HEAD", Some(ranges)) => {
                    let size: u64 = ranges.iter().map(|(_, bytes)| bytes).sum();
                    (200, vec![("content-length", size.to_string()), tag(0)], String::new())
                }
                ("PUT", _) => {
                    self.object = Some(vec![range.unwrap()]);
                    (200, vec![tag(0)], String::new())
                }
                _ => {
                    self.begun += 1;
                    self.uploads.insert(format!("a%2B{}", self.begun), BTreeMap::new());
                    plain(200, &format!("<R xmlns=\"s\"><UploadId>a+{}</UploadId></R>", self.begun))
                }
            };
        };
        let Some(parts) = self.uploads.get_mut(id) else {
            return plain(404, "<Error><Code>NoSuchUpload</Code></Error>");
        };
        if let Some(number) = value("partNumber=") {
            parts.insert(number.parse().unwrap(), range.unwrap());
            return (200, vec![tag(number.parse().unwrap())], String::new());
        }
        if method == "POST" {
            let tags: Vec<String> = parts.keys().map(|number| format!("\"{number}\"")).collect();
            assert_eq!(body, xml::completion(&tags));
            self.object = Some(parts.values().copied().collect());
        }
        self.uploads.remove(id);
        plain(200, "\n <CompleteMultipartUploadResult/>")
    }

    fn has_file_of(&self, size: u64) -> bool {
        let end = |ranges: &Vec<(u64, u64)>| {
            ranges.iter().try_fold(0, |end, (at, bytes)| (*at == end).then_some(end + bytes))
        };
        self.object.as_ref().and_then(end) == Some(size)
    }
}

fn new(bytes: u64) -> Transfer {
    Transfer::new("/f".into(), "http://h/f".into(), bytes, PART)
}

fn hear(transfer: &mut Transfer, open: &mut Multiparts, status: Status, reply: &Reply) -> Next {
    let headers = reply.1.iter().map(|(name, value)| (*name, value.as_str())).collect();
    let response = Response { code: reply.0, flags: 0, headers, body: reply.2.as_bytes() };
    transfer.hear(&Answer { status, response: &response }, open, 1)
}

fn step(transfer: &mut Transfer, open: &mut Multiparts, server: &mut Server) -> Next {
    let reply = server.answer(transfer, open);
    hear(transfer, open, Status::Ok, &reply)
}

#[test]
fn file_is_whole_when_the_transfer_says_so_whatever_was_lost() {
    for seed in 1..3000u64 {
        let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let mut below = |limit: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) % limit
        };
        let size = below(5 * PART + 2);
        let (mut transfer, mut open) = (new(size), Multiparts::default());
        let mut server = Server::default();
        let lost = (0, vec![], "timeout".to_owned());
        let is_done = (0..2000).any(|_| {
            let fault = below(24);
            if fault == 0 {
                server.uploads.clear();
            }
            let reply = if fault == 1 { lost.clone() } else { server.answer(&transfer, &open) };
            let next = match fault {
                1 | 2 => hear(&mut transfer, &mut open, Status::Timeout, &lost),
                3 => hear(&mut transfer, &mut open, Status::Ok, &(503, vec![], String::new())),
                // The node restarts before the answer.
                4 => Next::Failed(Error::unsupported()),
                _ => hear(&mut transfer, &mut open, Status::Ok, &reply),
            };
            if matches!(next, Next::Failed(_)) {
                transfer = new(size);
            }
            next == Next::Done
        });
        assert!(is_done && server.has_file_of(size) && open.0.is_empty(), "seed {seed}");
    }
}

#[test]
fn restart_sends_no_finished_part_again() {
    let (mut open, mut server) = (Multiparts::default(), Server::default());
    while !server.has_file_of(45) {
        let mut transfer = new(45);
        for _ in 0..2 {
            step(&mut transfer, &mut open, &mut server);
        }
    }
    assert_eq!((server.received_bytes, server.begun), (45, 1));
}

/// A transfer of three parts, of which the server has the first.
fn begun() -> (Transfer, Multiparts, Server) {
    let (mut transfer, mut open, mut server) = (new(25), Multiparts::default(), Server::default());
    for _ in 0..3 {
        assert_eq!(step(&mut transfer, &mut open, &mut server), Next::Step);
    }
    (transfer, open, server)
}

#[test]
fn parts_are_given_up_if_another_node_was_faster_or_the_file_is_gone() {
    let (mut transfer, mut open, mut server) = begun();
    server.object = Some(vec![(0, 25)]);
    step(&mut transfer, &mut open, &mut server);
    assert_eq!(step(&mut transfer, &mut open, &mut server), Next::Done);
    assert!(server.uploads.is_empty() && open.0.is_empty());

    let (mut transfer, mut open, mut server) = begun();
    step(&mut transfer, &mut open, &mut server);
    hear(&mut transfer, &mut open, Status::NotFound, &(0, vec![], "/f: gone".into()));
    let failed = step(&mut transfer, &mut open, &mut server);
    assert_eq!(failed, Next::Failed(Error::new(Status::Io, "PUT http://h/f: /f: gone")));
    assert!(server.uploads.is_empty() && open.0.is_empty());
}

#[test]
fn error_in_a_successful_answer_is_a_failure() {
    let (mut transfer, mut open, mut server) = begun();
    let error = "<Error><Code>InternalError</Code><Message>a &amp; b</Message></Error>";
    let failed = loop {
        let next = match transfer.step {
            Step::Join => hear(&mut transfer, &mut open, Status::Ok, &(200, vec![], error.into())),
            _ => step(&mut transfer, &mut open, &mut server),
        };
        if !matches!(next, Next::Step | Next::Retry) {
            break next;
        }
    };
    let why =
        "POST http://h/f: the server answers 200, but does not confirm it, InternalError, a & b";
    assert_eq!(failed, Next::Failed(Error::new(Status::Timeout, why)));
}

#[test]
fn page_of_another_server_is_no_upload() {
    let (mut transfer, mut open) = (new(5), Multiparts::default());
    let page = (200, vec![("content-length", "5".to_owned())], "hello".to_owned());
    let all: Vec<Next> =
        (0..6).map(|_| hear(&mut transfer, &mut open, Status::Ok, &page)).collect();
    assert!(!all.contains(&Next::Done) && matches!(all[5], Next::Failed(_)), "{all:?}");
}

#[test]
fn long_pause_is_reported_at_once() {
    let retries = ["30", "31"].map(|seconds| {
        let headers = vec![("retry-after", seconds)];
        let response = &Response { code: 503, headers, ..Response::default() };
        let (answer, open) = (Answer { status: Status::Ok, response }, &mut Multiparts::default());
        Transfer::new("f".into(), "u".into(), 1, 1).hear(&answer, open, 0) == Next::Retry
    });
    assert_eq!(retries, [true, false]);
}

#[test]
fn file_is_sent_only_if_the_server_does_not_copy_it() {
    let plain = |code, body: &str| (code, vec![], body.to_owned());
    let answers = [
        (200, "<CopyObjectResult/>", 0),
        (200, "<Error><Code>InternalError</Code></Error>", 25),
        (403, "", 25),
        (500, "", 25),
        (501, "", 25),
    ];
    for (code, body, sent) in answers {
        let (mut open, mut server) = (Multiparts::default(), Server::default());
        let mut transfer = new(25).or_copy_of(["25", "24", "gone"].map(String::from).into());
        let end = (0..30).find_map(|_| {
            let reply = match (&transfer.step, transfer.sources.last().map(String::as_str)) {
                (Step::Find, Some("gone")) => plain(404, ""),
                (Step::Find, Some(size)) => (
                    200,
                    vec![("etag", "1".into()), ("content-length", size.into())],
                    String::new(),
                ),
                (Step::Copy, source) => {
                    assert_eq!(source, Some("25"));
                    plain(code, body)
                }
                _ => server.answer(&transfer, &open),
            };
            Some(hear(&mut transfer, &mut open, Status::Ok, &reply))
                .filter(|next| !matches!(next, Next::Step | Next::Retry))
        });
        assert_eq!((end, server.received_bytes), (Some(Next::Done), sent), "{code} {body}");
    }
}
