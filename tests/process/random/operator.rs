//! The operator: a cluster, the account of it, and the checks that compare the two.

use super::account::{self, Account};
use super::subscriber::Subscriber;
use super::{Settings, export};
use crate::access::{self, certificates::Authority};
use core::time::Duration;
use rustix::process::Signal;
use serde_json::Value;
use std::fmt::{Display, Write};
use std::time::Instant;
use zepto_sim::rng::Rng;
use zepto_tests::harness::process::Ended;
use zepto_tests::harness::site::Wait;
use zepto_tests::harness::{LONG, Process, Site, now, pause, system};

/// Memory in MiB that holds all ticks of any seed.
pub const AMPLE: u64 = 64;

/// A feed that runs.
pub struct Feed {
    pub file: usize,
    pub process: Process,
}

/// Everything that an operation works with.
pub struct Operator<'a> {
    pub settings: &'a Settings,
    pub site: Site,
    pub account: Account,
    /// The only source of choices. How often it is asked must not depend on timing.
    pub rng: Rng,
    pub copies: usize,
    pub has_journal: bool,
    pub has_roles: bool,
    /// The directories of the newest snapshot, and the rows that the files had then.
    pub snapshot: Option<(Vec<String>, Vec<u64>)>,
    /// Whether ticks may have been lost since the last start of all nodes.
    pub may_report_loss: bool,
    /// Whether the current operation is one in which nodes may log errors.
    pub may_log_errors: bool,
    /// Whether a client was killed. UCX logs an error if it was just connecting.
    pub has_killed_client: bool,
    /// The names of the files in which a start may find damage.
    pub rotten: Vec<String>,
    subscriber: Option<Subscriber>,
    /// How many bytes of each log were checked.
    checked: Vec<usize>,
    begun: Instant,
    steps: String,
}

impl<'a> Operator<'a> {
    /// Chooses a cluster, which does not run yet.
    pub fn new(settings: &'a Settings, seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let nodes = *rng.pick(&[1, 2, 3, 3, 3, 4]);
        let copies = nodes.min(*rng.pick(&[1, 2, 2, 3]));
        let mut site = Site::new(nodes);
        if rng.below(3) == 0 {
            site = site.with_shared_folder();
        }
        site.restore = *rng.pick(&["stopped", "latest"]);
        // Half of the seeds send all ticks over TCP.
        site.is_apart = seed % 4 >= 2 && system::can_run_apart();
        site.program = settings.program.clone().unwrap_or(site.program);
        if settings.program.is_none() && !system::is_over_ucx() && seed.is_multiple_of(3) {
            // A kill can abort the peers that use UCX's own TCP, so only `long ucx` asks for that.
            (site.ucx, site.is_apart) = (Some("shm"), false);
        }
        let has_journal = seed % 6 != 1 && settings.has("journal");
        // No journal: these seeds have the nights in which ticks return from snapshots.
        site.has_journal = has_journal;
        site.has_history = has_journal && seed % 5 != 2 && settings.has("history");
        if has_journal {
            site.add_disks();
            for node in &mut site.nodes {
                let shards = *rng.pick(&[1, 1, 2]);
                let kib = *rng.pick(&[64, 64, 256, 65_536]);
                node.config =
                    format!("shards = {shards}\n[journal]\ncheckpoint_bytes = \"{kib}KiB\"\n");
            }
        }
        Self {
            settings,
            has_journal,
            has_roles: settings.program.is_none() && seed % 7 >= 4,
            account: Account::new(site.path()),
            site,
            rng,
            copies,
            snapshot: None,
            may_report_loss: false,
            may_log_errors: false,
            has_killed_client: false,
            rotten: Vec::new(),
            subscriber: None,
            checked: vec![0; nodes],
            begun: now(),
            steps: String::new(),
        }
    }

    /// Starts the cluster for the first time.
    pub fn found(&mut self) {
        let bits = *self.rng.pick(&[4, 4, 6]);
        let copies = self.copies;
        let nodes = self.site.nodes.len();
        let restore = self.site.restore;
        let folder = self.site.nodes[0].folder.file_name().expect("a name").display().to_string();
        self.note(format!("{nodes} nodes, {copies} copies, 2^{bits} partitions"));
        self.note(format!("restore = {restore}, a saves to {folder}"));
        let plain = if self.site.is_apart { "lanes over TCP" } else { "lanes in shared memory" };
        self.note(self.site.ucx.map_or(plain.into(), |it| format!("lanes over UCX_TLS={it}")));
        self.note(if self.has_journal { "with journals" } else { "without journals" });
        self.note(if self.site.has_history { "with history" } else { "without history" });
        let more = format!("--partition-bits {bits} --copies {copies} --memory {AMPLE}MiB");
        for node in &mut self.site.nodes {
            node.more = more.split(' ').map(Into::into).collect();
        }
        self.site.nodes[0].more.insert(0, "--prefault".into());
        access::page::serve_pages(&mut self.site);
        if self.has_roles {
            self.note("with roles, and TLS between the nodes");
            let authority = Authority::new("firm");
            access::protect(&mut self.site);
            authority.equip(&mut self.site, "connect");
            authority.add(&self.site, "desk", "producer --symbols C*");
            access::add(&self.site, "watcher", "reader --symbols *");
        }
        self.site.found();
        self.settle();
        self.subscriber =
            self.settings.has("subscriber").then(|| Subscriber::new(&self.site, bits));
    }

    /// Replaces the key of the subscriber, whose lanes then end during the next operation.
    pub fn rotate_key(&self) {
        if self.has_roles {
            access::edit(&self.site, "rotate watcher --key-file new.key").code(0);
            let [new, old] = ["new", "watcher"].map(|name| access::key(&self.site, name));
            std::fs::rename(new, old).expect("a file");
            access::edit(&self.site, "remove watcher --old-key").code(0);
        }
    }

    /// Notes a step, for the report of a failure.
    pub fn note(&mut self, step: impl Display) {
        let seconds = self.begun.elapsed().as_secs_f64();
        writeln!(self.steps, "{seconds:6.1} s  {step}").expect("a string takes it");
    }

    /// True in one of so many cases.
    pub fn one_in(&mut self, cases: u64) -> bool {
        self.rng.below(cases) == 0
    }

    /// Any node.
    pub fn any_node(&mut self) -> usize {
        self.rng.below(self.site.nodes.len() as u64) as usize
    }

    /// All nodes, in any order.
    pub fn all_nodes(&mut self) -> Vec<usize> {
        let mut nodes: Vec<usize> = self.site.all().collect();
        nodes.sort_by_cached_key(|_| self.rng.bits());
        nodes
    }

    /// Waits for up to so many milliseconds.
    pub fn dawdle(&mut self, at_most: u64) {
        pause(Duration::from_millis(self.rng.below(at_most)));
    }

    /// Whether the newest saved ticks return after a crash.
    pub fn is_latest(&self) -> bool {
        self.site.restore == "latest"
    }

    /// Sets the memory that all nodes have from their next start on.
    pub fn set_memory(&mut self, mib: u64) {
        self.note(format!("nodes start with {mib} MiB from now on"));
        for node in &mut self.site.nodes {
            *node.more.last_mut().expect("the memory") = format!("{mib}MiB");
        }
    }

    fn names(&self, nodes: &[usize]) -> String {
        nodes.iter().map(|&node| format!(" {}", self.site.nodes[node].name)).collect()
    }

    /// Starts nodes, without waiting for them.
    pub fn start(&mut self, nodes: &[usize]) {
        self.note(format!("start{}", self.names(nodes)));
        self.site.start(nodes.iter().copied());
    }

    /// Pauses a node, and waits for up to so many milliseconds. SIGCONT or its end ends the pause.
    pub fn pause(&mut self, node: usize, at_most: u64) {
        self.note(format!("pause{}", self.names(&[node])));
        self.site.signal(node, Signal::STOP);
        self.dawdle(at_most);
    }

    /// Stops nodes at once. Only in troubled times may that end with another code than 0.
    #[track_caller]
    pub fn stop(&mut self, nodes: &[usize]) {
        self.note(format!("stop{}", self.names(nodes)));
        let is_clean = self.site.end(nodes.iter().copied(), Signal::TERM);
        assert!(is_clean || self.may_log_errors, "a stop has failed");
    }

    /// Kills nodes at once. The caller tells the account what that may lose.
    pub fn kill(&mut self, nodes: &[usize]) {
        self.note(format!("kill{}", self.names(nodes)));
        self.may_log_errors = true;
        self.site.end(nodes.iter().copied(), Signal::KILL);
    }

    /// All partitions have lost the ticks in memory, or some may have. Journals bring them back.
    pub fn lose(&mut self, is_all: bool) {
        if self.has_journal {
            return;
        }
        self.may_report_loss = true;
        self.account.lose(is_all, self.site.restore == "latest");
    }

    /// Starts a feed of new rows, in a new file or at the end of an earlier one.
    pub fn feed_new(&mut self, rows: u64) -> Feed {
        let files = self.account.rows().len();
        let file = files.min(self.rng.below(files as u64 + 2) as usize);
        self.note(format!("file {file} gets {rows} more rows"));
        self.account.grow(file, rows);
        self.feed(file)
    }

    /// Starts a feed of a file.
    pub fn feed(&mut self, file: usize) -> Feed {
        self.note(format!("feed file {file}"));
        Feed { file, process: self.site.feed(&self.account.path(file)) }
    }

    /// Waits for a feed that must succeed. Returns what it has said.
    #[track_caller]
    pub fn finish(&mut self, feed: Feed) -> String {
        self.accept(feed.file, feed.process.wait(LONG))
    }

    /// Like [`Self::finish`], for the feed of a file that has already ended.
    #[track_caller]
    pub fn accept(&mut self, file: usize, ended: Ended) -> String {
        let ended = ended.code(0);
        ended.acknowledged();
        self.account.fed(file);
        ended.stderr
    }

    /// Feeds all files again of which rows may be missing.
    #[track_caller]
    pub fn complete(&mut self) {
        let incomplete = self.account.incomplete();
        for &file in &incomplete {
            let feed = self.feed(file);
            self.finish(feed);
        }
        if !incomplete.is_empty() {
            self.settle();
        }
    }

    /// The status of a node, if it answers. It must not report a loss without a cause, and if it
    /// says that nothing is returning, everything must be there.
    #[track_caller]
    pub fn look(&self, node: usize) -> Option<Value> {
        let status = self.site.status(node)?;
        let gaps = &status["gaps"];
        if self.settings.has("reports") {
            for damage in status["journal"]["damage"].as_array().into_iter().flatten() {
                let has_cause = self.rotten.iter().any(|name| damage.to_string().contains(name));
                assert!(has_cause, "damage without a cause: {damage}");
            }
            let has_loss = gaps["lost"].as_array().is_some_and(|lost| !lost.is_empty());
            assert!(self.may_report_loss || !has_loss, "a false loss in the status: {gaps}");
            if gaps["returning"] == 0
                && let Some(summary) = self.site.summary(node)
                && let Err(difference) = self.account.compare(&summary)
                && self.site.status(node).is_some_and(|after| after["gaps"] == *gaps)
            {
                panic!("nothing is returning ({gaps}), but {difference}");
            }
        }
        Some(status)
    }

    /// Looks at the running nodes in turn, until `is_reached` accepts a status of each in a row.
    #[track_caller]
    pub fn watch(&mut self, what: &str, mut is_reached: impl FnMut(&Self, &Value) -> bool) {
        let nodes = self.site.running();
        let wait = Wait::new(what);
        let mut turn = 0;
        loop {
            turn += 1;
            let mut turns = nodes.iter().cycle().skip(turn).take(nodes.len());
            if turns.all(|&node| self.look(node).is_some_and(|status| is_reached(self, &status))) {
                return;
            }
            wait.again(&mut self.site);
        }
    }

    /// Looks at the running nodes for so many milliseconds.
    #[track_caller]
    pub fn watch_for(&mut self, millis: u64) {
        let until = now() + Duration::from_millis(millis);
        let wait = Wait::new("time passes");
        for &node in self.site.running().iter().cycle().take_while(|_| now() < until) {
            self.look(node);
            wait.again(&mut self.site);
        }
    }

    /// Waits until the cluster is calm, and has what the account says.
    #[track_caller]
    pub fn settle(&mut self) {
        self.watch("a calm cluster", |operator, status| operator.site.is_calm(status));
        self.compare();
    }

    /// Waits until any node answers what the account says.
    #[track_caller]
    pub fn compare(&mut self) {
        let node = self.any_node();
        let mut wait = Wait::new("the ticks of the account");
        loop {
            match self.compare_at(node) {
                Ok(()) => return,
                Err(difference) => wait.what = format!("the ticks of the account; {difference}"),
            }
            wait.again(&mut self.site);
        }
    }

    #[track_caller]
    fn compare_at(&self, node: usize) -> Result<(), String> {
        self.account.compare(&self.site.summary(node).ok_or("no answer")?)?;
        if !self.settings.has("export") {
            return Ok(());
        }
        let exported = export::ticks(&self.site, node).map_err(|why| format!("export: {why}"))?;
        // The summary was right, so there is nothing to wait for.
        assert_eq!(self.account.compare_ticks(&exported), Ok(()), "the export is wrong");
        export::check_join(&self.site, node, &exported).map_err(|why| format!("join: {why}"))?;
        export::check_bars(&self.site, node, &exported).map_err(|why| format!("bars: {why}"))?;
        if self.settings.program.is_none() {
            export::check_page(&self.site, node, &exported)
                .map_err(|why| format!("page: {why}"))?;
        }
        let Some(subscriber) = &self.subscriber else { return Ok(()) };
        let split = subscriber.ticks_of_splits().map_err(|why| format!("splits: {why}"))?;
        assert_eq!(account::same(&split, &exported), Ok(()), "the splits are wrong");
        let received = subscriber.ticks().map(|ticks| self.account.without_deleted(ticks));
        let same = received.and_then(|received| account::same(&received, &exported));
        same.map_err(|difference| format!("subscriber: {difference}"))?;
        // Without journals, partitions begin again whenever their ticks return from files.
        let loss = subscriber.take_loss().filter(|_| self.has_journal && !self.may_report_loss);
        assert_eq!(loss, None, "the subscriber was told of a loss without a cause");
        Ok(())
    }

    /// Checks what the nodes have logged since the last call.
    #[track_caller]
    pub fn check_logs(&mut self) {
        for (node, checked) in self.site.nodes.iter().zip(&mut self.checked) {
            let log = node.log();
            let end = log.rfind('\n').unwrap_or(0);
            let new = log[core::mem::replace(checked, end)..end].lines();
            for line in new.filter(|_| self.settings.has("reports")) {
                let is_allowed = if line.contains("DATA LOST") {
                    self.may_report_loss && !self.has_journal
                } else if line.contains("TICKS MAY BE MISSING") {
                    self.may_report_loss
                } else {
                    let is_refused_deploy = line.contains("which is not granted");
                    // A start does not read the dead slices of a file, and a later scrub does.
                    let is_rotten = self.rotten.iter().any(|file| line.contains(file));
                    let is_cut_off = self.has_killed_client
                        && line.contains("connection establishment for socket");
                    let has_cause = is_refused_deploy || is_rotten || is_cut_off;
                    let is_error =
                        system::is_error(line) && system::is_error_over(self.site.ucx, line);
                    self.may_log_errors || has_cause || !is_error
                };
                assert!(is_allowed, "{} has logged without a cause: {line}", node.name);
            }
        }
    }

    /// Tells what was done and how the cluster is now, and keeps its directory with the logs.
    pub fn report(&mut self) -> String {
        let mut report = self.steps.clone();
        self.site.all().for_each(|node| self.site.signal(node, Signal::CONT));
        for node in self.site.running().into_iter().take(1) {
            for command in [&["status"][..], &["snapshot", "list"]] {
                let answer = self.site.run(node, command);
                report += &format!("--- {}\n{}{}", command.join(" "), answer.stdout, answer.stderr);
            }
        }
        self.site.directory.disable_cleanup(true);
        for node in &self.site.nodes {
            let file = self.site.path().join(format!("{}.log", node.name));
            let log = node.log();
            std::fs::write(&file, &log).expect("a file");
            let last = node.log_end();
            report += &format!("--- the end of {}\n{last}\n", file.display());
        }
        report
    }
}
