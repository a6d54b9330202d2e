//! Begins the journal when the cluster switches journals on, and watches its disk.

use super::error::SwitchError;
use super::verify::Schedule;
use super::workers::Workers;
use super::{NodeJournal, report};
use crate::context::Joined;
use crate::log::wait;
use crate::observe::Observer;
use crate::tasks::NodeFailure;
use core::time::Duration;
use std::sync::Arc;
use tokio::time::sleep;
use zepto_cluster::breakdown::{Broken, Reaction, reaction};
use zepto_cluster::space::Patience;
use zepto_control::ControlLog;
use zepto_core::env::Env;
use zepto_journal::{Blocked, Journal, Parts, Recovered};
use zepto_protocol::message::JournalState;
use zepto_shard::ShardCommand;

/// Longest time between two checks whether journals were switched on.
const CHECK_EVERY: Duration = Duration::from_secs(60);
/// Time between two polls of the disk, which this file calls looks.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Looks between two checks of the files.
const LOOKS_PER_CHECK: u64 = 2;
/// A node that cannot write at all ends after this many looks, if other nodes wait for it.
const STUCK_LOOKS_MAX: u32 = 3;
/// Time for one write or sync. A disk that takes longer has failed.
const HUNG_AFTER: Duration = Duration::from_secs(30);

/// Runs until the node ends.
pub(crate) async fn run(
    own: Arc<NodeJournal>,
    observer: Arc<Observer>,
    joined: Joined,
    env: Arc<dyn Env>,
    failure: NodeFailure,
) {
    begin_when_switched_on(&own, &joined, &env, &failure).await;
    let mut disk = DiskWatch::default();
    let mut reported = JournalState::On;
    for look in 0u64.. {
        if let Some(journal) = own.journal.get().cloned() {
            disk.look(&own, journal, &joined, look);
        }
        tokio::select! {
            () = sleep(LOOK_EVERY) => {}
            () = follow_room(&own, &joined, &mut disk.patience, &*env) => {}
        }
        let status = own.status(true);
        if !observer.condition.is_draining() {
            report::update(&own, &joined).await;
        }
        let is_new = core::mem::replace(&mut reported, status.state) != status.state;
        match (status.state, status.problem) {
            (JournalState::Failed, Some(why)) if has_to_end(&joined) => {
                return failure.end_node(why);
            }
            (JournalState::Failed, Some(why)) if is_new => {
                tracing::error!("{why}; until then it answers queries, since it has only copies");
                own.journal.get().into_iter().for_each(Journal::give_up);
            }
            (_, Some(why)) if is_new => tracing::error!("{why}"),
            (JournalState::On, _) if is_new => tracing::info!("the journal takes all ticks"),
            _ => {}
        }
    }
}

/// Waits until the journal has begun, or has failed to.
async fn begin_when_switched_on(
    own: &Arc<NodeJournal>,
    joined: &Joined,
    env: &Arc<dyn Env>,
    failure: &NodeFailure,
) {
    let state = joined.log.state();
    while own.journal.get().is_none() {
        let index = state.index();
        if !state.view().placement().journals.is_on() {
            wait::for_change(state, index, CHECK_EVERY).await;
        } else if let Err(why) = switch_on(own, joined, env, failure).await {
            own.unbegun.get_or_init(|| why.to_string());
            break;
        }
    }
}

/// What the task remembers between two looks at the disk.
#[derive(Default)]
struct DiskWatch {
    calls: Calls,
    /// The blocking part of a look, while it runs.
    looking: tokio::task::JoinSet<bool>,
    /// The number of the look at which the files are checked next.
    next_check: u64,
    patience: Patience,
    /// Consecutive looks at which the journal could not write at all.
    stuck_looks: u32,
    schedule: Schedule,
}

impl DiskWatch {
    /// Fails a journal whose disk hangs or is stuck, and starts the checks that are due. `look`
    /// counts the looks.
    fn look(&mut self, own: &Arc<NodeJournal>, journal: Journal, joined: &Joined, look: u64) {
        let state = joined.log.state();
        if self.calls.has_hung(&journal) {
            journal.fail(&format!("its disk has not answered for {} s", HUNG_AFTER.as_secs()));
        }
        self.stuck_looks =
            if journal.blocked() == Some(Blocked::Log) { self.stuck_looks + 1 } else { 0 };
        if self.stuck_looks >= STUCK_LOOKS_MAX
            && state.view().placement().can_do_without(joined.node)
            && has_to_end(joined)
        {
            journal.fail("its disk has no room even to hand the partitions over");
        }
        self.schedule.step(own, &journal, look, state.view().placement().copies);
        // Only one check runs at a time, so that a hung disk does not pile up blocked threads.
        self.looking.try_join_next();
        if self.looking.is_empty() {
            let is_due = look >= self.next_check;
            self.next_check = if is_due { look + LOOKS_PER_CHECK } else { self.next_check };
            let own = Arc::clone(own);
            let symbols = state.symbols_len();
            self.looking.spawn_blocking(move || {
                journal.look_at_space();
                is_due && own.check_files(symbols)
            });
        }
    }
}

/// Decides whether ticks wait for room, and again with each entry of the log while the disk is
/// full: another member may have become able to take copies. It never ends.
async fn follow_room(own: &NodeJournal, joined: &Joined, patience: &mut Patience, env: &dyn Env) {
    let state = joined.log.state();
    for step in 0..=u64::MAX {
        let index = state.index();
        if let Some(journal) = own.journal.get().filter(|it| step == 0 || it.space().is_full) {
            report::expect_room(journal, joined, patience, env.now());
        }
        wait::for_change(state, index, LOOK_EVERY).await;
    }
}

/// Gives the running shards a journal. Their first checkpoints have the ticks that they have.
async fn switch_on(
    own: &Arc<NodeJournal>,
    joined: &Joined,
    env: &Arc<dyn Env>,
    failure: &NodeFailure,
) -> Result<(), SwitchError> {
    let bits = joined.log.state().view().placement().bits;
    let this = Arc::clone(own);
    let setup = own.setup(&joined.log, joined.cluster, bits);
    let opened = tokio::task::spawn_blocking(move || {
        let empty = (0..this.shards).map(|_| Recovered::default()).collect();
        this.begin(&this.location.find(&this.name)?, &setup, empty)
    });
    let parts = opened.await??;
    let split = |Parts { recorder, writer, syncer, checkpointer, .. }| {
        (recorder, Workers { writer, syncer, checkpointer })
    };
    let (recorders, by_shard): (Vec<_>, Vec<_>) = parts.into_iter().map(split).unzip();
    let journal = own.journal.get().ok_or(SwitchError::NotOpen)?;
    let by_shard = own.with_witnesses(by_shard, env);
    let started = own.workers.start(journal, by_shard, &joined.shards, env, failure);
    started.map_err(SwitchError::Thread)?;
    for (port, recorder) in joined.shards.iter().zip(recorders) {
        if !port.send(ShardCommand::Journal(Box::new(recorder))) {
            return Err(SwitchError::NotTaken);
        }
    }
    Ok(())
}

fn has_to_end(joined: &Joined) -> bool {
    let view = joined.log.state().view();
    let is_heard = |node| {
        let member = view.placement().member(node);
        member.is_some_and(|member| member.takes_part() && !joined.opinions.suspects(member))
    };
    let broken = Broken::Journal { is_heard: &is_heard };
    reaction(broken, view.placement(), joined.node) == Reaction::End
}

/// The calls to the disk that were running at the last look, and for how many looks. A clock would
/// also count the time for which the whole process was paused.
#[derive(Default)]
struct Calls(Vec<RunningCall>);

#[derive(Clone, Default)]
struct RunningCall {
    call: Option<u64>,
    looks: u32,
}

impl Calls {
    fn has_hung(&mut self, journal: &Journal) -> bool {
        let calls = journal.calls();
        self.0.resize(calls.len(), RunningCall::default());
        for (known, call) in self.0.iter_mut().zip(calls) {
            known.looks = if call.is_some() && known.call == call { known.looks + 1 } else { 0 };
            known.call = call;
        }
        self.0.iter().any(|known| LOOK_EVERY * known.looks >= HUNG_AFTER)
    }
}
