//! Peer: a PostgreSQL server whose buffers hold the whole table.

use crate::failure::{Context as _, Result};
use crate::server::{self, Output, Server, directory, free_ports};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::TempDir;

const START_WITHIN: Duration = Duration::from_secs(30);
/// The user and group that run the server in place of root, which it does not accept.
const NOBODY: u32 = 65_534;
/// Where Debian has a folder for each version.
const VERSIONS: &str = "/usr/lib/postgresql";
const SETTINGS: [&str; 7] = [
    "listen_addresses=127.0.0.1",
    "unix_socket_directories=",
    "shared_buffers=1GB",
    "max_wal_size=4GB",
    "fsync=off",
    "autovacuum=off",
    "dynamic_shared_memory_type=mmap",
];

/// A running server.
pub struct Postgres {
    server: Server,
    port: u16,
    /// Removed after the server is gone.
    _dir: TempDir,
}

impl Postgres {
    /// Starts a server without tables, or says how to install one.
    pub fn start() -> Result<Option<Self>> {
        let Some(initdb) = initdb() else {
            eprintln!("left out: apt-get install -y --no-install-recommends postgresql");
            return Ok(None);
        };
        let dir = directory()?;
        let [port] = free_ports()?;
        let is_root = rustix::process::geteuid().is_root();
        if is_root {
            std::os::unix::fs::chown(dir.path(), Some(NOBODY), None).doing("the directory")?;
        }
        let start = |name: &str, arguments: Vec<String>| {
            let user = [format!("--reuid={NOBODY}"), format!("--regid={NOBODY}")];
            let user = user.into_iter().chain(["--clear-groups".into()]).filter(|_| is_root);
            let program = initdb.with_file_name(name).display().to_string();
            let command = ["--pdeathsig=KILL".into(), program, "-D".into(), "data".into()];
            let arguments = user.chain(command).chain(arguments);
            Server::start(name, Path::new("setpriv"), arguments, dir.path(), Output::Log)
        };
        let options = ["--username=peers", "--auth=trust", "--no-sync", "--no-locale", "-EUTF8"];
        start("initdb", options.map(String::from).into())?.finish()?;
        let settings = SETTINGS.iter().map(|setting| format!("--{setting}"));
        let mut server = start("postgres", settings.chain([format!("--port={port}")]).collect())?;
        // It listens before it is ready.
        server::wait_until("PostgreSQL starting", START_WITHIN, || {
            server.check()?;
            let status = std::fs::read_to_string(dir.path().join("data/postmaster.pid"));
            Ok(status.is_ok_and(|status| status.trim_end().ends_with("ready")))
        })?;
        Ok(Some(Self { server, port, _dir: dir }))
    }

    /// What a client connects to.
    pub fn uri(&self) -> String {
        format!("postgresql://peers@127.0.0.1:{}/postgres", self.port)
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // SIGKILL would leave its shared memory behind.
        self.server.quit().ok();
    }
}

fn initdb() -> Option<PathBuf> {
    let versions = std::fs::read_dir(VERSIONS).into_iter().flatten().flatten();
    let debian = versions.map(|version| version.path().join("bin/initdb"));
    debian.filter(|program| program.is_file()).max().or_else(|| server::find("initdb"))
}
