//! `zepto-host gateway`: answers HTTP with what `query`, `export` and `watch` would print,
//! and feeds what callers post.
//!
//! A request passes the [`guard`] against other web sites, gets the client of its key from
//! [`sessions`], and has its [`parameters`] read as the flags of a command. [`reads`],
//! [`stream`] and [`write`](mod@write) then run the code of that command.
//!
//! Invariants: the gateway has no right of its own, and an answer that is not whole never ends
//! like one that is.

mod body;
mod guard;
mod limits;
mod metrics;
mod notes;
mod openapi;
mod parameters;
mod parser;
mod points;
mod problem;
mod reads;
mod router;
mod routes;
mod server;
mod sessions;
mod stream;
mod write;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use clap::{Args, value_parser};
use tokio::net::TcpListener;
use tokio::sync::watch;
use zepto_console::argument::addresses;
use zepto_console::failure::Failure;
use zepto_console::signal::{Signals, stdin_end};
use zepto_console::{format, remark};
use zepto_rpc::LocalUsers;
use zepto_rpc::secure::{Certificates, TlsFiles};

use guard::Guard;
use limits::Slots;
use metrics::Metrics;
use sessions::Sessions;
use stream::Ids;
use write::Mapping;

/// Read, stream and write ticks over HTTP
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host gateway --listen 127.0.0.1:9800 --at 127.0.0.1:9000
  curl 'localhost:9800/v1/bars?symbol=ES&interval=1h&format=csv'
  curl -N 'localhost:9800/v1/stream?symbol=spot:*'
  curl --data-binary @ticks.csv localhost:9800/v1/ticks

/v1/openapi.json describes all routes. The gateway has no secret: a caller gives its own key as a
bearer token. SIGINT and SIGTERM end it with exit code 0.")]
pub struct GatewayArgs {
    /// Address at which it answers; beyond loopback, it needs --tls-cert or --insecure-bind
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:9800")]
    listen: String,
    /// Address of a node, host:port; may be repeated, and one answer is enough [default: $ZEPTO_AT,
    /// or 127.0.0.1:9000]
    #[arg(long, value_name = "ADDR", default_values_t = addresses(), hide_default_value = true)]
    at: Vec<String>,
    /// Certificate for HTTPS, in PEM; a renewed one is read within ten seconds
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_cert: Option<PathBuf>,
    /// Its private key
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// Beyond loopback, do without TLS, and answer callers without a key if the cluster has none
    #[arg(long)]
    insecure_bind: bool,
    /// Web site whose pages may ask, such as https://charts.example.com; may be repeated
    #[arg(long, value_name = "ORIGIN", value_parser = guard::parse_origin)]
    allow_origin: Vec<String>,
    /// Name by which callers without TLS reach it, besides localhost and addresses; may be repeated
    #[arg(long, value_name = "NAME", value_parser = guard::parse_host)]
    allow_host: Vec<String>,
    /// On loopback, serve this user of the machine without a key, besides the gateway's own, its
    /// group and root: a name, a number, @GROUP, or '*'; may be repeated
    #[arg(long, value_name = "USER")]
    allow_user: Vec<String>,
    /// Where a measurement of line protocol goes, with the parameters of POST /v1/ticks, such as
    /// 'trades?table=0&columns=symbol=pair'; may be repeated [default: to the table of its name]
    #[arg(long, value_name = "NAME?PARAMETERS", value_parser = write::parse_mapping)]
    measurement: Vec<Mapping>,
    /// Most queries at a time; others wait for ten seconds
    #[arg(long, value_name = "N", default_value_t = 32)]
    #[arg(value_parser = value_parser!(u16).range(1..=limits::REQUESTS_MAX))]
    max_requests: u16,
    /// Most streams at a time
    #[arg(long, value_name = "N", default_value_t = 256, value_parser = value_parser!(u16))]
    max_streams: u16,
    /// Print its URL to standard output once it listens
    #[arg(long)]
    announce: bool,
    /// End when standard input ends
    #[arg(long)]
    exit_with_stdin: bool,
}

/// What all requests share.
struct Gateway {
    /// The addresses of nodes.
    at: Vec<String>,
    guard: Guard,
    /// On loopback: the users who need no key.
    users: Option<LocalUsers>,
    sessions: Sessions,
    requests: Slots,
    streams: Slots,
    writes: Slots,
    mappings: Arc<[Mapping]>,
    ids: Arc<Ids>,
    metrics: Metrics,
    /// Becomes true when the gateway ends.
    stop: watch::Sender<bool>,
}

/// Runs the command.
///
/// # Errors
/// The address or the certificate cannot be used.
pub async fn run(args: GatewayArgs) -> Result<(), Failure> {
    let certificates = args.certificates()?;
    let listener = zepto_rpc::bind_tcp(&args.listen).and_then(TcpListener::from_std);
    let failed = |error| Failure::failed(&format!("gateway: --listen {}", args.listen), error);
    let listener = listener.map_err(failed)?;
    let address = listener.local_addr().map_err(failed)?;
    args.check_address(address)?;
    let mut signals = Signals::listen()?;
    let has_tls = certificates.is_some();
    let gateway = Arc::new(Gateway {
        guard: Guard::new(args.allow_origin, (!has_tls).then_some(args.allow_host)),
        users: address.ip().is_loopback().then(|| LocalUsers::and(&args.allow_user)),
        sessions: Sessions::new(
            args.at.clone(),
            !address.ip().is_loopback() && !args.insecure_bind,
        ),
        at: args.at,
        requests: Slots::new(args.max_requests, "queries", "--max-requests"),
        streams: Slots::new(args.max_streams, "streams", "--max-streams"),
        writes: Slots::new(limits::WRITES_MAX, "writes", ""),
        mappings: args.measurement.into(),
        ids: Arc::new(Ids::new(args.max_streams.into())),
        metrics: Metrics::default(),
        stop: watch::Sender::new(false),
    });
    let scheme = if has_tls { "https" } else { "http" };
    remark!("zepto-host: gateway at {scheme}://{address}; try {scheme}://{address}/v1/symbols");
    if args.announce {
        format::print(&format!("{scheme}://{address}\n"))?;
    }
    let end = async {
        tokio::select! {
            () = signals.next() => {}
            () = stdin_end(args.exit_with_stdin) => {}
        }
    };
    server::serve(listener, certificates, gateway, end).await;
    Ok(())
}

impl GatewayArgs {
    fn certificates(&self) -> Result<Option<Certificates>, Failure> {
        let files = self.tls_cert.clone().zip(self.tls_key.clone()).map(|(cert, key)| TlsFiles {
            cert,
            key,
            ca: None,
            crl: None,
            address: None,
            connects: false,
        });
        let opened = files.map(Certificates::open).transpose();
        opened.map_err(|error| Failure::Usage(format!("gateway: {error}")))
    }

    fn check_address(&self, address: SocketAddr) -> Result<(), Failure> {
        if address.ip().is_loopback() || self.tls_cert.is_some() || self.insecure_bind {
            return Ok(());
        }
        Err(Failure::Usage(format!(
            "gateway: at {address}, other machines could read keys and ticks; add --tls-cert and \
             --tls-key, or --insecure-bind in a network that you trust"
        )))
    }
}
