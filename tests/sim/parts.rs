//! What nodes do for snapshots: they prepare, tell how far they are, write and seal, and follow the
//! log.

use super::lanes::{reply, send};
use super::machine::{Machine, Process};
use super::snapshots::{Reply, Request, Step};
use super::world::{Event, World};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, TryRecvError, sync_channel};
use zepto_cluster::controllers::part::{CleanUp, PartReport, PartStage, to_prepare};
use zepto_cluster::topology::jobs::JobId;
use zepto_cluster::topology::snapshots::Stage;
use zepto_cluster::view::shard_of;
use zepto_core::partitions::Partitions;
use zepto_core::{Incarnation, NodeId, PartitionId, Tick};
use zepto_shard::{ShardCommand, cut};
use zepto_snapshot::manifest::{FileEntry, Manifest, Part, digest_of};
use zepto_store::query::TimeRange;
use zepto_store::{HeldPartition, ReadError, Run, StoreReader};

/// Time for a copy to receive the last ticks below the cut.
const SHOW_WITHIN_NS: u64 = 5_000_000;

/// The work of a node for a snapshot.
pub struct Work {
    id: JobId,
    name: String,
    part: PartReport,
    files: Vec<FileEntry>,
    ticks: BTreeMap<PartitionId, u64>,
    writes: u32,
    doing: Doing,
}

enum Doing {
    Nothing,
    /// The copies are asked whether they have everything below the ends. Then the leader gets them.
    Confirming {
        question: u64,
        ends: Vec<(PartitionId, u64)>,
        answers: Vec<Receiver<bool>>,
        until: u64,
    },
    /// Shards are asked to show the ticks below the cut. Then the leader gets its answer.
    Showing {
        question: u64,
        ends: BTreeMap<PartitionId, u64>,
        shown: BTreeMap<PartitionId, u64>,
        answers: Vec<Receiver<Vec<(PartitionId, u64)>>>,
        until: u64,
    },
    /// A file is being written from memory that is held.
    Writing(String, BTreeMap<PartitionId, HeldPartition>),
}

impl World {
    /// A request reaches a node, which answers it once it knows the entries that the request needs.
    pub(super) fn receive_request(
        &mut self,
        question: u64,
        to: NodeId,
        request: Request,
        until: u64,
    ) {
        let now = self.now();
        let node = to.0 as usize - 1;
        let machine = &self.machines[node];
        if machine.process.is_none() || self.is_blocked(0, to.0) {
            return;
        }
        let again = |at: u64, until| {
            let request = request.clone();
            (at, Event::Snapshot(Step::Request { question, to, request, until }))
        };
        if machine.paused_until > now {
            let (at, event) = again(machine.paused_until, until.max(machine.paused_until + 1));
            return self.at(at, event);
        }
        let index = machine.view.load().index();
        let needed = match &request {
            Request::Prepare { id } | Request::Ends { id } => id.0,
            Request::Write { cut, .. } => *cut,
            _ => 0,
        };
        if index < needed {
            if now < until {
                let (at, event) = again(now + 200_000, until);
                self.at(at, event);
            }
            return;
        }
        if let Some(reply) = self.answer_request(question, node, request) {
            self.reply(question, to, reply);
        }
    }

    /// The answer of a node, unless it comes later.
    fn answer_request(&mut self, question: u64, node: usize, request: Request) -> Option<Reply> {
        let now = self.now();
        let me = self.machines[node].id;
        if let Request::Prepare { id } = request {
            return Some(Reply::Part(self.prepare(node, id)));
        }
        if let Request::Seal { id, round, manifest } = &request {
            let work = self.work_of(node, *id)?;
            if !work.part.is_written() {
                return Some(Reply::Part(Some(work.part.clone())));
            }
            let manifest = Manifest { folder: work.part.folder.clone(), ..(**manifest).clone() };
            let sealed = self.disk_of(node).seal(manifest, now);
            let work = self.work_of(node, *id)?;
            work.part.seal(*round, sealed);
            return Some(Reply::Part(Some(work.part.clone())));
        }
        let view = self.machines[node].view.load_full();
        let known = Arc::clone(self.log.snapshots_at(view.index()));
        match request {
            Request::Part { id } => {
                Some(Reply::Part(self.work_of(node, id).map(|work| work.part.clone())))
            }
            Request::Ends { id } => {
                let process = self.machines[node].process.as_ref()?;
                let all = Partitions::all(view.partitions() as u32);
                let ends = cut::ends(&view, me, &all, reader_of(process));
                if ends.is_empty() {
                    return Some(Reply::Ends(ends));
                }
                let answers = self.ask_copies(node, &cut::to_confirm(&ends));
                let work = self.work_of(node, id)?;
                // The question is late: the node writes already.
                if !matches!(work.doing, Doing::Nothing | Doing::Confirming { .. }) {
                    return None;
                }
                work.doing =
                    Doing::Confirming { question, ends, answers, until: now + SHOW_WITHIN_NS };
                let incarnation = self.machines[node].incarnation;
                self.after(1, Event::Snapshot(Step::Write(node, incarnation)));
                None
            }
            Request::Files { id } => {
                let work = self.work_of(node, id)?;
                let part = Part {
                    node: me.to_string(),
                    folder: work.part.folder.clone(),
                    partitions: work.part.partitions.clone(),
                    files: work.files.clone(),
                    ..Part::default()
                };
                Some(Reply::Files(part, work.ticks.clone()))
            }
            Request::Write { id, partitions, .. } => {
                let Stage::Writing(cut) = &known.get(id)?.stage else { return None };
                let work = self.work_of(node, id)?;
                let ends: BTreeMap<_, _> =
                    work.part.to_write(&partitions, cut).into_iter().collect();
                // A node answers such requests one after the other.
                if ends.is_empty() || !matches!(work.doing, Doing::Nothing) {
                    return Some(Reply::Part(Some(work.part.clone())));
                }
                let until = now + SHOW_WITHIN_NS;
                work.doing = Doing::Showing {
                    question,
                    ends,
                    shown: BTreeMap::new(),
                    answers: Vec::new(),
                    until,
                };
                let incarnation = self.machines[node].incarnation;
                self.after(1, Event::Snapshot(Step::Write(node, incarnation)));
                None
            }
            Request::Prepare { .. } | Request::Seal { .. } => None,
        }
    }

    fn work_of(&mut self, node: usize, id: JobId) -> Option<&mut Work> {
        let process = self.machines[node].process.as_mut()?;
        process.snapshot.as_mut().filter(|work| work.id == id)
    }

    fn prepare(&mut self, node: usize, id: JobId) -> Option<PartReport> {
        if let Some(work) = self.work_of(node, id) {
            return Some(work.part.clone());
        }
        let has_earlier = self.machines[node].process.as_ref()?.snapshot.is_some();
        let index = self.machines[node].view.load().index();
        let known = Arc::clone(self.log.snapshots_at(index));
        let running = to_prepare(&known, id, has_earlier)?;
        let own = format!("{:016x}", self.rng.bits());
        let now = self.now();
        let (folder, stage) = match self.disk_of(node).begin(&running.name, own, now) {
            Ok(folder) => (folder, PartStage::Ready),
            Err(why) => (String::new(), PartStage::Failed(why)),
        };
        let process = self.machines[node].process.as_mut()?;
        let name = running.name.clone();
        let part = PartReport { files: digest_of(&[]), stage, ..PartReport::new(folder) };
        process.snapshot = Some(Work {
            id,
            name,
            part: part.clone(),
            files: Vec::new(),
            ticks: BTreeMap::new(),
            writes: 0,
            doing: Doing::Nothing,
        });
        Some(part)
    }

    /// Whether a node takes a step now. A paused node takes it later, and a restarted one never.
    fn takes_step(
        &mut self,
        node: usize,
        incarnation: Incarnation,
        step: fn(usize, Incarnation) -> Step,
    ) -> bool {
        let machine = &self.machines[node];
        let is_same = machine.incarnation == incarnation;
        let until = machine.paused_until;
        let is_paused = until > self.now();
        if is_same && is_paused {
            self.at(until, Event::Snapshot(step(node, incarnation)));
        }
        is_same && !is_paused
    }

    /// Continues the work of a node: first its shards show the ticks, then it writes them.
    pub(super) fn go_on_writing(&mut self, node: usize, incarnation: Incarnation) {
        if !self.takes_step(node, incarnation, Step::Write) {
            return;
        }
        let now = self.now();
        let room = self.disk_of(node).check_room(now);
        let Some(process) = &mut self.machines[node].process else { return };
        let Some(work) = &mut process.snapshot else { return };
        match core::mem::replace(&mut work.doing, Doing::Nothing) {
            Doing::Nothing => return,
            Doing::Confirming { question, ends, mut answers, until } => {
                let mut is_refused = now > until;
                answers.retain(|answer| {
                    let told = answer.try_recv();
                    is_refused |= matches!(told, Ok(false) | Err(TryRecvError::Disconnected));
                    told == Err(TryRecvError::Empty)
                });
                if is_refused || answers.is_empty() {
                    let me = self.machines[node].id;
                    let ends = if is_refused { Vec::new() } else { ends };
                    return self.reply(question, me, Reply::Ends(ends));
                }
                work.doing = Doing::Confirming { question, ends, answers, until };
            }
            Doing::Writing(path, held) => {
                if let Err(why) = room {
                    return work.part.finish(Err(why));
                }
                let rows = read(held);
                for (partition, _) in &rows {
                    *work.ticks.entry(*partition).or_default() += 1;
                }
                let checksum = path.clone();
                let count = rows.len() as u64;
                let file =
                    FileEntry { path: path.clone(), checksum, rows: count, ..FileEntry::default() };
                work.files.push(file);
                work.part.finish(Ok(digest_of(&work.files)));
                let name = work.name.clone();
                let disk = self.disk_of(node);
                let directories = [disk.hidden.get_mut(&name), disk.visible.get_mut(&name)];
                let mut directories = directories.into_iter().flatten();
                // A file that was removed while it was open is gone.
                if let Some(file) = directories.find_map(|one| one.files.get_mut(&path)) {
                    *file = Some(rows);
                }
                return;
            }
            Doing::Showing { question, ends, mut shown, mut answers, until } => {
                answers.retain(|answer| match answer.try_recv() {
                    Ok(some) => {
                        shown.extend(some);
                        false
                    }
                    Err(why) => why == TryRecvError::Empty,
                });
                if answers.is_empty() && (shown.len() == ends.len() || now > until) {
                    return self.begin_writing(node, question, &shown);
                }
                let is_waiting = !answers.is_empty();
                work.doing = Doing::Showing { question, ends, shown, answers, until };
                if !is_waiting {
                    self.show(node);
                }
            }
        }
        let pause = self.rng.within(self.plan.step_ns / 2 + 1, 2 * self.plan.step_ns + 2);
        self.after(pause, Event::Snapshot(Step::Write(node, incarnation)));
    }

    /// Asks the copies of partitions whether they have all ticks of this node.
    pub(super) fn ask_copies(
        &self,
        node: usize,
        partitions: &[PartitionId],
    ) -> Vec<Receiver<bool>> {
        let shards = self.plan.shards;
        let of = |shard| partitions.iter().copied().filter(move |p| shard_of(*p, shards) == shard);
        let asked = (0..shards).filter(|shard| of(*shard).next().is_some()).map(|shard| {
            let (sender, answer) = reply();
            let confirm = ShardCommand::Confirm(of(shard).collect(), sender);
            send(&self.machines[node], shard, confirm);
            answer
        });
        asked.collect()
    }

    /// Asks the shards for the partitions that they have not shown yet.
    fn show(&mut self, node: usize) {
        let shards = self.plan.shards;
        let machine = &mut self.machines[node];
        let view = machine.view.load_full();
        let Some(work) = machine.process.as_mut().and_then(|p| p.snapshot.as_mut()) else { return };
        let Doing::Showing { ends, shown, answers, .. } = &mut work.doing else { return };
        let mut commands = Vec::new();
        for shard in 0..shards {
            let mine = ends.iter().filter(|(partition, _)| shard_of(**partition, shards) == shard);
            let missing = mine.filter(|(partition, _)| !shown.contains_key(*partition));
            let of: Vec<_> = missing
                .filter_map(|(partition, end)| {
                    cut::watermark(view.placement(), *partition, Some(*end))
                })
                .collect();
            let (sender, answer) = sync_channel(1);
            answers.push(answer);
            commands.push((shard, ShardCommand::RaiseWatermark(of, sender)));
        }
        for (shard, command) in commands {
            send(&self.machines[node], shard, command);
        }
    }

    fn begin_writing(&mut self, node: usize, question: u64, shown: &BTreeMap<PartitionId, u64>) {
        let machine = &mut self.machines[node];
        let me = machine.id;
        let incarnation = machine.incarnation;
        let Some(process) = &mut machine.process else { return };
        let held = cut::hold(shown, reader_of(process));
        let partitions: Partitions = held.keys().copied().collect();
        let Some(work) = &mut process.snapshot else { return };
        if !shown.is_empty() {
            work.writes += 1;
            work.part.begin(&partitions, 0);
            let path = format!("{me}-{incarnation}-{}", work.writes);
            work.doing = Doing::Writing(path.clone(), held);
            let name = work.name.clone();
            self.disk_of(node).hidden.entry(name).or_default().files.insert(path, None);
            let pause = self.rng.log_within(50_000, 10_000_000);
            self.after(pause, Event::Snapshot(Step::Write(node, incarnation)));
        }
        let part = self.machines[node].process.as_ref().and_then(|p| p.snapshot.as_ref());
        let reply = Reply::Part(part.map(|work| work.part.clone()));
        self.reply(question, me, reply);
    }

    /// A node ends what it does for snapshots that are not running any more.
    pub(super) fn follow(&mut self, node: usize, incarnation: Incarnation) {
        if !self.takes_step(node, incarnation, Step::Follow) {
            return;
        }
        let machine = &mut self.machines[node];
        let index = machine.view.load().index();
        let Some(process) = &mut machine.process else { return };
        let known = Arc::clone(self.log.snapshots_at(index));
        let mut ended = Vec::new();
        if let Some(work) = process.snapshot.take_if(|work| known.has_ended(&work.name, true)) {
            ended.push(work.name);
        }
        let is_first = process.cleaned_up.is_first();
        let is_current = index == self.log.index();
        if process.cleaned_up.is_due(&known) && (is_current || !is_first) {
            process.cleaned_up = CleanUp::done(&known);
            let hidden = self.disk_of(node).hidden.keys();
            ended.extend(hidden.filter(|name| known.has_ended(name, is_first)).cloned());
        }
        for name in ended {
            self.disk_of(node).end(&name, known.named(&name));
        }
        let pause = self.rng.within(100_000, 1_000_000) + self.lull();
        self.after(pause, Event::Snapshot(Step::Follow(node, incarnation)));
    }

    /// Whether every node that will run again runs, and has ended its work for snapshots.
    pub(super) fn have_followed(&self) -> bool {
        let lost = self.snapshots.lost;
        let mut machines = self.machines.iter().enumerate().filter(|(node, _)| Some(*node) != lost);
        machines.all(|(_, machine): (usize, &Machine)| {
            let process = machine.process.as_ref();
            process.is_some_and(|process| {
                process.snapshot.is_none() && !process.cleaned_up.is_due(self.log.snapshots())
            })
        })
    }
}

/// The reader of the shard that has a partition.
pub(super) fn reader_of<'a>(process: &'a Process) -> impl Fn(PartitionId) -> &'a StoreReader {
    move |partition| {
        let shard = shard_of(partition, process.shards.len() as u16);
        &process.shards[usize::from(shard)].reader
    }
}

/// Reads all ticks that are held.
fn read(held: BTreeMap<PartitionId, HeldPartition>) -> Vec<(PartitionId, Tick)> {
    let mut rows = Vec::new();
    for (partition, series) in held {
        for series in series.into_series().expect("a good disk") {
            let table = series.table();
            let symbol = series.symbol();
            series
                .ticks()
                .read(TimeRange::ALL, |run| {
                    match run {
                        Run::Ticks(ticks) => {
                            rows.extend(ticks.iter().map(|tick| (partition, *tick)))
                        }
                        Run::Columns(columns) => {
                            let word =
                                |column: Option<&[u64]>, row: usize| column.map_or(0, |c| c[row]);
                            rows.extend((0..columns.prices.len()).map(|row| {
                                let tick = Tick {
                                    sequence: 0,
                                    event_time_ns: columns.event_times_ns[row],
                                    receive_time_ns: word(columns.receive_times_ns, row),
                                    symbol,
                                    table,
                                    kind: columns.kinds[row],
                                    flags: columns.flags.map_or(0, |flags| flags[row]),
                                    price: columns.prices[row],
                                    size: columns.sizes[row],
                                    user: columns.user.map(|column| word(column, row)),
                                };
                                (partition, tick)
                            }));
                        }
                    }
                    Ok::<_, ReadError>(())
                })
                .expect("a good disk");
        }
    }
    rows
}
