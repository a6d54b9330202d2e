//! The environment variables that UCX needs, and the flag with which a command uses it.

use clap::Args;
use std::os::unix::process::CommandExt;
use std::process::Command;
use zepto_client::Client;
use zepto_console::failure::Failure;

/// Settings of UCX that apply unless the operator sets others: it logs to standard error, and
/// leaves signals alone. It does not overwrite `mmap`, which only its cache of registered memory
/// needs. It does not wait for connections, because a firewall that drops packets would block the
/// node for two minutes. And it takes no huge pages, which are reserved for other programs.
const DEFAULTS: [(&str, &str); 6] = [
    ("UCX_LOG_FILE", "stderr"),
    ("UCX_HANDLE_ERRORS", "none"),
    ("UCX_DEBUG_SIGNO", ""),
    ("UCX_MEM_EVENTS", "n"),
    ("UCX_TCP_CONN_NB", "y"),
    ("UCX_SYSV_HUGETLB_MODE", "n"),
];

/// Sets the missing variables. UCX reads them when it is loaded, and a running process cannot
/// change its environment safely, so this process starts itself again.
///
/// # Errors
/// The program cannot be started again.
pub fn prepare() -> Result<(), Failure> {
    // UCX warns about variables that it does not use. Unless its TCP is named here, the transport
    // decides whether it is used, and configures it.
    let has_tcp =
        std::env::var("UCX_TLS").is_ok_and(|it| it.contains("tcp") && !it.starts_with('^'));
    let is_missing = |(name, _): &(&str, &str)| {
        std::env::var_os(name).is_none() && (has_tcp || !name.starts_with("UCX_TCP_"))
    };
    let missing: Vec<_> = DEFAULTS.into_iter().filter(is_missing).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let again =
        |program| Command::new(program).args(std::env::args_os().skip(1)).envs(missing).exec();
    let error = std::env::current_exe().map_or_else(|error| error, again);
    Err(Failure::failed("cannot restart with the environment of UCX", error))
}

/// How the ticks of a command travel.
#[derive(Args, Clone, Debug)]
pub struct TransportArgs {
    /// shm: shared memory on this machine, TCP to others; ucx: UCX, to nodes with --ucx-clients
    #[arg(long, value_name = "shm|ucx", default_value = "shm")]
    #[arg(value_parser = ["shm", "ucx"], hide_possible_values = true)]
    transport: String,
}

impl TransportArgs {
    pub(crate) fn is_ucx(&self) -> bool {
        self.transport == "ucx"
    }

    /// The client with this transport.
    pub(crate) async fn apply(&self, client: Client, doing: &str) -> Result<Client, Failure> {
        let client = if self.is_ucx() { client.over_ucx().await } else { Ok(client) };
        client.map_err(|error| Failure::of_client(doing, &error))
    }
}
