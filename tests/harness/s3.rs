//! A real S3 server on loopback, SeaweedFS, behind a relay that records requests and can hold or
//! drop them. `curl` is the independent client.

use super::{LONG, Process, SOON, eventually, skipped, system};
use std::fs;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};
use zepto_core::lock::Lock;

/// The bucket.
pub const BUCKET: &str = "ticks";
/// The id of the only key.
pub const KEY_ID: &str = "zepto";
/// Its secret.
pub const SECRET: &str = "only/for+this=test";

type Rule = Box<dyn Fn(&str) -> bool + Send>;

#[derive(Default)]
struct Relay {
    /// Method and target of the requests that were passed on.
    passed: Vec<String>,
    /// Which requests are dropped.
    drops: Option<Rule>,
    has_ended: bool,
}

/// The server. It ends when this is dropped.
pub struct S3 {
    /// The URL of the relay.
    pub endpoint: String,
    /// A file with the key, in the format of AWS.
    pub credentials: PathBuf,
    address: String,
    relay: Arc<Mutex<Relay>>,
    _server: Process,
}

impl S3 {
    /// Starts a server with an empty bucket; `None`, saying so, if it is not installed.
    pub fn start(directory: &Path) -> Option<Self> {
        if !system::works("weed", &["version"]) || !system::works("curl", &["--version"]) {
            skipped("uploads to S3: there is no weed (SeaweedFS) or no curl");
            return None;
        }
        let directory = directory.join("s3");
        fs::create_dir_all(&directory).expect("a directory");
        let credentials = directory.join("credentials");
        let key = format!("aws_access_key_id = {KEY_ID}\naws_secret_access_key = {SECRET}\n");
        fs::write(&credentials, format!("[default]\n{key}")).expect("a file");
        let (server, address) = serve(&directory);
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let endpoint = format!("http://{}", listener.local_addr().expect("an address"));
        let relay = Arc::<Mutex<Relay>>::default();
        let shared = Arc::clone(&relay);
        let to = address.clone();
        spawn(move || {
            for client in listener.incoming().take_while(|_| !shared.locked().has_ended) {
                let shared = Arc::clone(&shared);
                let to = to.clone();
                spawn(move || pass(&client?, &to, &shared));
            }
            Ok(())
        });
        let s3 = Self { endpoint, credentials, address, relay, _server: server };
        eventually("SeaweedFS stores an object", LONG, || {
            s3.curl("", &["-X", "PUT"]);
            s3.curl("/first", &["-X", "PUT", "--data-binary", "x"])
        });
        Some(s3)
    }

    /// From now on, the relay closes the connections of requests for which the rule holds. It gets
    /// their first line.
    pub fn drop_requests(&self, rule: impl Fn(&str) -> bool + Send + 'static) {
        self.relay.locked().drops = Some(Box::new(rule));
    }

    /// The first lines of the requests that have reached the server, in order.
    pub fn requests(&self) -> Vec<String> {
        self.relay.locked().passed.clone()
    }

    /// The keys below a prefix.
    pub fn keys(&self, prefix: &str) -> Vec<String> {
        let prefix = prefix.replace('/', "%2F");
        let list = self.curl(&format!("?list-type=2&prefix={prefix}"), &[]).expect("a list");
        let keys = list.split("<Key>").skip(1).filter_map(|rest| rest.split_once("</Key>"));
        keys.map(|(key, _)| key.to_owned()).collect()
    }

    /// Copies the objects below a prefix into a directory, under their keys.
    pub fn download(&self, prefix: &str, to: &Path) {
        for key in self.keys(prefix) {
            let file = to.join(&key).display().to_string();
            let path = format!("/{}", key.replace('=', "%3D"));
            self.curl(&path, &["--create-dirs", "-o", &file]).expect("an object");
        }
    }

    /// Deletes the objects below a prefix.
    pub fn delete(&self, prefix: &str) {
        for key in self.keys(prefix) {
            self.curl(&format!("/{}", key.replace('=', "%3D")), &["-X", "DELETE"]).expect("a key");
        }
    }

    /// Makes a request about the bucket, past the relay; `None` if it fails.
    fn curl(&self, target: &str, more: &[&str]) -> Option<String> {
        let mut curl = Command::new("curl");
        curl.args(["-sf", "--noproxy", "*", "--max-time", "20", "--aws-sigv4"]);
        curl.args(["aws:amz:us-east-1:s3", "--user", &format!("{KEY_ID}:{SECRET}")]);
        curl.args(["-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]).args(more);
        curl.arg(format!("http://{}/{BUCKET}{target}", self.address));
        let ended = Process::spawn(curl).wait(SOON);
        ended.status.success().then_some(ended.stdout)
    }
}

impl Drop for S3 {
    fn drop(&mut self) {
        self.relay.locked().has_ended = true;
        // Wakes the relay.
        drop(TcpStream::connect(self.endpoint.trim_start_matches("http://")));
    }
}

/// Starts SeaweedFS, and returns it with the address of its S3 service.
fn serve(directory: &Path) -> (Process, String) {
    let identities = serde_json::json!({"identities": [{
        "name": KEY_ID,
        "credentials": [{"accessKey": KEY_ID, "secretKey": SECRET}],
        "actions": ["Admin", "Read", "Write", "List"],
    }]});
    fs::write(directory.join("s3.json"), identities.to_string()).expect("a file");
    let held = [(); 8].map(|()| TcpListener::bind("127.0.0.1:0").expect("a port"));
    let ports = held.map(|port| port.local_addr().expect("an address").port());
    let parts = ["s3", "master", "volume", "filer"].into_iter();
    let options = parts.flat_map(|part| [format!("{part}.port"), format!("{part}.port.grpc")]);
    // The server ends with the thread of the test, also if that is killed.
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "weed"]);
    command.current_dir(directory).env("TMPDIR", directory);
    command.args(["-logtostderr", "server", "-s3", "-s3.config=s3.json", "-dir=."]);
    command.args(["-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-s3.ip.bind=127.0.0.1"]);
    command.args(["-master.telemetry=false", "-master.peers=none", "-s3.port.iceberg=0"]);
    command.args(["-master.volumeSizeLimitMB=128", "-volume.max=32", "-volume.minFreeSpace=0"]);
    command.args(["-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock"]);
    command.args(options.zip(ports).map(|(option, port)| format!("-{option}={port}")));
    (Process::spawn(command), format!("127.0.0.1:{}", ports[0]))
}

/// Passes the one request of a connection on, unless it is dropped.
fn pass(client: &TcpStream, to: &str, relay: &Mutex<Relay>) -> io::Result<()> {
    let mut request = BufReader::new(client.try_clone()?);
    let mut line = String::new();
    request.read_line(&mut line)?;
    {
        let mut relay = relay.locked();
        if relay.drops.as_ref().is_some_and(|drops| drops(&line)) {
            return Ok(());
        }
        relay.passed.push(line.trim_end().trim_end_matches(" HTTP/1.1").to_owned());
    }
    let mut server = TcpStream::connect(to)?;
    write!(server, "{line}connection: close\r\n")?;
    let mut upward = server.try_clone()?;
    spawn(move || {
        io::copy(&mut request, &mut upward).and_then(|_| upward.shutdown(Shutdown::Both))
    });
    io::copy(&mut server, &mut &*client)?;
    client.shutdown(Shutdown::Both)
}

/// Runs work on a thread. Either side may close a connection at any time, so errors only end it.
fn spawn(work: impl FnOnce() -> io::Result<()> + Send + 'static) {
    std::thread::Builder::new().spawn(work).expect("a thread");
}
