//! A zepto cluster on this machine: `zepto-host` processes that can be killed and restarted.

use crate::failure::{Context as _, Failure, Result, check_interrupted, fail};
use crate::machine;
use crate::server::{Output, Server, directory, version, wait_until};
use clap::Args;
use serde_json::Value;
use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{ChildStdout, Command};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tokio::runtime::Runtime;
use zepto_client::real::random_128;
use zepto_client::{Client, ClientOptions, ClusterSecret};
use zepto_cluster::topology::{MemberState, Placement};
use zepto_console::launch::Announcement;
use zepto_core::NodeId;
use zepto_core::counters::ShardCounters;

/// Time for a node to serve.
const START_WITHIN: Duration = Duration::from_secs(30);
/// Time for all nodes to be active, with their shares and copies.
const FORM_WITHIN: Duration = Duration::from_secs(60);
/// Time for a member to answer.
pub const ANSWER_WITHIN: Duration = Duration::from_secs(10);
/// Maximum length of an announcement.
const ANNOUNCEMENT_BYTES_MAX: u64 = 64 << 10;
/// The file with the secret, in the directory of the nodes.
const SECRET: &str = "secret";
/// The user id that the first of the nodes sees, if they are apart.
const FIRST_USER: usize = 60_001;

/// The flag that chooses the program of the nodes.
#[derive(Args, Clone, Debug)]
pub struct NodesArgs {
    /// Path of zepto-host; without it, a program beside this one is used, or built
    #[arg(long, value_name = "ZEPTO-HOST")]
    nodes: Option<PathBuf>,
}

impl NodesArgs {
    /// Pins this process to two cores, and finds the program of the nodes.
    pub fn prepare(&self) -> Result<PathBuf> {
        machine::pin_to_two_cores();
        let program = program(self.nodes.as_deref())?;
        eprintln!("{}: {}", program.display(), version(&program));
        Ok(program)
    }
}

/// Whether nodes keep a journal unless a flag decides. They inherit the variable `ZEPTO_JOURNAL`.
pub fn keep_journals() -> bool {
    std::env::var_os("ZEPTO_JOURNAL").is_none_or(|value| value != "off")
}

/// The configuration that all nodes share.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The path of `zepto-host`.
    pub program: PathBuf,
    /// Declared copies of every partition, the owner included.
    pub copies: u8,
    /// Profile of the failure detector: `fast` or `default`.
    pub profile: &'static str,
    /// Bytes for the ticks of each node.
    pub memory: u64,
    /// More lines for the configuration file.
    pub config: String,
    /// More flags.
    pub flags: Vec<String>,
    /// The nodes and the client count as different hosts, and have a secret: all lanes are
    /// encrypted, and go over TCP.
    pub is_apart: bool,
}

impl Setup {
    /// Nodes that share memory, and have their default settings.
    pub fn new(program: PathBuf, copies: u8, profile: &'static str, memory: u64) -> Self {
        Self {
            program,
            copies,
            profile,
            memory,
            config: String::new(),
            flags: Vec::new(),
            is_apart: false,
        }
    }
}

/// One node.
pub struct Node {
    /// The name of the node.
    pub name: String,
    /// The address; the same after a restart.
    pub address: String,
    /// The address of the admin HTTP.
    admin: String,
    server: Server,
}

impl Node {
    /// The id of its process.
    pub fn process(&self) -> u32 {
        self.server.process()
    }
}

/// The nodes, a client, and the directory with their data.
pub struct Nodes {
    /// Dropped before `dir`.
    nodes: Vec<Node>,
    client: Option<(Client, Runtime)>,
    setup: Setup,
    dir: TempDir,
}

impl Nodes {
    /// Starts `count` nodes, and waits until each has its share and every partition its copies.
    pub fn start(setup: Setup, count: usize) -> Result<Self> {
        let mut nodes = Self::launch_all(setup, count)?;
        nodes.wait_formed()?;
        Ok(nodes)
    }

    /// Starts `count` nodes, and connects to them.
    pub fn launch_all(setup: Setup, count: usize) -> Result<Self> {
        let dir = directory()?;
        // Set in the file, not by a flag, because every version knows the key.
        let config = format!("cluster.copies = {}\n{}\n", setup.copies, setup.config);
        fs::write(dir.path().join("node.toml"), config).doing("the configuration")?;
        let secret = setup.is_apart.then(|| new_secret(&dir.path().join(SECRET))).transpose()?;
        let mut nodes = Self { nodes: Vec::new(), client: None, setup, dir };
        for number in 1..=count {
            let name = format!("node-{number}");
            let seeds: Vec<String> = nodes.addresses().into_iter().take(1).collect();
            let node = nodes.launch(&name, "127.0.0.1:0", &seeds)?;
            nodes.nodes.push(node);
        }
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        let runtime = runtime.worker_threads(1).enable_all().build().doing("a runtime")?;
        let options = ClientOptions {
            seeds: nodes.addresses(),
            name: "peers".into(),
            shared_memory: !nodes.setup.is_apart,
            secret,
        };
        let client = runtime.block_on(Client::connect(options, ANSWER_WITHIN));
        nodes.client = Some((client.doing("connecting to the nodes")?, runtime));
        Ok(nodes)
    }

    /// The client of the cluster.
    pub fn client(&self) -> Result<&Client> {
        self.with_runtime().map(|(client, _)| client)
    }

    /// The client and the runtime of its tasks.
    pub fn with_runtime(&self) -> Result<(&Client, &Runtime)> {
        match &self.client {
            Some((client, runtime)) => Ok((client, runtime)),
            None => fail("there is no client"),
        }
    }

    /// The nodes, in the order of their names.
    pub fn all(&self) -> &[Node] {
        &self.nodes
    }

    /// The addresses of the nodes.
    pub fn addresses(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.address.clone()).collect()
    }

    /// Kills a node with SIGKILL, and waits for its end.
    pub fn kill(&mut self, index: usize) -> Result<()> {
        match self.nodes.get_mut(index) {
            Some(node) => node.server.kill(),
            None => fail(format!("there is no node {index}")),
        }
    }

    /// Restarts a killed node with the same name, address and data directory.
    pub fn restart(&mut self, index: usize) -> Result<()> {
        let Some(old) = self.nodes.get(index) else {
            return fail(format!("there is no node {index}"));
        };
        let name = old.name.clone();
        let address = old.address.clone();
        let seeds: Vec<String> =
            self.addresses().into_iter().filter(|seed| *seed != address).collect();
        self.nodes[index] = self.launch(&name, &address, &seeds)?;
        Ok(())
    }

    /// Starts one more node.
    pub fn add(&mut self) -> Result<()> {
        let name = format!("node-{}", self.nodes.len() + 1);
        let seeds = self.addresses();
        let node = self.launch(&name, "127.0.0.1:0", &seeds)?;
        self.nodes.push(node);
        Ok(())
    }

    /// Kills the node that leads the control log.
    pub fn kill_leader(&mut self) -> Result<()> {
        let (client, runtime) = self.with_runtime()?;
        let leads = |node: &Node| {
            let status = runtime.block_on(client.status_at(&node.address, ANSWER_WITHIN));
            status.is_ok_and(|status| status.leader)
        };
        match self.nodes.iter().position(leads) {
            Some(leader) => self.kill(leader),
            None => fail("no node leads the control log"),
        }
    }

    /// The samples of a metric on all nodes that run: the name with its labels, and the value.
    pub fn samples(&self, metric: &str) -> Result<Vec<(String, f64)>> {
        let mut samples = Vec::new();
        for node in &self.nodes {
            // A killed node has none.
            let Ok(mut stream) = TcpStream::connect(&node.admin) else { continue };
            let request = format!("GET /metrics HTTP/1.0\r\nHost: {}\r\n\r\n", node.admin);
            stream.write_all(request.as_bytes()).doing("asking for the metrics")?;
            let mut page = String::new();
            stream.read_to_string(&mut page).doing("reading the metrics")?;
            let mine = page.lines().filter(|line| line.starts_with(metric));
            samples.extend(mine.filter_map(|line| {
                let (name, value) = line.rsplit_once(' ')?;
                Some((name.to_owned(), value.parse().ok()?))
            }));
        }
        Ok(samples)
    }

    /// The processor time that the nodes have taken since they last started.
    pub fn processor_seconds(&self) -> Result<f64> {
        self.nodes.iter().map(|node| node.server.processor_seconds()).sum()
    }

    /// `zepto-host`, for a command to these nodes.
    pub fn program(&self) -> Command {
        let mut command = Command::new(&self.setup.program);
        command.env("ZEPTO_AT", &self.addresses()[0]);
        command
    }

    /// Runs a command of `zepto-host` with these nodes, and returns its JSON object.
    pub fn command(&self, arguments: &[&str]) -> Result<Value> {
        let output = self.program().args(arguments).arg("--json").output().doing("zepto-host")?;
        if !output.status.success() {
            return fail(String::from_utf8_lossy(&output.stderr));
        }
        serde_json::from_slice(&output.stdout).doing("the answer of zepto-host")
    }

    /// Fails if a node has ended.
    pub fn check(&mut self) -> Result<()> {
        self.nodes.iter_mut().try_for_each(|node| node.server.check())
    }

    /// The sum of a counter over all shards.
    pub fn counted(&self, counter: fn(&ShardCounters) -> u64) -> Result<u64> {
        let (client, runtime) = self.with_runtime()?;
        let mut sum = 0;
        for address in self.addresses() {
            let status = runtime.block_on(client.status_at(&address, ANSWER_WITHIN));
            sum += status.doing("asking for the status")?.shards.iter().map(counter).sum::<u64>();
        }
        Ok(sum)
    }

    fn wait_formed(&mut self) -> Result<()> {
        let count = self.nodes.len();
        let copies = self.setup.copies;
        let client = self.client()?.clone();
        let waited = wait_until("the cluster forming", FORM_WITHIN, || {
            self.check()?;
            let view = client.view();
            Ok(is_complete(view.placement(), count, copies) && is_fair(view.placement()))
        });
        waited.map_err(|Failure(why)| {
            Failure(format!("{why} ({})", describe(client.view().placement())))
        })
    }

    fn launch(&self, name: &str, listen: &str, seeds: &[String]) -> Result<Node> {
        let dir = self.dir.path();
        let mut arguments: Vec<String> = ["run", "--node-id", name, "--listen", listen]
            .map(String::from)
            .into_iter()
            .chain(
                ["--announce", "--log", "info", "--config", "node.toml", "--admin", "127.0.0.1:0"]
                    .map(String::from),
            )
            .collect();
        arguments.extend(["--profile".into(), self.setup.profile.into()]);
        arguments.extend(["--memory".into(), self.setup.memory.to_string()]);
        arguments.extend(["--data-dir".into(), dir.join(name).display().to_string()]);
        for seed in seeds {
            arguments.extend(["--seed".into(), seed.clone()]);
        }
        arguments.extend(self.setup.flags.iter().cloned());
        let mut program = self.setup.program.as_path();
        if self.setup.is_apart {
            // Only processes of one user share memory. In a user namespace, a node sees a user id
            // of its own, and keeps the same files and the same loopback.
            let user = format!("--map-user={}", FIRST_USER + self.nodes.len());
            arguments.splice(..0, [user, program.display().to_string()]);
            arguments.extend(["--secret-file", SECRET].map(String::from));
            program = Path::new("unshare");
        }
        let mut server = Server::start(name, program, arguments, dir, Output::Pipe)?;
        let Some(output) = server.output() else { return fail("a node without output") };
        let announced = read_announcement(output, &mut server)?;
        let Some(admin) = announced.admin else { return fail("a node without admin HTTP") };
        Ok(Node { name: name.into(), address: announced.address, admin, server })
    }
}

/// Writes a random secret that only this user can read.
fn new_secret(path: &Path) -> Result<ClusterSecret> {
    let file = fs::File::options().write(true).create_new(true).mode(0o600).open(path);
    file.and_then(|mut file| writeln!(file, "{:032x}", random_128())).doing("the secret")?;
    ClusterSecret::open(path).doing("the secret")
}

/// Reads the first line of a node's output.
fn read_announcement(output: ChildStdout, server: &mut Server) -> Result<Announcement> {
    let (sender, receiver) = sync_channel(1);
    let thread = std::thread::Builder::new().name("announcement".into());
    let read = move || {
        let mut line = String::new();
        let read = BufReader::new(output.take(ANNOUNCEMENT_BYTES_MAX)).read_line(&mut line);
        // There is no receiver any more if the node was given up.
        drop(sender.try_send(read.map(|_| line)));
    };
    thread.spawn(read).doing("a thread for an announcement")?;
    let until = Instant::now() + START_WITHIN;
    loop {
        check_interrupted()?;
        match receiver.recv_timeout(Duration::from_millis(100)) {
            Ok(line) => {
                let line = line.doing("a node's output")?;
                if line.is_empty() {
                    // A node that closes its output has ended, or is about to end.
                    std::thread::sleep(Duration::from_millis(100));
                    server.check()?;
                }
                return serde_json::from_str(&line).doing("a node's announcement");
            }
            Err(RecvTimeoutError::Timeout) if Instant::now() < until => server.check()?,
            Err(_) => return fail("a node does not serve in time"),
        }
    }
}

/// True if `nodes` members are active and hold `copies` copies of every partition.
pub fn is_complete(placement: &Placement, nodes: usize, copies: u8) -> bool {
    let active: Vec<NodeId> = active(placement);
    active.len() == nodes
        && placement.assignments.iter().all(|assignment| {
            let owned = assignment.owner().is_some_and(|owner| active.contains(&owner));
            let replicas = assignment.replicas().filter(|node| active.contains(node)).count();
            owned && 1 + replicas >= usize::from(copies)
        })
}

/// True if every active member owns at least four fifths of its share.
pub fn is_fair(placement: &Placement) -> bool {
    let active = active(placement);
    let share = placement.assignments.len() / active.len().max(1);
    active.iter().all(|node| placement.owned_by(*node).count() * 5 >= share * 4)
}

fn active(placement: &Placement) -> Vec<NodeId> {
    let active = placement.members.iter().filter(|member| member.state == MemberState::Active);
    active.map(|member| member.id).collect()
}

/// The number of partitions of each member, for error messages.
pub fn describe(placement: &Placement) -> String {
    let members = placement.members.iter().map(|member| {
        let owned = placement.owned_by(member.id).count();
        format!("{} {:?} owns {owned}", member.name, member.state)
    });
    let single = placement.assignments.iter().filter(|a| a.replicas().next().is_none()).count();
    format!("{}; {single} partitions with one copy", members.collect::<Vec<_>>().join(", "))
}

/// The path of `zepto-host`: the given path, or a program beside this one or in the target
/// directory of the workspace. If there is none, it is built.
pub fn program(given: Option<&Path>) -> Result<PathBuf> {
    if let Some(given) = given {
        return fs::canonicalize(given).doing(&given.display().to_string());
    }
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let target = std::env::var_os("CARGO_TARGET_DIR").map(PathBuf::from);
    let built = target.unwrap_or_else(|| workspace.join("target")).join("release/zepto-host");
    let beside = std::env::current_exe().ok().map(|this| this.with_file_name("zepto-host"));
    let found = beside.into_iter().chain([built.clone()]).find(|program| program.is_file());
    if let Some(found) = found {
        return fs::canonicalize(&found).doing(&found.display().to_string());
    }
    eprintln!("building zepto-host");
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.args(["build", "--release", "-p", "zepto-host"]).current_dir(&workspace);
    let status = cargo.status().doing("cargo")?;
    if !status.success() {
        return fail("zepto-host cannot be built; give its path");
    }
    fs::canonicalize(&built).doing(&built.display().to_string())
}
