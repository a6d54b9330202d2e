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
mod mend;
mod page;
mod patch;
mod read;
mod supply;

pub use page::{Draft, DraftError, Fetched, PageSize};
pub(crate) use read::ColdAnswer;
pub use read::ColdRead;
pub(crate) use supply::Supply;

use crate::ledger::Ledger;
use crate::{Identity, Shard};
use check::Checks;
use core::time::Duration;
use mend::Mend;
use patch::Patcher;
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
use zepto_transport::Transport;

/// Copies that a shard fetches for at a time, each with one page.
const TRANSFERS_MAX: usize = 4;
/// Steps of half a chunk that one block of the journal takes. New ticks wait for that block, too.
const STEPS_PER_BLOCK: u32 = 16;
/// Pause after a request without a page.
const AGAIN_AFTER: Duration = Duration::from_millis(10);
/// Time after which a request counts as lost in a full queue.
const LOST_AFTER: Duration = Duration::from_millis(2 * FETCH_MS);
/// Time between two reports of mended copies.
const REPORT_EVERY: Duration = Duration::from_millis(200);

/// What a shard has its node do. If that is lost, the shard asks again.
pub enum Errand {
    /// Asks a member, and answers with [`ShardCommand::Fetched`](crate::ShardCommand::Fetched).
    Fetch(NodeId, Fetch),
    /// Proposes an entry.
    Propose(Command),
    /// Reads cold ticks, and then wakes the shard.
    Read(ColdRead),
}

/// Takes errands on the thread of the shard, so it must not wait.
pub type Errands = Box<dyn FnMut(Errand) + Send>;

/// The fetches of a shard.
#[derive(Default)]
pub(crate) struct Fetcher {
    pub errands: Option<Errands>,
    pub size: PageSize,
    /// The copies that wait for their turn, each with whether it is optional.
    queue: BTreeSet<(bool, PartitionId)>,
    /// Those that wait for the next view, because a member with their ticks is restarting.
    deferred: BTreeSet<PartitionId>,
    /// The block of the journal with the last stored ticks, and the steps in it.
    block: (u64, u32),
    /// With history: the copy that has stored a part of its page. Only whole pages are settled and
    /// can be evicted, so that page does not wait for memory, and all others wait for it.
    storing: Option<PartitionId>,
    node: NodeId,
    transfers: BTreeMap<PartitionId, Transfer>,
    mends: BTreeMap<PartitionId, Mend>,
    patcher: Patcher,
    checks: Checks,
    /// The checkpoint that has all mended ticks, and the time of the next report.
    checkpoint: u64,
    report_at: Nanos,
}

enum Transfer {
    Ready,
    /// With the time at which the request counts as lost.
    Asked((NodeId, Fetch), Nanos),
    Answered((NodeId, Fetch), Result<Fetched, NoPage>),
    /// It keeps its turn until then, which bounds the rate of requests.
    Paused(Nanos),
}

impl Fetcher {
    pub fn is_idle(&self) -> bool {
        self.queue.is_empty()
            && self.transfers.is_empty()
            && self.mends.is_empty()
            && self.patcher.is_idle()
    }

    /// Begins and ends the mending of copies, after the ledger has followed a view.
    pub fn install(&mut self, me: Identity, placement: &Placement, ledger: &mut Ledger) {
        self.checks.install(placement, ledger);
        self.node = me.node;
        if let Some(before) = &ledger.view {
            self.patcher.follow(before.placement(), placement);
        }
        ledger.unfetched.extend(core::mem::take(&mut self.deferred));
        self.mends.retain(|id, mend| placement.mending_since(*id) == Some(mend.report.since));
        let member = placement.member(me.node).filter(|it| it.incarnation == me.incarnation);
        let is_mine = |id: &_| member.is_some_and(|it| shard_of(*id, it.shards) == me.shard);
        for partition in placement.owned_by(me.node).filter(is_mine) {
            if let Some(since) = placement.mending_since(partition)
                && !self.mends.contains_key(&partition)
            {
                let sources = placement.sources(partition, me.node).collect();
                self.mends.insert(partition, Mend::new(ledger, partition, since, sources));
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
    pub fn take(
        &mut self,
        request: (NodeId, Fetch),
        answer: Result<Fetched, NoPage>,
        ledger: &mut Ledger,
    ) {
        if self.patcher.awaits(request) {
            return self.patcher.take(request.1.partition, answer, ledger);
        }
        if let Some(transfer) = self.transfers.get_mut(&request.1.partition)
            && matches!(transfer, Transfer::Asked(asked, _) if *asked == request)
        {
            *transfer = Transfer::Answered(request, answer);
        }
    }

    /// Goes on with the checks and the holes of cold ticks. Returns how many checks got further.
    pub fn tend_cold(&mut self, ledger: &mut Ledger, now: Nanos) -> usize {
        let Some(errands) = self.errands.as_mut().filter(|_| ledger.store.has_history()) else {
            return 0;
        };
        self.patcher.advance(ledger, self.node, now, errands);
        self.checks.advance(ledger, &self.patcher, now, errands)
    }

    /// Takes one step for each copy whose turn it is. Returns how many got further.
    pub fn advance(&mut self, ledger: &mut Ledger, now: Nanos) -> usize {
        if self.is_idle() && ledger.unfetched.is_empty() || self.errands.is_none() {
            return 0;
        }
        let Some(view) = ledger.view.clone() else { return 0 };
        ledger.unfetched.drain(..).for_each(|partition| self.enqueue(partition, view.placement()));
        while self.transfers.len() < TRANSFERS_MAX
            && let Some((_, partition)) = self.queue.pop_first()
        {
            self.transfers.entry(partition).or_insert(Transfer::Ready);
        }
        self.storing.take_if(|it| !matches!(self.transfers.get(it), Some(Transfer::Answered(..))));
        let mut transfers = core::mem::take(&mut self.transfers);
        let mut work = 0;
        transfers.retain(|partition, transfer| {
            let stepped = self.step((*partition, transfer), (ledger, view.placement()), now);
            work += usize::from(stepped != Some(false));
            stepped.is_some()
        });
        self.transfers = transfers;
        self.report(ledger, now);
        work
    }

    /// Returns whether the transfer got further; `None` if its turn is over.
    fn step(
        &mut self,
        (partition, transfer): (PartitionId, &mut Transfer),
        (ledger, placement): (&mut Ledger, &Placement),
        now: Nanos,
    ) -> Option<bool> {
        let mend = self.mends.get_mut(&partition).filter(|mend| !mend.is_done());
        let next = match &mend {
            Some(mend) => mend.next(placement),
            None if matches!(transfer, Transfer::Ready)
                && placement.defers_fill(partition, self.node) =>
            {
                self.deferred.insert(partition);
                return None;
            }
            None => Some(ledger.next_page(self.node, partition)?),
        };
        let fetched = match (&mut *transfer, next) {
            (Transfer::Paused(until), _) if now < *until => return Some(false),
            (Transfer::Paused(_), _) => {
                self.enqueue(partition, placement);
                return None;
            }
            (Transfer::Asked(asked, until), Some(next)) if *asked == next && now < *until => {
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
                *transfer = Transfer::Asked(next, now.after(LOST_AFTER));
                self.errands.as_mut()?(Errand::Fetch(next.0, next.1));
                return Some(true);
            }
            (_, None) => None,
        };
        let Some(mend) = mend else {
            let fetched = fetched?;
            // The block is still open unless it is written, or a later one has begun.
            let steps = if ledger.is_written(self.block.0) || ledger.last_block() > self.block.0 {
                0
            } else {
                self.block.1
            };
            let waits = match self.storing {
                Some(storing) => storing != partition || ledger.waits_for_disk(),
                None => ledger.holds_up_new_ticks(),
            };
            if (steps >= STEPS_PER_BLOCK || waits) && !ledger.disk_refuses() {
                return Some(false);
            }
            let is_over = ledger.store_page(partition, fetched, self.size.chunk.div_ceil(2));
            self.storing = (!is_over && ledger.store.has_history()).then_some(partition);
            if is_over {
                *transfer = Transfer::Ready;
            }
            self.block = (ledger.last_block(), steps + 1);
            return Some(true);
        };
        if fetched.is_none_or(|fetched| mend.take(fetched, placement)) {
            self.checkpoint = self.checkpoint.max(mend.end_source(ledger));
            if mend.is_done() {
                mend.log(placement);
            }
        }
        *transfer = Transfer::Ready;
        Some(true)
    }

    /// Tells the log of mended copies once they are on the disk: other copies are cut back then.
    fn report(&mut self, ledger: &Ledger, now: Nanos) {
        let is_saved = ledger.journal.as_ref().is_some_and(|it| it.saved() >= self.checkpoint);
        if now < self.report_at || !(is_saved || Defect::MendedBeforeSaved.planted()) {
            return;
        }
        let done =
            Vec::from_iter(self.mends.values().filter(|it| it.is_done()).map(|it| it.report));
        if let Some(errands) = self.errands.as_mut().filter(|_| !done.is_empty()) {
            self.report_at = now.after(REPORT_EVERY);
            errands(Errand::Propose(Command::Journal(Box::new(JournalStep::Mended(done)))));
        }
    }
}

impl<T: Transport> Shard<T> {
    /// Answers the request of another copy.
    pub(crate) fn draft(&mut self, fetch: Fetch) -> Result<Draft, NoPage> {
        let size = self.fetcher.size;
        match fetch.purpose {
            Purpose::Mend { .. } => mend::draft(&self.ledger, fetch, size).ok_or(NoPage::End),
            Purpose::Fill { attempt, .. } if attempt.0 != self.identity.incarnation => {
                Err(NoPage::End)
            }
            Purpose::Fill { node, .. } => self.send_lanes.draft(&mut self.ledger, node, fetch),
        }
    }
}
