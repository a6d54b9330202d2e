//! What the two ends of a paired lane tell each other in their status lines: wakeups, heartbeats,
//! and their end.
//!
//! A message wakes the thread that sleeps on a worker; a put does not. So an end that parks *asks*
//! for one message, and the request holds until that has come. A busy end asks for nothing.
//!
//! A request and a publication may pass each other on the network. So the request wakes the
//! publisher, which answers it if it has published anything since its last answer.

use super::arrivals::Word;
use super::queue::Op;
use super::remote::Mirror;
use super::worker::ChannelHandle;
use super::{ASKED, BEATS, CLOSED, READY, Sent, UcxRegion, UcxRemote, WOKEN, Way, region};
use crate::mailbox::Link;
use crate::shm::now;
use crate::transport::Region;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::fence;
use std::time::{Duration, Instant};

/// How long an end polls for a publication that has passed its request for a wakeup. This is far
/// more than a round trip over RDMA.
const POLL_AFTER_REQUEST: Duration = Duration::from_micros(500);

/// One end's view of both directions of a lane, for any thread. It keeps this end's key valid.
#[derive(Clone)]
pub struct Path {
    out: Arc<ChannelHandle>,
    /// The number of the peer's status line.
    line: usize,
    mirror: Arc<Mirror>,
}

impl Path {
    /// The path of an end; `None` unless its region has opened with the peer's grant.
    pub fn new(region: &UcxRegion, remote: &UcxRemote) -> Option<Self> {
        let out = Arc::clone(region.channel()?);
        let mirror = Arc::clone(&remote.mirror);
        Some(Self { out, line: region.lines(), mirror })
    }

    /// How this end writes.
    pub fn way_out(&self) -> Way {
        self.out.way
    }

    /// How the peer writes, once the lane is open.
    pub fn way_in(&self) -> Way {
        Way::ALL.into_iter().find(|way| *way as u64 + 1 == self.load(READY)).unwrap_or(Way::Puts)
    }

    /// What this end has sent.
    pub fn sent(&self) -> Sent {
        self.out.sent()
    }

    /// Sends a heartbeat, ahead of slots that wait. It never takes mapped memory, because it stands
    /// for the wakeups, too.
    pub fn beat(&self, count: u64) {
        self.out.push(Op::StoreFirst(self.word(BEATS, count)));
    }

    /// The peer's last heartbeat.
    pub fn beats(&self) -> u64 {
        self.load(BEATS)
    }

    /// Ends this end's puts, and tells the peer.
    pub fn close(&self) {
        region::close(&self.out, self.line);
    }

    /// Whether the peer's last put has arrived. Until then, this end must keep its key valid: a put
    /// with a revoked key would break all lanes of the peer to this worker.
    pub fn is_closed(&self) -> bool {
        self.load(CLOSED) != 0
    }

    /// Whether the endpoint has failed, or was aborted.
    pub fn has_failed(&self) -> bool {
        self.out.is_left()
    }

    /// Closes the endpoint with all its lanes. The next lane gets a new one. An endpoint that is
    /// still connecting is not closed.
    pub fn abort(&self) {
        self.out.abort();
    }

    /// The link of this end, once the lane is open. If the peer's thread may be away, and so may
    /// not see a request, this end polls for a short time after each request.
    pub fn link(&self, may_peer_be_away: bool) -> impl Link + use<> {
        let path = self.clone();
        let way_in = self.way_in();
        let is_local = (way_in, self.way_out()) == (Way::Mapped, Way::Mapped);
        UcxLink {
            path,
            way_in,
            is_local,
            may_peer_be_away,
            asked: 0,
            answered: 0,
            owes_wakeup: false,
            polls_until: None,
        }
    }

    fn word(&self, word: usize, value: u64) -> Word {
        Word { line: self.line, word, value }
    }

    fn load(&self, word: usize) -> u64 {
        self.mirror.status().load(word)
    }
}

struct UcxLink {
    path: Path,
    way_in: Way,
    /// Whether stores arrive at once in both directions, so that none can pass another.
    is_local: bool,
    may_peer_be_away: bool,
    /// The last request of this end, and the last one of the peer that it has answered.
    asked: u64,
    answered: u64,
    /// Whether this end has published something for which the peer had no wakeup.
    owes_wakeup: bool,
    /// Until when a publication may arrive that has passed the last request.
    polls_until: Option<Instant>,
}

impl UcxLink {
    fn answer(&mut self) {
        let asked = self.path.load(ASKED);
        if core::mem::replace(&mut self.answered, asked) != asked {
            self.owes_wakeup = false;
            self.path.out.push(Op::Tell(Some(self.path.word(WOKEN, asked))));
        }
    }
}

impl Link for UcxLink {
    fn published(&mut self, _: bool) {
        let out = &self.path.out;
        if out.way != Way::Messages && out.has_news.load(Relaxed) {
            out.has_news.store(false, Relaxed);
            self.owes_wakeup = !self.is_local;
            // Pairs with the fence in `set_parked`.
            fence(SeqCst);
            self.answer();
        }
        // A producer may publish for a long time without a round.
        let out = &self.path.out;
        if out.is_behind.load(Relaxed) {
            out.is_behind.store(false, Relaxed);
            out.worker.help();
        }
    }

    fn receive(&mut self) {
        if self.owes_wakeup {
            self.answer();
        }
    }

    fn set_parked(&mut self, is_parked: bool) {
        if !is_parked || self.way_in == Way::Messages {
            return;
        }
        let path = &self.path;
        let asks = self.path.load(WOKEN) == self.asked;
        if asks {
            self.asked += 1;
            path.out.store(path.word(ASKED, self.asked));
            fence(SeqCst);
            if !self.is_local && path.way_out() != Way::Messages {
                path.out.push(Op::Tell(None));
            }
            if self.may_peer_be_away && !self.is_local {
                self.polls_until = Some(now() + POLL_AFTER_REQUEST);
            }
        }
        self.polls_until.take_if(|until| now() >= *until);
    }

    fn needs_polling(&self) -> bool {
        self.polls_until.is_some()
    }
}
