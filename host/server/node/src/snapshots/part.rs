//! What this node writes for a snapshot.
//!
//! The files are written by a thread that leaves the processor to others, from memory that the
//! store keeps for it. Ticks go on arriving meanwhile. The thread gives up before it would make the
//! store refuse them.

use super::Snapshots;
use super::error::{Stop, WorkError};
use super::free_space;
use super::pace::Pace;
use crate::log::wait;
use crate::shards::{ShardPort, confirmed_ends, port_of};
use core::time::Duration;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Mutex, OnceLock};
use std::thread::JoinHandle;
use zepto_cluster::controllers::part::{PartReport, PartStage, to_prepare};
use zepto_cluster::topology::Member;
use zepto_cluster::topology::jobs::JobId;
use zepto_cluster::topology::snapshots::{Cut, Stage};
use zepto_cluster::view::shard_of;
use zepto_control::{ControlLog, State};
use zepto_core::PartitionId;
use zepto_core::env::Env;
use zepto_core::lock::Lock;
use zepto_core::partitions::Partitions;
use zepto_protocol::message::SnapshotAnswer;
use zepto_rpc::HandlerError;
use zepto_shard::{ShardCommand, cut};
use zepto_snapshot::history::{self, Earlier, History, Leftovers, Reuse};
use zepto_snapshot::manifest::{FileEntry, Manifest, Part, digest_of};
use zepto_snapshot::schema::Numbers;
use zepto_snapshot::write::{Progress, Source, Target, write};
use zepto_snapshot::{SnapshotError, directory};
use zepto_store::{HeldPartition, HeldSeries, StoreReader};

/// Time for this node to apply an entry of the log that another node knows.
const APPLY_WITHIN: Duration = Duration::from_secs(5);
/// Time for a copy to receive the last ticks below the cut.
const RAISE_WITHIN: Duration = Duration::from_secs(5);
/// Poll interval while a copy waits for the last ticks below the cut.
const RAISE_AGAIN_AFTER: Duration = Duration::from_millis(10);
/// Time for a shard to answer.
pub(super) const SHARD_WITHIN: Duration = Duration::from_secs(5);
/// Time after the deadline of a snapshot after which a node gives up by itself.
const GRACE_MS: u64 = 2_000;
/// While less than 1/`ROOM` of the memory is free, retention has priority over the snapshot.
const ROOM: u64 = 16;

/// The part that this node has in the running snapshot.
#[derive(Default)]
pub(crate) struct Parts {
    current: Mutex<Option<Arc<Work>>>,
    /// Held while a node prepares, so that it does so once.
    preparing: tokio::sync::Mutex<()>,
}

impl Parts {
    /// The work for a snapshot.
    pub fn of(&self, id: JobId) -> Option<Arc<Work>> {
        self.current.locked().clone().filter(|work| work.id == id)
    }

    /// The current work, whichever snapshot it is for.
    pub fn any(&self) -> Option<Arc<Work>> {
        self.current.locked().clone()
    }

    /// Removes and returns the current work, whichever snapshot it is for.
    pub fn take(&self) -> Option<Arc<Work>> {
        self.current.locked().take()
    }
}

/// The work of this node for one snapshot.
pub(crate) struct Work {
    pub id: JobId,
    pub name: String,
    pub base: PathBuf,
    deadline_ms: u64,
    /// The members that took part when this node prepared.
    members: OnceLock<Vec<Member>>,
    is_stopped: AtomicBool,
    done: Mutex<Done>,
    /// The writer. [`Self::begin`] and [`Self::seal`] hold this lock, and first check `is_stopped`.
    /// So nothing is written after [`Self::stop`] has returned.
    thread: tokio::sync::Mutex<Option<JoinHandle<()>>>,
}

/// What was done so far.
struct Done {
    part: PartReport,
    files: Vec<FileEntry>,
    ticks: BTreeMap<PartitionId, u64>,
    /// What the files have of partitions that their writes did not have.
    leftovers: Arc<Leftovers>,
    /// The counts of `part` when the running write began.
    before: Counts,
    writes: u32,
}

#[derive(Default)]
struct Counts {
    ticks: u64,
    bytes: u64,
    /// All ticks that are to be written.
    of: u64,
}

impl Done {
    fn progress(&mut self, now: Progress) {
        let Counts { ticks, bytes, of } = self.before;
        self.part.ticks = ticks + now.ticks;
        self.part.bytes = bytes + now.bytes + now.reused_bytes;
        self.part.of = of + now.counted;
    }
}

impl Work {
    /// New work: the snapshot with its base directory, name and folder, and when to give up.
    pub fn new(
        id: JobId,
        base: PathBuf,
        name: String,
        folder: String,
        deadline_ms: u64,
    ) -> Arc<Self> {
        let part = PartReport { files: digest_of(&[]), ..PartReport::new(folder) };
        let files = Vec::new();
        let ticks = BTreeMap::new();
        let before = Counts::default();
        let done = Done { part, files, ticks, leftovers: Arc::default(), before, writes: 0 };
        let is_stopped = AtomicBool::new(false);
        let done = Mutex::new(done);
        let members = OnceLock::new();
        let thread = tokio::sync::Mutex::default();
        Arc::new(Self { id, name, base, deadline_ms, members, is_stopped, done, thread })
    }

    /// How many members have died or restarted since this node prepared.
    fn dead_members(&self, state: &State) -> usize {
        let view = state.view();
        let runs = |then: &Member| {
            let now = view.placement().member(then.id);
            now.is_some_and(|now| now.incarnation == then.incarnation && now.takes_part())
        };
        self.members.get().into_iter().flatten().filter(|member| !runs(member)).count()
    }

    /// How far the work is.
    pub fn report(&self) -> PartReport {
        self.done.locked().part.clone()
    }

    /// What the manifest says about this node.
    pub fn part(&self, node: &str) -> Part {
        let done = self.done.locked();
        let mut part = Part {
            node: node.to_owned(),
            folder: done.part.folder.clone(),
            partitions: done.part.partitions.clone(),
            files: done.files.clone(),
            leftovers: done.leftovers.partitions().without(&done.part.partitions),
            ..Part::default()
        };
        part.count_leftovers(&done.ticks);
        part
    }

    /// This node's part of the manifest, encoded as an answer to the leader.
    pub fn files(&self, node: &str) -> Result<SnapshotAnswer, HandlerError> {
        let part = self.part(node);
        let done = self.done.locked();
        let part =
            serde_json::to_vec(&part).map_err(|error| HandlerError::Unknown(error.to_string()))?;
        let ticks = done.ticks.iter().map(|(partition, ticks)| (*partition, *ticks)).collect();
        Ok(SnapshotAnswer::Files { part, ticks })
    }

    /// Writes the manifest, which then covers everything that was written.
    pub async fn seal(self: &Arc<Self>, round: u64, manifest: &[u8]) {
        if !self.done.locked().part.is_written() {
            return;
        }
        let sealed = match serde_json::from_slice::<Manifest>(manifest) {
            Ok(manifest) => {
                let folder = self.done.locked().part.folder.clone();
                let manifest = Manifest { folder, ..manifest };
                let work = Arc::clone(self);
                let seal = move || {
                    let _writer = work.thread.blocking_lock();
                    if work.is_stopped.load(Ordering::Acquire) {
                        return Err(SnapshotError::Stopped(Stop::GivenUp.into()));
                    }
                    directory::seal(&work.base, &manifest)
                };
                blocking(seal).await.map_err(|error| error.to_string())
            }
            Err(error) => Err(error.to_string()),
        };
        self.done.locked().part.seal(round, sealed);
    }

    /// Stops writing for good, and waits until that has ended.
    pub async fn stop(&self) {
        self.is_stopped.store(true, Ordering::Release);
        let mut writer = self.thread.lock().await;
        let Some(thread) = writer.take() else { return };
        if tokio::task::spawn_blocking(move || thread.join().is_err()).await.unwrap_or(true) {
            tracing::error!("the writer of a snapshot panicked");
        }
    }

    /// Writes partitions on a thread of its own, unless the work was stopped.
    pub async fn begin(self: &Arc<Self>, partitions: Partitions, of: u64, job: WriteJob) {
        let mut writer = self.thread.lock().await;
        if self.is_stopped.load(Ordering::Acquire) {
            return;
        }
        let number = {
            let mut done = self.done.locked();
            // With history, the writer counts the ticks, and the leader sees that as progress.
            done.part.begin(&partitions, if job.has_history { 0 } else { of });
            done.before =
                Counts { ticks: done.part.ticks, bytes: done.part.bytes, of: done.part.of };
            done.writes += 1;
            done.writes
        };
        let work = Arc::clone(self);
        let thread = std::thread::Builder::new().name("zepto-snapshot".into());
        let spawned = thread.spawn(move || {
            let written = work.write(number, job);
            let mut done = work.done.locked();
            let digest = written.map_err(WorkError::from).map(|written| {
                if let Some(first) = written.not_reused.first() {
                    let days = written.not_reused.len();
                    tracing::warn!(days, first, "files of an earlier snapshot could not be reused");
                }
                done.files.extend(written.files);
                done.ticks.extend(written.ticks);
                Arc::make_mut(&mut done.leftovers).extend(written.leftovers);
                digest_of(&done.files)
            });
            done.part.finish(digest.map_err(|error| error.to_string()));
        });
        match spawned {
            Ok(thread) => *writer = Some(thread),
            Err(error) => {
                self.done.locked().part.stage = PartStage::Failed(format!("no thread: {error}"))
            }
        }
    }

    fn write(
        &self,
        number: u32,
        job: WriteJob,
    ) -> Result<zepto_snapshot::write::Written, SnapshotError> {
        let WriteJob { held, state, numbers, node, incarnation, pace, shards, env, .. } = job;
        let directory = directory::partial(&self.base, &self.name);
        let prefix = format!("{node}-{incarnation}-{number}");
        let target = Target { directory: &directory, prefix: &prefix, numbers };
        let mut begun = env.now();
        let mut paced_bytes = 0;
        let mut before = Progress::default();
        let expired = |shards: &[ShardPort]| -> u64 {
            let counters = shards.iter().map(|port| port.reader().counters());
            counters.map(|c| c.expired_by_age + c.expired_by_bytes + c.expired_by_count).sum()
        };
        let expired_before = expired(&shards);
        let mut step = |progress: Progress| {
            self.done.locked().progress(progress);
            // Restart the rate limit, so that time spent counting and checking earns no burst.
            if (progress.counted, progress.reused_bytes) != (before.counted, before.reused_bytes) {
                begun = env.now();
                paced_bytes = before.bytes;
            }
            before = progress;
            loop {
                if self.is_stopped.load(Ordering::Acquire) {
                    return Err(Stop::GivenUp.into());
                }
                if env.wall_ms() > self.deadline_ms.saturating_add(GRACE_MS) {
                    return Err(Stop::Late.into());
                }
                let is_short = |port: &ShardPort| {
                    let room = port.reader().room();
                    let used = port.reader().counters().bytes;
                    room < (room + used) / ROOM
                };
                if !matches!(pace, Pace::Full) {
                    free_space::check(&self.base, progress.unwritten)?;
                }
                if shards.iter().any(is_short) && expired(&shards) > expired_before {
                    return Err(Stop::Memory.into());
                }
                if !pace.nap(progress.bytes - paced_bytes, env.now().since(begun)) {
                    return Ok(());
                }
            }
        };
        let give_way = pace.give_way(&*env, &shards);
        if !job.has_history {
            return write(target, sources(&state, held)?, &mut step, &give_way);
        }
        let name_of =
            &|id| state.with_topology(|all| all.symbols.name(id).unwrap_or_default().to_owned());
        let leftovers = Arc::clone(&self.done.locked().leftovers);
        let reuse = match directory::is_shared(&self.base, &self.name)? {
            true => Reuse::Jointly,
            // With one copy, other programs may read all directories without the totals.
            false if number == 1 && state.view().placement().copies > 1 => Reuse::WithLeftovers,
            false => Reuse::OnlyOwn,
        };
        let earlier = Earlier::find(&self.base, job.cluster)?;
        let now_ms = &|| env.wall_ms();
        let dead_writers = &|| self.dead_members(&state);
        let leftovers = &leftovers;
        let history = History { held, name_of, earlier, reuse, leftovers, dead_writers, now_ms };
        history::write(target, history, &mut step, &give_way)
    }
}

/// The ticks of partitions.
type Held = BTreeMap<PartitionId, HeldPartition>;

/// What a writer needs.
pub(crate) struct WriteJob {
    held: Held,
    state: Arc<State>,
    numbers: Numbers,
    has_history: bool,
    cluster: u128,
    /// This node and its incarnation, for the names of files.
    node: u32,
    incarnation: u64,
    pace: Pace,
    shards: Vec<ShardPort>,
    env: Arc<dyn Env>,
}

impl WriteJob {
    pub fn new(snapshots: &Snapshots, held: Held, is_long: bool, pace: Pace) -> Self {
        let state = snapshots.log.state();
        Self {
            held,
            state: Arc::clone(state),
            numbers: Numbers { is_long, has_nulls: true },
            has_history: snapshots.has_history(),
            cluster: snapshots.cluster,
            node: snapshots.node.0,
            incarnation: snapshots.incarnation.0,
            pace,
            shards: snapshots.shards.clone(),
            env: Arc::clone(&snapshots.env),
        }
    }
}

/// Runs file operations on a thread that may block.
pub(super) async fn blocking<T: Send + 'static>(
    run: impl FnOnce() -> Result<T, SnapshotError> + Send + 'static,
) -> Result<T, WorkError> {
    Ok(tokio::task::spawn_blocking(run).await??)
}

/// The cut of a running snapshot.
fn cut_of(state: &State, id: JobId) -> Option<Cut> {
    let snapshots = state.snapshots();
    match &snapshots.get(id)?.stage {
        Stage::Writing(cut) => Some(cut.clone()),
        _ => None,
    }
}

impl Snapshots {
    /// Prepares this node's part: asks the snapshot hook, and creates the directory.
    pub(crate) async fn prepare_part(&self, id: JobId) -> Option<PartReport> {
        let state = self.log.state();
        let _turn = self.parts.preparing.lock().await;
        if let Some(work) = self.parts.of(id) {
            return Some(work.report());
        }
        state.wait_for(id.0, APPLY_WITHIN).await.ok()?;
        // If there is an earlier part, the leader asks again.
        let has_earlier = self.parts.any().is_some();
        let snapshot = to_prepare(&state.snapshots(), id, has_earlier)?.clone();
        let base = self.base_of(&snapshot);
        let name = snapshot.name.clone();
        let own = super::folder::name_for(self.cluster, self.env.random());
        let (folder, mut stage) = {
            let base = base.clone();
            let name = name.clone();
            let allowed = self.allowed.clone();
            let begin =
                move || allowed.check(&base).and_then(|()| directory::begin(&base, &name, &own));
            match blocking(begin).await {
                Ok(folder) => (folder, PartStage::Ready),
                Err(why) => (String::new(), PartStage::Failed(why.to_string())),
            }
        };
        if let Some(veto) = self.hooks.may_begin(&snapshot, &base).await {
            stage = PartStage::Failed(veto);
        }
        let work = Work::new(id, base, name, folder, snapshot.deadline_ms);
        work.done.locked().part.stage = stage;
        let view = state.view();
        let members = view.placement().members.iter().filter(|member| member.takes_part());
        work.members.get_or_init(|| members.cloned().collect());
        let report = work.report();
        *self.parts.current.locked() = Some(work);
        Some(report)
    }

    /// How far the partitions are that this node owns: all ticks that were acknowledged before the
    /// snapshot began are below these sequences.
    pub(crate) async fn ends(&self, id: u64) -> SnapshotAnswer {
        let none = SnapshotAnswer::Ends { ends: Vec::new(), is_long: false };
        let state = self.log.state();
        if state.wait_for(id, APPLY_WITHIN).await.is_err() {
            return none;
        }
        let view = state.view();
        let shards = self.shards.clone();
        let node = self.node;
        let all = (0..view.placement().assignments.len() as u32).map(PartitionId).collect();
        // Without the confirmation, the leader asks again.
        let Ok(ends) = confirmed_ends(&shards, &view, node, &all).await else { return none };
        let told = tokio::task::spawn_blocking(move || {
            let held = cut::hold(&ends.iter().copied().collect(), reader_of(&shards));
            let is_long = held.values().any(HeldPartition::may_have_long_numbers);
            SnapshotAnswer::Ends { ends, is_long }
        });
        told.await.unwrap_or(none)
    }

    /// Writes partitions, as far as this node has all of their ticks.
    pub(crate) async fn write_part(
        &self,
        id: JobId,
        cut: u64,
        partitions: Partitions,
    ) -> Option<PartReport> {
        let state = Arc::clone(self.log.state());
        let work = self.parts.of(id)?;
        state.wait_for(cut, APPLY_WITHIN).await.ok()?;
        let cut = cut_of(&state, id)?;
        let _turn = self.parts.preparing.lock().await;
        let ends: BTreeMap<PartitionId, u64> =
            work.report().to_write(&partitions, &cut).into_iter().collect();
        let wanted = ends.keys().copied().collect();
        let raised =
            raise_watermarks(&state, &self.shards, &wanted, |p| ends.get(&p).copied()).await;
        if raised.is_empty() {
            return Some(work.report());
        }
        let shards = self.shards.clone();
        let job = tokio::task::spawn_blocking(move || hold(&shards, &raised));
        let (held, sources, of) = job.await.ok()?;
        let pace = Pace::background(self.bytes_per_s, self.env.wall_ms(), work.deadline_ms);
        let job = WriteJob::new(self, sources, cut.is_long, pace);
        work.begin(held, of, job).await;
        Some(work.report())
    }
}

/// Makes the ticks of this node's copies readable up to `end_of`, or all if that gives `None`.
/// Returns the partitions that have all these ticks, and their ends.
pub(super) async fn raise_watermarks(
    state: &State,
    shards: &[ShardPort],
    partitions: &Partitions,
    end_of: impl Fn(PartitionId) -> Option<u64>,
) -> BTreeMap<PartitionId, u64> {
    let until = tokio::time::Instant::now() + RAISE_WITHIN;
    let mut raised: BTreeMap<PartitionId, u64> = BTreeMap::new();
    loop {
        let index = state.index();
        let view = state.view();
        let mut open = Vec::new();
        for (shard, port) in (0u16..).zip(shards) {
            let mine = partitions.iter().filter(|p| shard_of(*p, shards.len() as u16) == shard);
            let missing = mine.filter(|partition| !raised.contains_key(partition));
            let of: Vec<_> =
                missing.filter_map(|p| cut::watermark(view.placement(), p, end_of(p))).collect();
            let (sender, answer) = sync_channel(1);
            if !of.is_empty() && port.send(ShardCommand::RaiseWatermark(of, sender)) {
                open.push(tokio::task::spawn_blocking(move || answer.recv_timeout(SHARD_WITHIN)));
            }
        }
        if open.is_empty() {
            break;
        }
        for answer in open {
            raised.extend(answer.await.ok().and_then(Result::ok).unwrap_or_default());
        }
        if raised.len() == partitions.len() || tokio::time::Instant::now() > until {
            break;
        }
        wait::for_change(state, index, RAISE_AGAIN_AFTER).await;
    }
    raised
}

/// Holds the ticks of partitions below their ends. Returns the partitions that are still here,
/// their ticks, and about how many these are.
pub(super) fn hold(
    shards: &[ShardPort],
    ends: &BTreeMap<PartitionId, u64>,
) -> (Partitions, Held, u64) {
    let reader_of = reader_of(shards);
    let held = cut::hold(ends, &reader_of);
    let load = |partition: &PartitionId| reader_of(*partition).load(*partition, 0, 0);
    let ticks = held.keys().filter_map(load).map(|load| load.ticks).sum();
    (held.keys().copied().collect(), held, ticks)
}

/// The series of partitions, with their names.
fn sources(state: &State, held: Held) -> Result<Vec<Source>, SnapshotError> {
    let mut all = Vec::new();
    for (partition, held) in held {
        let series = held.into_series()?;
        state.with_topology(|topology| {
            all.extend(series.into_iter().map(|held: HeldSeries| {
                let symbol = topology.symbols.name(held.symbol()).unwrap_or_default().to_owned();
                Source { symbol, partition, held }
            }))
        });
    }
    Ok(all)
}

/// The reader of the shard that has a partition.
fn reader_of<'a>(shards: &'a [ShardPort]) -> impl Fn(PartitionId) -> &'a StoreReader {
    move |partition| port_of(shards, partition).reader()
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_protocol::real::Real;

    fn job() -> WriteJob {
        WriteJob {
            held: Held::new(),
            state: State::new(Box::new(|_, _, _| {})).0,
            numbers: Numbers { is_long: false, has_nulls: true },
            has_history: false,
            cluster: 1,
            node: 1,
            incarnation: 1,
            pace: Pace::Full,
            shards: Vec::new(),
            env: Arc::new(Real::new()),
        }
    }

    /// The request to write was on its way when the snapshot was cancelled. Its writer would create
    /// the directory again, and nobody would remove that.
    #[tokio::test]
    async fn stopped_work_begins_no_write() {
        let base = PathBuf::from("/dev/null/snapshots");
        let work = Work::new(JobId(1), base, "name".into(), "folder".into(), u64::MAX);
        work.stop().await;
        work.begin(Partitions::all(1), 0, job()).await;
        assert_eq!(work.report().stage, PartStage::Ready);
    }
}
