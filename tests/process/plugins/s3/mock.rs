//! A bucket with Object Lock and its token service on loopback, which fail when a test says so.

use base64::prelude::{BASE64_STANDARD, Engine};
use jiff::{SignedDuration, Timestamp};
use md5::{Digest, Md5};
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::{Arc, Mutex};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;
use zepto_core::lock::Lock;

/// Begins the tokens for which there is a key. The key has its token as the session token.
pub const TOKEN: &str = "right";
/// Requests after which a connection is closed without notice, when the next one has arrived.
const REQUESTS_MAX: usize = 4;

pub type Headers = BTreeMap<String, String>;

#[derive(Default)]
pub struct State {
    /// The codes with which the next requests to the bucket fail.
    pub failures: VecDeque<u16>,
    /// The other requests to the bucket: method and target, and headers.
    pub requests: Vec<(String, Headers)>,
    pub connections: usize,
    pub keys: usize,
    /// Seconds for which the next keys are valid; an hour without it.
    pub key_s: Option<i64>,
    /// Uploads are refused until there are more keys than this.
    pub ended_keys: usize,
}

impl State {
    fn answer(&mut self, line: &str, headers: Headers, body: &[u8]) -> (u16, String) {
        if line == "POST /" {
            let form = String::from_utf8_lossy(body);
            let token = form.rsplit_once("&WebIdentityToken=").expect("a token").1;
            if !token.starts_with(TOKEN) {
                return (400, format!("<Message>{token} is unknown</Message>"));
            }
            self.keys += 1;
            let end = Timestamp::now() + SignedDuration::from_secs(self.key_s.unwrap_or(3600));
            let key = format!(
                "<R><AccessKeyId>id</AccessKeyId><SecretAccessKey>s</SecretAccessKey>\
                 <SessionToken>{token}</SessionToken><Expiration>{end}</Expiration></R>"
            );
            return (200, key);
        }
        if let Some(code) = self.failures.pop_front() {
            return (code, String::new());
        }
        if line.starts_with("PUT") && self.keys <= self.ended_keys {
            return (400, "<Code>ExpiredToken</Code>".into());
        }
        let has =
            |name, value: &str| headers.get(name).is_some_and(|given| given.starts_with(value));
        let is_whole = has("content-md5", &BASE64_STANDARD.encode(Md5::digest(body)));
        if !has("x-amz-security-token", TOKEN) || (line.starts_with("PUT") && !is_whole) {
            return (400, String::new());
        }
        self.requests.push((line.into(), headers));
        match line.split(' ').next() {
            Some("HEAD") => (404, String::new()),
            _ if line.ends_with("?uploads=") => (200, "<UploadId>1</UploadId>".into()),
            Some("POST") => (200, "<CompleteMultipartUploadResult/>".into()),
            _ => (200, String::new()),
        }
    }
}

/// The server. It ends when this is dropped.
pub struct Mock {
    pub endpoint: String,
    pub state: Arc<Mutex<State>>,
    _runtime: Runtime,
}

impl Mock {
    pub fn start() -> Self {
        let runtime = Runtime::new().expect("a runtime");
        let state = Arc::<Mutex<State>>::default();
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).expect("a port");
        let endpoint = format!("http://{}", listener.local_addr().expect("an address"));
        let shared = Arc::clone(&state);
        runtime.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                shared.locked().connections += 1;
                tokio::spawn(serve(BufReader::new(stream), Arc::clone(&shared)));
            }
        });
        Self { endpoint, state, _runtime: runtime }
    }

    /// The number of files and parts with this text in their URL that were stored.
    pub fn stored(&self, text: &str) -> usize {
        let requests = &self.state.locked().requests;
        requests.iter().filter(|(line, _)| line.starts_with("PUT") && line.contains(text)).count()
    }
}

/// A node may close a connection at any time, so an error only ends this.
async fn serve(mut stream: BufReader<TcpStream>, state: Arc<Mutex<State>>) -> io::Result<()> {
    for _ in 0..REQUESTS_MAX {
        let mut lines = (&mut stream).lines();
        let mut headers = Headers::new();
        let Some(first) = lines.next_line().await? else { return Ok(()) };
        while let Some((name, value)) =
            lines.next_line().await?.unwrap_or_default().split_once(": ")
        {
            headers.insert(name.into(), value.into());
        }
        let length = headers.get("content-length").map_or(0, |n| n.parse().expect("a length"));
        let mut body = vec![0; length];
        stream.read_exact(&mut body).await?;
        let (code, body) =
            state.locked().answer(first.trim_end_matches(" HTTP/1.1"), headers, &body);
        let head = format!("HTTP/1.1 {code} X\r\netag: 1\r\ncontent-length: {}", body.len());
        stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).await?;
    }
    stream.fill_buf().await.map(drop)
}
