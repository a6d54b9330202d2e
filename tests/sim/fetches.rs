//! Runs the errands of shards. Requests and pages are late or lost, and a page is made some time
//! after its draft.

use super::lanes::{reply, send};
use super::world::World;
use std::sync::mpsc::{Receiver, TryRecvError, channel};
use zepto_cluster::view::shard_of;
use zepto_core::NodeId;
use zepto_core::fetch::{Fetch, NoPage};
use zepto_shard::ShardCommand;
use zepto_shard::fetch::{ColdRead, Draft, DraftError, Errand, Fetched, PageSize};

/// Answers per million that are lost while there are faults.
const LOST_PPM: u64 = 20_000;

/// The errands of a process.
#[derive(Default)]
pub struct Errands {
    new: Option<Receiver<Errand>>,
    requests: Vec<Request>,
    /// Each with its time.
    reads: Vec<(u64, ColdRead)>,
}

struct Request {
    to: NodeId,
    fetch: Fetch,
    /// The time of its next step.
    due: u64,
    /// `None` until the other node has it.
    draft: Option<Receiver<Result<Draft, NoPage>>>,
}

impl World {
    /// Lets the shards of a node that has started fetch ticks.
    pub(super) fn begin_errands(&mut self, node: usize) {
        let (sender, new) = channel();
        let ticks: u64 = self.plan.producers.iter().map(|producer| producer.ticks).sum();
        let size = PageSize { chunk: 16, ticks: 2 + (ticks >> (3 + self.plan.step_ns % 4)) };
        let machine = &mut self.machines[node];
        for shard in 0..self.plan.shards {
            let sender = sender.clone();
            let take = move |errand| sender.send(errand).expect("the process of the shard");
            send(machine, shard, ShardCommand::Errands(Box::new(take), size));
        }
        if let Some(process) = &mut machine.process {
            process.errands.new = Some(new);
        }
    }

    /// Lets the errands of a node go on. Returns whether one has brought a page.
    pub(super) fn run_errands(&mut self, node: usize) -> bool {
        let Some(process) = &mut self.machines[node].process else { return false };
        let mut errands = core::mem::take(&mut process.errands);
        let mut has_page = false;
        for errand in errands.new.iter().flat_map(Receiver::try_iter) {
            match errand {
                Errand::Propose(command) => self.propose(command),
                Errand::Read(read) => errands.reads.push((self.next_hop(), read)),
                Errand::Fetch(to, fetch) => {
                    errands.requests.push(Request { to, fetch, due: self.next_hop(), draft: None })
                }
            }
        }
        let now = self.now();
        for (_, read) in errands.reads.extract_if(.., |(due, _)| *due <= now) {
            has_page |= (self.healed || !self.rng.chance(LOST_PPM)) && read.run().is_ok();
        }
        errands.requests.retain_mut(|request| {
            let Some(answer) = self.answer_to(request) else { return true };
            let to = request.to;
            let fetch = request.fetch;
            let now = self.now();
            let told = answer.as_ref().map(|it| (it.ticks.len(), &it.page));
            self.trace()
                .note(|| format!("{now:>12} node {} from {to}: {fetch:?} {told:?}", node + 1));
            has_page |= answer.is_ok();
            answer.iter().for_each(|fetched| self.note_fetched(node, to, fetched));
            let shard = shard_of(fetch.partition, self.plan.shards);
            send(&self.machines[node], shard, ShardCommand::Fetched(to, fetch, answer));
            false
        });
        if let Some(process) = &mut self.machines[node].process {
            process.errands = errands;
        }
        has_page
    }

    fn next_hop(&mut self) -> u64 {
        self.now() + self.rng.log_within(1_000, 1_000_000)
    }

    /// Takes the next step of a request; `None` while it waits.
    fn answer_to(&mut self, request: &mut Request) -> Option<Result<Fetched, NoPage>> {
        if self.now() < request.due {
            return None;
        }
        let Some(draft) = &request.draft else {
            let (sender, draft) = reply();
            let shard = shard_of(request.fetch.partition, self.plan.shards);
            send(
                &self.machines[request.to.0 as usize - 1],
                shard,
                ShardCommand::Draft(request.fetch, sender),
            );
            (request.draft, request.due) = (Some(draft), self.next_hop());
            return None;
        };
        let draft = match draft.try_recv() {
            Err(TryRecvError::Empty) if self.now() < request.due + self.plan.detect_ns => {
                return None;
            }
            Ok(draft) if self.healed || !self.rng.chance(LOST_PPM) => draft,
            _ => Err(NoPage::Later),
        };
        let page = draft.and_then(|draft| {
            let holes = draft.holes.clone();
            match draft.encode() {
                Err(DraftError::Read(_)) => Err(NoPage::Later),
                page => Ok((page.expect("a page"), holes)),
            }
        });
        Some(page.map(|(page, holes)| {
            let fetched = Fetched::decode(&request.fetch, page, self.plan.bits);
            fetched.and_then(|it| it.with_holes(&request.fetch, &holes)).expect("its ticks")
        }))
    }
}
