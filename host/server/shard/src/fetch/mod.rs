//! Gets ticks from other copies, in pages of chunks that travel beside the lanes.
//!
//! ```text
//! shard ── Errand::Fetch ──> request ──> ShardCommand::Draft ── other shard
//! shard <── Fetched::decode ── answer <── Draft::encode ────────────┘
//! ```
//!
//! Shards decide, and store. The node sends the requests, and has other threads encode and decode.
//! An answer counts only while its request is still the next one of its copy.

mod check;
mod hole;
mod page;
mod patch;
mod read;
mod repair;
mod supply;

pub use page::{Draft, DraftError, Fetched, PageSize};
pub(crate) use read::ColdAnswer;
pub use read::ColdRead;
pub(crate) use supply::Supply;

use crate::ledger::Ledger;
use crate::{Identity, Shard};
use check::Checks;
use core::time::Duration;
use patch::Patcher;
use repair::HoleRepair;
use std::collections::{BTreeMap, BTreeSet};
use zepto_cluster::balance::is_optional;
use zepto_cluster::topology::journals::JournalStep;
use zepto_cluster::topology::{Command, Placement};
use zepto_cluster::view::shard_of;
use zepto_core::defect::Defect;
use zepto_core::fetch::{Fetch, NoPage, Purpose};
use zepto_core::limits::FETCH_MS;
use zepto_core::time::Nanos;
use zepto_core::{NodeId, PartitionId};
use zepto_store::cold::Bounds;
use zepto_transport::Transport;

/// Copies that a shard fetches for at a time, each with one page.
const TRANSFERS_MAX: usize = 4;
/// Most steps, of half a chunk each, that go into one block of the journal. New ticks in that block
/// wait until all of it is written.
const STEPS_PER_BLOCK: u32 = 16;
/// Pause before a request is repeated that was answered without a page.
const AGAIN_AFTER: Duration = Duration::from_millis(10);
/// Time after which a request counts as lost in a full queue.
const LOST_AFTER: Duration = Duration::from_millis(2 * FETCH_MS);
/// Time between two reports of repaired copies.
const REPORT_EVERY: Duration = Duration::from_millis(200);

/// Work that a shard delegates to its node. If an errand is lost, the shard sends it again.
pub enum Errand {
    /// Asks a member, and answers with [`ShardCommand::Fetched`](crate::ShardCommand::Fetched).
    Fetch(NodeId, Fetch),
    /// Proposes an entry.
    Propose(Command),
    /// Reads cold ticks, and then wakes the shard.
    Read(ColdRead),
}

/// A callback that passes errands to the node. It runs on the shard's thread, so it must not block.
pub type Errands = Box<dyn FnMut(Errand) + Send>;

/// A request for a page, and the node that is asked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Request {
    pub node: NodeId,
    pub fetch: Fetch,
}

/// A request that has no answer yet.
#[derive(Clone, Copy)]
struct Asked {
    request: Request,
    /// When the request counts as lost, and is sent again.
    lost_at: Nanos,
}

impl Request {
    fn send(self, errands: &mut Errands, now: Nanos) -> Asked {
        errands(Errand::Fetch(self.node, self.fetch));
        Asked { request: self, lost_at: now.after(LOST_AFTER) }
    }
}

/// The fetches of a shard.
#[derive(Default)]
pub(crate) struct Fetcher {
    pub errands: Option<Errands>,
    pub size: PageSize,
    /// The copies that wait for a transfer, each with whether it is optional. Optional ones sort
    /// last.
    queue: BTreeSet<(bool, PartitionId)>,
    /// The copies that wait for the next view, because a member with their ticks is restarting,
    /// or because the disk has no room for them.
    deferred: BTreeSet<PartitionId>,
    /// Deferred copies whose view has come. They join the queue in the next step.
    resumed: BTreeSet<PartitionId>,
    /// The block of the journal with the last stored ticks, and the steps in it.
    block: u64,
    block_steps: u32,
    /// With history: the copy that has stored a part of its page. Only whole pages are settled and
    /// can be evicted, so that page does not wait for memory, and all others wait for it.
    storing: Option<PartitionId>,
    node: NodeId,
    transfers: BTreeMap<PartitionId, Transfer>,
    repairs: BTreeMap<PartitionId, HoleRepair>,
    patcher: Patcher,
    checks: Checks,
    /// The checkpoint of the journal that has all repaired ticks.
    checkpoint: u64,
    /// The earliest time for the next report of repaired copies.
    report_at: Nanos,
}

/// How far a copy is with its next page.
enum Transfer {
    Ready,
    Asked(Asked),
    Answered(Request, Result<Fetched, NoPage>),
    /// The source had no page yet. The copy counts against [`TRANSFERS_MAX`] until this time, which
    /// bounds the rate of requests.
    Paused(Nanos),
}

impl Fetcher {
    /// The partitions whose fills wait until the owner has [read](check) their cold ticks.
    pub fn unchecked(&self) -> &BTreeSet<PartitionId> {
        self.checks.unchecked()
    }

    pub fn is_idle(&self) -> bool {
        self.queue.is_empty()
            && self.transfers.is_empty()
            && self.repairs.is_empty()
            && self.patcher.is_idle()
    }

    /// Begins and ends the repair of copies, after the ledger has followed a view.
    pub fn install(&mut self, me: Identity, placement: &Placement, ledger: &Ledger) {
        self.checks.install(placement, ledger);
        self.node = me.node;
        if let Some(before) = ledger.view() {
            self.patcher.follow(before.placement(), placement);
        }
        self.resumed.append(&mut self.deferred);
        self.repairs
            .retain(|id, repair| placement.repairing_since(*id) == Some(repair.report.since));
        let member = placement.member(me.node).filter(|it| it.incarnation == me.incarnation);
        let is_mine = |id: &_| member.is_some_and(|it| shard_of(*id, it.shards) == me.shard);
        for partition in placement.owned_by(me.node).filter(is_mine) {
            if let Some(since) = placement.repairing_since(partition)
                && !self.repairs.contains_key(&partition)
            {
                let sources = placement.sources(partition, me.node).collect();
                self.repairs.insert(partition, HoleRepair::new(ledger, partition, since, sources));
                self.transfers.remove(&partition);
                self.enqueue(partition, placement);
            }
        }
    }

    fn enqueue(&mut self, partition: PartitionId, placement: &Placement) {
        let owner = placement.assignment(partition).and_then(|it| it.owner());
        self.queue
            .insert((owner.is_some_and(|it| is_optional(placement, it, partition)), partition));
    }

    /// Takes the answer to a request.
    pub fn take(&mut self, request: Request, answer: Result<Fetched, NoPage>, ledger: &mut Ledger) {
        if self.patcher.awaits(request) {
            return self.patcher.take(request.fetch.partition, answer, ledger);
        }
        if let Some(transfer) = self.transfers.get_mut(&request.fetch.partition)
            && matches!(transfer, Transfer::Asked(asked) if asked.request == request)
        {
            *transfer = Transfer::Answered(request, answer);
        }
    }

    /// Goes on with the checks and the holes of cold ticks. Returns how many checks got further.
    pub fn tend_cold(&mut self, ledger: &mut Ledger, now: Nanos) -> usize {
        let Some(errands) = self.errands.as_mut().filter(|_| ledger.store().has_history()) else {
            return 0;
        };
        self.patcher.advance(ledger, self.node, now, errands);
        self.checks.advance(ledger, &self.patcher, now, errands)
    }

    /// Takes one step for each copy whose turn it is. Returns how many got further.
    pub fn advance(&mut self, ledger: &mut Ledger, now: Nanos) -> usize {
        let has_new = ledger.has_unfetched() || !self.resumed.is_empty();
        if self.is_idle() && !has_new || self.errands.is_none() {
            return 0;
        }
        let Some(view) = ledger.view().cloned() else { return 0 };
        for partition in ledger.take_unfetched().chain(core::mem::take(&mut self.resumed)) {
            self.enqueue(partition, view.placement());
        }
        while self.transfers.len() < TRANSFERS_MAX
            && let Some((_, partition)) = self.queue.pop_first()
        {
            self.transfers.entry(partition).or_insert(Transfer::Ready);
        }
        self.storing.take_if(|it| !matches!(self.transfers.get(it), Some(Transfer::Answered(..))));
        let mut transfers = core::mem::take(&mut self.transfers);
        let mut work = 0;
        transfers.retain(|partition, transfer| {
            let stepped = self.step(*partition, transfer, ledger, view.placement(), now);
            work += usize::from(stepped != Some(false));
            stepped.is_some()
        });
        self.transfers = transfers;
        self.report(ledger, now);
        work
    }

    /// Returns whether the transfer got further; `None` if it has ended, so that a queued transfer
    /// can start.
    fn step(
        &mut self,
        partition: PartitionId,
        transfer: &mut Transfer,
        ledger: &mut Ledger,
        placement: &Placement,
        now: Nanos,
    ) -> Option<bool> {
        let repair = self.repairs.get_mut(&partition).filter(|repair| !repair.is_done());
        let next = match &repair {
            Some(repair) => repair.next(placement),
            None if matches!(transfer, Transfer::Ready)
                && (placement.defers_fill(partition, self.node)
                    || placement.waits_for_disk(partition, self.node)) =>
            {
                self.deferred.insert(partition);
                return None;
            }
            None if matches!(transfer, Transfer::Ready)
                && Self::pauses(self.node, partition, ledger, placement) =>
            {
                *transfer = Transfer::Paused(now.after(AGAIN_AFTER));
                return Some(true);
            }
            None => Some(ledger.next_page(self.node, partition)?),
        };
        let fetched = match (&mut *transfer, next) {
            (Transfer::Paused(until), _) if now < *until => return Some(false),
            (Transfer::Paused(_), _) => {
                self.enqueue(partition, placement);
                return None;
            }
            (Transfer::Asked(asked), Some(next))
                if asked.request == next && now < asked.lost_at =>
            {
                return Some(false);
            }
            (Transfer::Answered(_, Err(NoPage::Later)), _) => {
                *transfer = Transfer::Paused(now.after(AGAIN_AFTER));
                return Some(true);
            }
            (Transfer::Answered(asked, answer), Some(next)) if *asked == next => {
                answer.as_ref().ok()
            }
            (_, Some(next)) => {
                *transfer = Transfer::Asked(next.send(self.errands.as_mut()?, now));
                return Some(true);
            }
            (_, None) => None,
        };
        let Some(repair) = repair else {
            let fetched = fetched?;
            if !self.may_store(partition, ledger) {
                return Some(false);
            }
            if self.drops_page(partition, ledger, placement) {
                *transfer = Transfer::Paused(now.after(AGAIN_AFTER));
                return Some(true);
            }
            if self.store_step(partition, fetched, ledger) {
                *transfer = Transfer::Ready;
            }
            return Some(true);
        };
        if fetched.is_none_or(|fetched| repair.take(fetched, placement)) {
            self.checkpoint = self.checkpoint.max(repair.end_source(ledger));
            if repair.is_done() {
                repair.log(placement);
            }
        }
        *transfer = Transfer::Ready;
        Some(true)
    }

    /// Whether a fill waits a moment before its next page: for a checkpoint, or because the disk
    /// has reached the limit for copies, which the log learns only a second later.
    fn pauses(
        me: NodeId,
        partition: PartitionId,
        ledger: &mut Ledger,
        placement: &Placement,
    ) -> bool {
        ledger.copy_mut(partition).inherit_holes()
            || Self::lacks_room(me, partition, ledger, placement)
    }

    /// Whether a page is given up before its first tick, to be fetched again later. Several pages
    /// travel at once, and those before it may have taken the room that its request had found.
    fn drops_page(
        &self,
        partition: PartitionId,
        ledger: &mut Ledger,
        placement: &Placement,
    ) -> bool {
        ledger.store().has_history()
            && self.storing.is_none()
            && !ledger.disk_refuses()
            && Self::lacks_room(self.node, partition, ledger, placement)
    }

    /// Whether another page of a fill would take room that belongs to new ticks.
    fn lacks_room(
        me: NodeId,
        partition: PartitionId,
        ledger: &mut Ledger,
        placement: &Placement,
    ) -> bool {
        placement.spares_room_for_new_ticks(partition, me) && !ledger.disk_takes_copies()
    }

    /// The steps that are stored in the open block of the journal.
    fn steps_in_open_block(&self, ledger: &Ledger) -> u32 {
        let is_closed = ledger.is_written(self.block) || ledger.last_block() > self.block;
        if is_closed { 0 } else { self.block_steps }
    }

    /// Whether a new copy may store more of its page now. If the disk refuses ticks, the step runs
    /// and fails, so that the owner learns of it.
    fn may_store(&self, partition: PartitionId, ledger: &Ledger) -> bool {
        let is_block_full = self.steps_in_open_block(ledger) >= STEPS_PER_BLOCK;
        let waits = match self.storing {
            Some(storing) => storing != partition || ledger.waits_for_disk(),
            None => ledger.holds_up_new_ticks(),
        };
        !(is_block_full || waits) || ledger.disk_refuses()
    }

    /// Stores half a chunk of a page. Returns whether the page is over.
    fn store_step(
        &mut self,
        partition: PartitionId,
        fetched: &Fetched,
        ledger: &mut Ledger,
    ) -> bool {
        self.block_steps = self.steps_in_open_block(ledger) + 1;
        let is_over = ledger.copy_mut(partition).store_page(fetched, self.size.chunk.div_ceil(2));
        self.storing = (!is_over && ledger.store().has_history()).then_some(partition);
        self.block = ledger.last_block();
        is_over
    }

    /// Reports repaired copies to the log, but only once they are on the disk: the report lets
    /// fills cut back the copies that the ticks came from.
    fn report(&mut self, ledger: &Ledger, now: Nanos) {
        let is_saved = ledger.journal().is_some_and(|it| it.saved() >= self.checkpoint);
        if now < self.report_at || !(is_saved || Defect::RepairedBeforeSaved.planted()) {
            return;
        }
        let done =
            Vec::from_iter(self.repairs.values().filter(|it| it.is_done()).map(|it| it.report));
        if let Some(errands) = self.errands.as_mut().filter(|_| !done.is_empty()) {
            self.report_at = now.after(REPORT_EVERY);
            errands(Errand::Propose(Command::Journal(Box::new(JournalStep::Repaired(done)))));
        }
    }
}

impl<T: Transport> Shard<T> {
    /// Answers the request of another copy.
    pub(crate) fn draft(&mut self, fetch: Fetch) -> Result<Draft, NoPage> {
        let size = self.fetcher.size;
        match fetch.purpose {
            Purpose::Repair { .. } => hole::draft(&self.ledger, fetch, size).ok_or(NoPage::End),
            Purpose::Fill { attempt, .. } if attempt.0 != self.identity.incarnation => {
                Err(NoPage::End)
            }
            Purpose::Fill { node, .. } => {
                let draft = self.send_lanes.draft(&mut self.ledger, node, fetch, size)?;
                Ok(Draft { holes: self.heritable_holes(fetch.partition), ..draft })
            }
        }
    }

    /// The cold holes that a new copy of a partition gets in place of their ticks.
    fn heritable_holes(&self, partition: PartitionId) -> Vec<Bounds> {
        let may_pass =
            self.ledger.view().is_some_and(|it| it.placement().may_pass_holes(partition));
        let cold = self.ledger.store().cold(partition).filter(|_| may_pass);
        let holes = cold.iter().flat_map(|cold| &cold.saved.holes);
        holes.filter(|it| self.fetcher.patcher.is_beyond_repair(partition, it)).copied().collect()
    }
}
