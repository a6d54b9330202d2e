//! Server processes on this machine that never outlive the bench.
//!
//! Each server is started through this program, which asks the kernel to be killed with its parent,
//! and then executes the server. Dropping a [`Server`] kills its process by its id. Each server has
//! its own process group, so that Ctrl-C reaches only the bench. It writes to a log; an error shows
//! the end of the log if the server ends unexpectedly.

use crate::failure::{Context as _, Failure, Result, fail};
use rustix::process::{Pid, Signal, kill_process, set_parent_process_death_signal};
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::Read as _;
use std::net::{TcpListener, TcpStream};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};
use zepto_console::launch::log_tail;

/// Time between two checks of a condition.
const CHECK_EVERY: Duration = Duration::from_millis(20);
/// Units of processor time in a second, in /proc.
const USER_HZ: f64 = 100.0;
/// Directories of programs that the PATH of an ordinary user may lack.
const MORE_PATHS: [&str; 3] = ["/usr/sbin", "/usr/bin", "/usr/local/bin"];

/// A running server. Start it from a thread that outlives it: the kernel kills it with the thread.
pub struct Server {
    name: String,
    child: Child,
    log: PathBuf,
}

impl Server {
    /// Starts a program. Its log, with the output unless that is piped, is `DIR/NAME.log`.
    pub fn start(
        name: &str,
        program: &Path,
        arguments: impl IntoIterator<Item = impl AsRef<OsStr>>,
        dir: &Path,
        output: Output,
    ) -> Result<Self> {
        let doing = format!("starting {name}");
        let log = dir.join(format!("{name}.log"));
        let file = File::options().create(true).append(true).open(&log).doing(&doing)?;
        let mut command = Command::new(std::env::current_exe().doing(&doing)?);
        command.arg("exec").arg(program).args(arguments);
        command.stdin(Stdio::null()).process_group(0).current_dir(dir);
        match output {
            Output::Log => command.stdout(file.try_clone().doing(&doing)?),
            Output::Pipe => command.stdout(Stdio::piped()),
        };
        let child = command.stderr(file).spawn().doing(&doing)?;
        Ok(Self { name: name.into(), child, log })
    }

    /// Takes the piped output. `None` if it is not piped or was taken already.
    pub fn output(&mut self) -> Option<ChildStdout> {
        self.child.stdout.take()
    }

    /// Fails if the server has ended, and shows the end of its log.
    pub fn check(&mut self) -> Result<()> {
        match self.child.try_wait() {
            Ok(None) => Ok(()),
            Ok(Some(status)) => {
                fail(format!("{} ended: {status}{}", self.name, log_tail(&self.log)))
            }
            Err(error) => fail(format!("{} cannot be watched: {error}", self.name)),
        }
    }

    /// The id of its process.
    pub fn process(&self) -> u32 {
        self.child.id()
    }

    /// The processor time that all threads of the server have taken.
    pub fn processor_seconds(&self) -> Result<f64> {
        let path = format!("/proc/{}/stat", self.child.id());
        let stat = std::fs::read_to_string(&path).doing(&path)?;
        // The name may contain anything. User and system time are the 12th and 13th field after it.
        let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
        let times = fields.skip(11).take(2).map(|time| time.parse::<f64>().doing(&path));
        Ok(times.sum::<Result<f64>>()? / USER_HZ)
    }

    /// Waits for the end of a program that ends by itself, and returns its piped output.
    pub fn finish(mut self) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        if let Some(mut output) = self.output() {
            output.read_to_end(&mut bytes).doing(&self.name)?;
        }
        if !self.child.wait().doing(&self.name)?.success() {
            self.check()?;
        }
        Ok(bytes)
    }

    /// Waits until the server accepts connections.
    pub fn wait_for_port(&mut self, port: u16, within: Duration) -> Result<()> {
        let what = format!("{} listening on port {port}", self.name);
        wait_until(&what, within, || {
            self.check()?;
            Ok(TcpStream::connect(("127.0.0.1", port)).is_ok())
        })
    }

    /// Sends SIGQUIT to a server that runs, and waits for its end.
    pub fn quit(&mut self) -> Result<()> {
        self.check()?;
        kill_process(Pid::from_child(&self.child), Signal::QUIT).doing(&self.name)?;
        self.child.wait().map(drop).doing(&self.name)
    }

    /// Kills the server with SIGKILL, and waits for its end.
    pub fn kill(&mut self) -> Result<()> {
        self.child.kill().doing(&self.name)?;
        self.child.wait().doing(&self.name)?;
        Ok(())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // The server may have ended already.
        if let Ok(None) = self.child.try_wait() {
            self.child.kill().ok();
            self.child.wait().ok();
        }
    }
}

/// Where a server's output goes.
#[derive(Clone, Copy, Debug)]
pub enum Output {
    /// To its log.
    Log,
    /// To [`Server::output`].
    Pipe,
}

/// Executes the server in this process. Returns only if that fails.
pub fn exec_server(command: &[OsString]) -> Failure {
    let Some((program, arguments)) = command.split_first() else {
        return Failure("there is no program to execute".into());
    };
    if let Err(error) = set_parent_process_death_signal(Some(Signal::KILL)) {
        eprintln!("this server may outlive its parent: {error}");
    }
    let error = Command::new(program).args(arguments).exec();
    Failure(format!("{}: {error}", program.display()))
}

/// Finds an installed program.
pub fn find(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let dirs = std::env::split_paths(&path).chain(MORE_PATHS.iter().map(PathBuf::from));
    dirs.map(|dir| dir.join(name)).find(|program| program.is_file())
}

/// The first line of `PROGRAM --version`.
pub fn version(program: &Path) -> String {
    let output = Command::new(program).arg("--version").output();
    let output = output.map(|output| String::from_utf8_lossy(&output.stdout).into_owned());
    output.unwrap_or_default().lines().next().unwrap_or("unknown version").trim().to_owned()
}

/// Ports that are free now. All are reserved until the last one is found, so they differ.
pub fn free_ports<const N: usize>() -> Result<[u16; N]> {
    let mut ports = [0; N];
    let mut held = Vec::with_capacity(N);
    for port in &mut ports {
        let listener = TcpListener::bind(("127.0.0.1", 0)).doing("a free port")?;
        *port = listener.local_addr().doing("a free port")?.port();
        held.push(listener);
    }
    Ok(ports)
}

/// A directory for servers, removed when dropped.
pub fn directory() -> Result<tempfile::TempDir> {
    let made = tempfile::Builder::new().prefix("zepto-peers-").tempdir();
    made.doing("a temporary directory")
}

/// Waits until a condition holds. `what` names it in the error.
pub fn wait_until(
    what: &str,
    within: Duration,
    mut holds: impl FnMut() -> Result<bool>,
) -> Result<()> {
    let until = Instant::now() + within;
    while !holds()? {
        crate::failure::check_interrupted()?;
        if Instant::now() > until {
            return fail(format!("{what}: not within {} s", within.as_secs()));
        }
        thread::sleep(CHECK_EVERY);
    }
    Ok(())
}
