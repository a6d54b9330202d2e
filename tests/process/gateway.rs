//! The HTTP gateway, with curl as its caller.

mod answers;
mod failures;
mod guards;
mod starved;
mod streams;
mod writes;

use rustix::process::Signal;
use serde_json::Value;
use std::fs;
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::Command;
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{LONG, Process, SOON, Site, eventually};

pub struct Gateway {
    process: Process,
    /// Such as `http://127.0.0.1:9800`.
    url: String,
    folder: PathBuf,
}

#[derive(Debug)]
pub struct Answer {
    pub status: u16,
    head: String,
    body: Vec<u8>,
}

impl Gateway {
    /// It gets the secret of the cluster in its environment, if there is one, and must not use it.
    #[track_caller]
    pub fn start(site: &Site, flags: &[&str]) -> Self {
        let mut arguments = vec!["gateway", "--listen=127.0.0.1:0"];
        arguments.extend(site.nodes.iter().flat_map(|node| ["--at", &node.address]));
        let process = site.spawn(&[&arguments, flags].concat());
        process.wait_for("/v1/symbols\n", SOON);
        let said = process.stderr();
        let url = said.split_once("gateway at ").and_then(|(_, rest)| rest.split(';').next());
        Self { url: url.expect("an address").to_owned(), process, folder: site.path().to_owned() }
    }

    pub fn url(&self, route: &str) -> String {
        format!("{}{route}", self.url)
    }

    /// Starts a request.
    pub fn curl(&self, route: &str, flags: &[&str]) -> Process {
        let mut command = Command::new("curl");
        command.args(["-qsSgN", "--noproxy", "*"]).args(flags).arg(format!("{}{route}", self.url));
        command.current_dir(&self.folder);
        Process::spawn(command)
    }

    #[track_caller]
    pub fn ask(&self, route: &str, flags: &[&str]) -> Answer {
        let file = self.folder.join("answer");
        fs::write(&file, "").expect("a file");
        let flags = [&["--max-time", "60", "-D", "-", "-o", "answer"], flags].concat();
        let head = self.curl(route, &flags).wait(LONG).code(0).stdout;
        let status = head.split(' ').nth(1).and_then(|it| it.parse().ok()).expect("a status");
        Answer { status, head, body: fs::read(file).expect("a file") }
    }

    /// The text of an answer with status 200.
    #[track_caller]
    fn get(&self, route: &str) -> String {
        self.ask(route, &[]).is(200, "").text()
    }

    /// The value of a metric, whose name has no prefix.
    #[track_caller]
    fn metric(&self, name: &str) -> u64 {
        let page = self.get("/metrics");
        let start = format!("zepto_gateway_{name} ");
        let value = page.lines().find_map(|line| line.strip_prefix(&start)?.parse().ok());
        value.unwrap_or_else(|| panic!("no {name} in {page}"))
    }

    fn address(&self) -> &str {
        self.url.split_once("://").expect("a scheme").1
    }
}

impl Answer {
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    #[track_caller]
    fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|why| panic!("{why}: {}", self.text()))
    }

    /// Asserts the status, and some words of the head or the body.
    #[track_caller]
    fn is(self, status: u16, words: &str) -> Self {
        let all = self.head.clone() + &self.text();
        assert!(self.status == status && all.contains(words), "no {status} {words:?}: {all:.2000}");
        self
    }
}

#[track_caller]
fn feed_text(site: &Site, name: &str, text: &str, flags: &[&str]) {
    let file = site.path().join(name);
    fs::write(&file, text).expect("a file");
    site.feed_with(&file, flags).wait(LONG).code(0);
}

#[test]
fn demo_has_a_gateway_that_ends_with_it() {
    let demo = Process::spawn(zepto_host(["demo", "--serve", "--json", "--nodes=1"]));
    let said = eventually("the demo serves", LONG, || {
        serde_json::from_str::<Value>(demo.stdout().lines().next_back()?).ok()
    });
    let folder = tempfile::tempdir().expect("a directory");
    let url = said["gateway"].as_str().expect("a gateway").to_owned();
    let gateway = Gateway { process: demo, url, folder: folder.path().into() };
    eventually("a trade", LONG, || {
        gateway.get("/v1/last?symbol=OAK").contains("OAK").then_some(())
    });
    gateway.process.signal(Signal::TERM);
    let address = gateway.address().to_owned();
    gateway.process.wait(LONG);
    eventually("the gateway ends", SOON, || TcpStream::connect(&address).err());
}
