//! The idempotent producer: takes ticks at memory speed, keeps them until they are settled, and
//! sends them again if their partition gets another owner.
//!
//! Every tick is in exactly one place: in a lane, parked here, settled or refused. The [`Account`]
//! has the numbers. Sequences have no gaps within a partition, so an owner stores a tick once
//! however often it is sent.
//!
//! What happens when...
//! * *a lane is full*: `ingest` returns `Busy` and takes nothing.
//! * *an owner refuses with `NotOwner`*: the partition stops. Its ticks are taken out of the lane
//!   in order and wait for a newer view. Other partitions continue.
//! * *the view moves a partition*: new ticks wait until the old lane has settled the earlier ones,
//!   which keeps the order.
//! * *an owner dies*: the unsettled ticks of its lane wait for the next owner of their partition.
//! * *a partition is offline*: its ticks wait here. When too many do, `ingest` returns `Busy`.
//! * *a tick is refused for good*: it is counted with its reason, and so are the ticks that were
//!   sent after it in its partition. Numbering continues from there.
//! * *numbering cannot continue*, because an owner has lost acknowledged ticks or their numbers,
//!   or a lane broke before it had settled numbers that would be used again: the partition
//!   continues under a new producer id, from one. So no number ever means two ticks.
//! * *the producer ends*: it closes if every tick has its answer, and owners may forget it at once.
//! * *a symbol id is newer than all that the producer knows*: see `unconfirmed`.
//! * *the ticks are the rows of a feed*: see `feed`, `pauses` and `displace`, and for a named
//!   producer `marks`.
//!
//! One thread owns the producer. It never blocks and never reads a clock; the client adds
//! deadlines.

mod account;
mod closing;
pub(crate) mod connect;
mod displace;
pub(crate) mod durability;
mod feed;
mod ingest;
#[doc(hidden)]
pub mod lease;
mod marks;
pub(crate) mod named;
mod parked;
mod pauses;
pub(crate) mod positions;
mod refused;
mod resend;
mod rows;
pub mod sending;
pub(crate) mod tick_producer;
mod tickets;
mod unconfirmed;
pub(crate) mod unsynced;
pub(crate) mod waiting;
mod window;

pub use account::Account;
pub use closing::{CLOSE_WITHIN, Unstored};
pub use refused::Refused;
#[doc(hidden)]
pub use rows::RowAccount;
pub use tickets::Outcome;
pub use window::Observer;

use arc_swap::{ArcSwap, Cache};
use core::time::Duration;
use feed::Feed;
use marks::Marks;
use parked::{LanePosition, Parked, Waiting};
use pauses::Pauses;
use rows::RefusedRows;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use tickets::Tickets;
use window::Window;
use zepto_cluster::topology::writers::WriterStep;
use zepto_cluster::view::{Destination, View};
use zepto_core::defect::Defect;
use zepto_core::limits::PARKED_TICKS_MAX;
use zepto_core::slot::{self, Slot};
use zepto_core::time::Nanos;
use zepto_core::{Epoch, Incarnation, PartitionId, ProducerId, Refusal};
use zepto_transport::Transport;
use zepto_transport::mailbox::Opened;

/// Opens lanes for a producer. Must not block.
pub trait Lanes {
    /// The transport of lanes that do not use RPC.
    type Transport: Transport;

    /// Requests a lane, which [`Lanes::poll`] returns later. Repeated requests are harmless.
    fn request(&mut self, to: Destination, incarnation: Incarnation, view: &View);

    /// Returns a lane that was opened, or the destination of one that could not be opened.
    fn poll(&mut self) -> Option<Result<Opened<Self::Transport>, Destination>>;

    /// Asks the cluster how many symbol ids it has issued, because a tick has the id `wanted`.
    fn count_symbols(&mut self, _wanted: u32) {}

    /// Returns the answer to [`Lanes::count_symbols`], once.
    fn poll_symbols(&mut self) -> Option<u32> {
        None
    }

    /// Whether the cluster may have given the symbol ids of this client to other symbols.
    fn are_symbols_void(&self) -> bool {
        false
    }

    /// Notes that an owner of the view with this index has acknowledged ticks.
    fn note_acknowledged(&mut self, _view_index: u64) {}

    /// Asks the cluster to sync its ticks, and then to save the position of a named producer.
    fn keep_position(&mut self, _holder: u64, _step: WriterStep) {}

    /// Returns the answer to [`Lanes::keep_position`], once: the position now in the control log.
    fn poll_position(&mut self) -> Option<Result<u64, Refusal>> {
        None
    }
}

/// Why a tick was not taken. The producer did not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum IngestError {
    /// The window is full. Poll, and try again.
    #[error("busy: the window is full")]
    Busy,
    /// No running member owns the partition, and the producer does not wait for one: it sends a
    /// feed, or its client does not follow the cluster, or has to connect again.
    #[error("the partition is offline")]
    Offline,
    /// The cluster has not issued the symbol id.
    #[error("unknown symbol id")]
    UnknownSymbol,
    /// Kind 255 is reserved for control records.
    #[error("tick kind 255 is reserved")]
    Malformed,
    /// An earlier row of the feed was refused, so the feed ends here. The next feed of the same
    /// input sends that row again.
    #[error("an earlier row was refused: {0}")]
    Refused(Refusal),
    /// A resumed feed must call `pass` for the rows before its position and `ingest` for later
    /// rows. The wrong method was called for this row.
    #[error("the row is on the other side of the feed position")]
    Misplaced,
    /// The producer has no name, or a mark is not above the one before it.
    #[error("a mark needs a producer with a name, and a position above the last one")]
    Position,
}

/// Time between two positions that the cluster keeps of a feed or a named producer.
pub(crate) const KEEP_EVERY: Duration = Duration::from_secs(2);
/// Longest sleep while a lane must be polled, because its answers arrive without a wakeup.
const POLL_EVERY: Duration = Duration::from_micros(50);
/// Longest sleep while ticks wait for a lane that may have to be requested again.
const REQUEST_EVERY: Duration = Duration::from_millis(100);

/// The index of no lane.
const NO_LANE: u16 = u16::MAX;

/// The numbering and the lane of one partition. The fast path reads it for every tick.
#[derive(Clone, Copy)]
struct Stream {
    /// The last sequence that was used.
    sequence: u64,
    /// Index of the producer id to which the sequence belongs.
    producer: u32,
    /// Index of the lane, or [`NO_LANE`] while the partition is stopped.
    lane: u16,
}

impl Stream {
    const STOPPED: Self = Self { sequence: 0, producer: 0, lane: NO_LANE };

    /// First word of the stream's next slot.
    #[inline(always)]
    fn next_word(&self) -> u64 {
        slot::producer_word(self.producer, self.sequence.wrapping_add(1) as u32)
    }

    /// The 64-bit number of a tick that was sent. Its slot has only the low 32 bits.
    fn number(&self, slot: &Slot) -> u64 {
        let last = self.sequence;
        let low = slot::producer_of(slot).1;
        last.wrapping_sub(u64::from((last as u32).wrapping_sub(low)))
    }
}

/// An idempotent producer.
pub struct Producer<L: Lanes> {
    /// The ids under which ticks are sent; lanes carry their indices. The first is the producer's
    /// own id. The others are derived from it, for partitions that had to start again.
    ids: Vec<ProducerId>,
    /// The newest view that the client has published.
    view: Cache<Arc<ArcSwap<View>>, Arc<View>>,
    /// The view by which ticks are routed. It follows `view` in `install`.
    installed: Arc<View>,
    lanes: L,
    /// By lane index. An abandoned lane leaves `None`, which the next lane reuses.
    windows: Vec<Option<Window<L::Transport>>>,
    /// By the view's destination: index of its lane, or [`NO_LANE`].
    lane_of: Vec<u16>,
    /// By partition.
    streams: Vec<Stream>,
    /// Stopped partitions, with their waiting ticks.
    parked: BTreeMap<PartitionId, Parked>,
    /// Ticks for stopped partitions that were taken since the last poll. It never has to grow.
    backlog: Vec<Waiting>,
    /// The number of ticks in `parked` and `backlog`.
    parked_count: usize,
    /// While a lane is polled: partitions that it refused for now, with the first refused index.
    postponed: BTreeMap<PartitionId, u64>,
    /// Symbol ids below this exist.
    symbols: u32,
    /// Symbol ids below this may be ingested without further checks.
    fast_symbols: u32,
    /// While the cluster is asked for its symbols: the last ticket before the question.
    symbols_asked_at: Option<u64>,
    feed: Option<Feed>,
    marks: Option<Box<Marks>>,
    /// Only for a feed whose caller checks it after each pause.
    pauses: Option<Pauses>,
    /// The fencing token with which lanes begin.
    token: Option<Epoch>,
    /// Whether the caller would rather fail than wait for a partition, or go on after a loss.
    sends_whole_input: bool,
    /// The time of the last poll.
    now: Nanos,
    /// The number of polls so far.
    polls: u64,
    account: Account,
    observer: Option<Observer>,
    tickets: Option<Tickets>,
    /// Refused ticks that the program has not fetched, if it wants them.
    refused: Option<VecDeque<Refused>>,
    refused_rows: RefusedRows,
}

impl<L: Lanes> Producer<L> {
    /// Creates a producer that follows the published views. `id` has 64 new random bits.
    pub fn new(id: ProducerId, view: Arc<ArcSwap<View>>, lanes: L) -> Self {
        let installed = view.load_full();
        let partitions = installed.partitions();
        let installed_destinations = installed.destinations().len();
        Self {
            ids: vec![id],
            view: Cache::new(view),
            installed,
            lanes,
            windows: Vec::new(),
            lane_of: vec![NO_LANE; installed_destinations],
            streams: vec![Stream::STOPPED; partitions],
            parked: BTreeMap::new(),
            backlog: Vec::with_capacity(PARKED_TICKS_MAX),
            parked_count: 0,
            postponed: BTreeMap::new(),
            symbols: 0,
            fast_symbols: 0,
            symbols_asked_at: None,
            feed: None,
            marks: None,
            pauses: None,
            token: None,
            sends_whole_input: false,
            now: Nanos(0),
            polls: 0,
            account: Account::default(),
            observer: None,
            tickets: None,
            refused: None,
            refused_rows: RefusedRows::default(),
        }
    }

    /// Sets the fencing token: owners accept ticks only while it is valid. Must be called before a
    /// lane is open.
    pub(crate) fn set_token(&mut self, token: Epoch) {
        debug_assert!(self.windows.is_empty(), "lanes begin with the token");
        self.token = Some(token);
    }

    /// Takes no ticks for offline partitions, so that the caller can name the row and give up.
    pub(crate) fn refuse_offline(&mut self) {
        self.sends_whole_input = true;
    }

    /// Calls `observer` with every acknowledged tick, in the poll that reads the acknowledgement.
    pub fn observe(&mut self, observer: Observer) {
        self.observer = Some(observer);
    }

    /// Remembers the outcomes of single ticks from now on. Must be called before a lane is open.
    pub fn keep_tickets(&mut self) {
        debug_assert!(self.windows.is_empty(), "lanes know of tickets from their first slot on");
        self.tickets = Some(Tickets::new(self.account.accepted));
    }

    /// The ticket of the last tick: the number of ticks taken so far.
    #[inline]
    pub fn last_ticket(&self) -> u64 {
        self.account.accepted
    }

    /// The outcome of a tick, as of the last poll. `Forgotten` without [`Self::keep_tickets`].
    pub fn outcome(&self, ticket: u64) -> Outcome {
        self.tickets.as_ref().map_or(Outcome::Forgotten, |tickets| tickets.outcome(ticket))
    }

    /// The producer's id.
    pub fn id(&self) -> ProducerId {
        self.ids[0]
    }

    /// Symbol ids below `issued` exist: the log has issued them.
    pub fn know_symbols(&mut self, issued: u32) {
        self.symbols = self.symbols.max(issued);
        self.update_fast_path();
    }

    /// Publishes the ticks that were written to the lanes.
    pub fn publish(&mut self) {
        self.windows.iter_mut().flatten().for_each(Window::publish);
    }

    /// Reads acknowledgements and refusals, installs a new view and new lanes, and sends waiting
    /// ticks. Returns how many ticks were settled, refused or sent. `now` is any monotonic clock.
    pub fn poll(&mut self, now: Nanos) -> u64 {
        self.advance_to(now);
        self.polls += 1;
        self.sort_backlog();
        if self.lanes.are_symbols_void() {
            return self.stop_sending();
        }
        let mut work = self.install();
        let settled = self.account.settled;
        if self.unchecked_pauses().is_none() {
            work += self.take_lanes();
        }
        work += self.confirm_symbols();
        for index in 0..self.windows.len() {
            work += self.poll_lane(index);
        }
        self.report_acknowledged(settled, self.installed.index());
        work += self.poll_marks();
        if !self.parked.is_empty() {
            work += self.send_parked();
        }
        self.windows.iter_mut().flatten().for_each(Window::wake);
        work
    }

    /// Records new acknowledgements, so that the next sync can detect if those ticks were lost. The
    /// sender of a whole input checks for losses itself.
    #[inline]
    fn report_acknowledged(&mut self, settled_before: u64, view_index: u64) {
        if self.account.settled > settled_before && !self.sends_whole_input {
            self.lanes.note_acknowledged(view_index);
        }
    }

    /// Shows the receivers of all lanes whether the producer sleeps. After `true`, poll once more.
    pub(crate) fn set_parked(&mut self, is_parked: bool) {
        self.windows.iter_mut().flatten().for_each(|window| window.set_parked(is_parked));
    }

    /// How long the producer may sleep after the last poll before work is due that sends no wakeup.
    pub(crate) fn sleep_max(&self) -> Option<Duration> {
        if self.windows.iter().flatten().any(Window::needs_polling) {
            return Some(POLL_EVERY);
        }
        let retry =
            |parked: &Parked| parked.retry.map(|retry| retry.at).filter(|at| *at > self.now);
        let pause = |parked| retry(parked).map_or(REQUEST_EVERY, |at| at.since(self.now));
        self.parked.values().map(pause).chain(self.next_mark()).min()
    }

    /// What opens the lanes.
    pub(crate) fn lanes(&mut self) -> &mut L {
        &mut self.lanes
    }

    /// Number of ticks that are acknowledged or refused.
    pub(crate) fn answered(&self) -> u64 {
        self.account.settled + self.account.refused.values().sum::<u64>()
    }

    /// What happened to every tick.
    pub fn account(&self) -> Account {
        let in_flight = self.windows.iter().flatten().map(Window::in_flight).sum();
        let parked = self.parked_count as u64;
        let account = Account { in_flight, parked, ..self.account.clone() };
        debug_assert!(account.is_conserved(), "{account:?}");
        account
    }

    /// Asserts the invariants that hold between any two calls. The simulator calls it after each
    /// step.
    ///
    /// * Each window has its own invariants.
    /// * No refusal is half handled: postponed ticks have left their lanes.
    /// * `parked_count` is the number of ticks that wait in stopped partitions.
    /// * Every accepted tick is acknowledged, refused, in a lane or parked.
    ///
    /// # Panics
    /// An invariant does not hold.
    #[doc(hidden)]
    pub fn check(&self) {
        self.windows.iter().flatten().for_each(Window::check);
        assert!(self.postponed.is_empty(), "postponed ticks are left in a lane");
        let parked: usize = self.parked.values().map(|it| it.sent.len() + it.fresh.len()).sum();
        assert_eq!(self.parked_count, parked + self.backlog.len(), "parked ticks are miscounted");
        let account = self.account();
        assert!(account.is_conserved(), "{account:?}");
    }

    /// Number of parked ticks that were never in a lane, and so are certainly not stored.
    pub fn never_sent(&self) -> u64 {
        let fresh: usize = self.parked.values().map(|parked| parked.fresh.len()).sum();
        (fresh + self.backlog.len()) as u64
    }

    /// Whether every accepted tick is acknowledged or refused.
    pub fn is_final(&self) -> bool {
        self.parked_count == 0
            && self.windows.iter().flatten().all(|window| window.in_flight() == 0)
    }

    /// Lets the owners give this producer's places to others, unless it or a successor with its id
    /// may still send a tick again. The producer must take no further tick.
    pub fn close(&mut self) {
        if self.is_final() && (self.feed.is_none() || self.is_feed_kept()) {
            self.windows.iter_mut().flatten().for_each(Window::close);
        }
    }

    /// The view that the producer routes by.
    pub fn view(&self) -> &Arc<View> {
        &self.installed
    }

    /// Installs the published view if it is newer.
    fn install(&mut self) -> u64 {
        let view = self.view.load();
        if view.index() == self.installed.index() && self.streams.len() == view.partitions() {
            return 0;
        }
        if Defect::StaleRoute.planted() && self.installed.index() > 0 {
            return 0;
        }
        let view = Arc::clone(view);
        self.sort_backlog();
        if self.streams.len() != view.partitions() {
            // The first real view: nothing was sent under the empty one.
            self.streams = vec![Stream::STOPPED; view.partitions()];
        }
        if let (0, Some(feed)) = (self.installed.index(), &mut self.feed) {
            feed.begun = Arc::clone(&view);
        }
        let before = core::mem::replace(&mut self.installed, view);
        let settled = self.account.settled;
        for index in 0..self.windows.len() {
            if self.windows[index].as_ref().is_some_and(|window| !self.is_current(window)) {
                self.abandon(index);
            }
        }
        self.report_acknowledged(settled, before.index());
        self.leave_lost_numbers(&before);
        self.redirect_all();
        1
    }

    /// Whether a lane still leads to a destination of the view, in the same incarnation.
    fn is_current(&self, window: &Window<L::Transport>) -> bool {
        let member = self.installed.placement().member(window.to.node);
        let same = member.is_some_and(|member| member.incarnation == window.incarnation);
        same && self.installed.destinations().contains(&window.to)
    }

    /// Assigns every partition to the lane of its destination.
    fn redirect_all(&mut self) {
        let lanes = self.installed.destinations().iter().map(|to| {
            let found = self
                .windows
                .iter()
                .position(|it| it.as_ref().is_some_and(|window| window.to == *to));
            found.map_or(NO_LANE, |index| index as u16)
        });
        self.lane_of = lanes.collect();
        for partition in (0..self.streams.len() as u32).map(PartitionId) {
            self.redirect(partition);
        }
    }

    /// Assigns a partition to the lane of its destination; stops it while its earlier ticks are in
    /// another lane.
    fn redirect(&mut self, partition: PartitionId) {
        let destination = self.installed.destination(partition) as usize;
        let lane = self.lane_of.get(destination).copied().unwrap_or(NO_LANE);
        let assigned = &mut self.streams[partition.0 as usize].lane;
        let old = *assigned;
        if old != NO_LANE && lane != old {
            // The old owner may still receive ticks of the partition, and settles them first.
            let until = self.windows[old as usize]
                .as_ref()
                .map(|window| LanePosition { lane: old, end: window.head() });
            self.parked.entry(partition).or_default().waits_for = until;
            *assigned = NO_LANE;
        } else if old == NO_LANE && !self.parked.contains_key(&partition) && self.feed.is_none() {
            // A feed tells the owner first where its numbers continue, in `send_to_owner`.
            *assigned = lane;
        }
    }

    fn request(&mut self, to: Destination) {
        if let Some(member) = self.installed.placement().member(to.node) {
            self.lanes.request(to, member.incarnation, &self.installed);
        }
    }

    fn has_lane(&self, to: Destination) -> bool {
        self.windows.iter().flatten().any(|window| window.to == to)
    }

    /// Makes windows of the lanes that have opened, and returns their number.
    fn take_lanes(&mut self) -> u64 {
        let mut taken = 0;
        while let Some(opened) = self.lanes.poll() {
            match opened {
                Ok(opened) if !self.has_lane(opened.to) => {
                    let opened = Window::new(opened, self.token, &self.ids, self.tickets.is_some());
                    let Ok(window) = opened else { continue };
                    if !self.is_current(&window) {
                        continue;
                    }
                    match self.windows.iter().position(Option::is_none) {
                        Some(free) => self.windows[free] = Some(window),
                        None => self.windows.push(Some(window)),
                    }
                    taken += 1;
                }
                Ok(_twice) => {}
                // Partitions that wait for this lane request it again.
                Err(_failed) => {}
            }
        }
        if taken > 0 {
            self.redirect_all();
        }
        taken
    }
}
