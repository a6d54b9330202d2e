//! The gateway of `demo --serve`: a child process that never outlives the demo.

use std::process::Stdio;

use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use zepto_console::failure::Failure;

/// A gateway that runs until it is dropped.
pub(super) struct Gateway {
    pub url: String,
    _child: Child,
}

impl Gateway {
    /// Starts one for the nodes at these addresses, on a free port of loopback.
    pub(super) async fn start(nodes: &[String]) -> Result<Self, Failure> {
        let started = async {
            let mut command = Command::new(std::env::current_exe()?);
            command.args(["gateway", "--listen=127.0.0.1:0", "--announce", "--exit-with-stdin"]);
            command.args(nodes.iter().flat_map(|node| ["--at", node]));
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
            let mut child = command.kill_on_drop(true).spawn()?;
            let silent = || std::io::Error::other("it has printed no address");
            let mut lines = BufReader::new(child.stdout.take().ok_or_else(silent)?).lines();
            Ok(Self { url: lines.next_line().await?.ok_or_else(silent)?, _child: child })
        };
        started.await.map_err(|why: std::io::Error| Failure::failed("demo: no gateway", why))
    }
}
