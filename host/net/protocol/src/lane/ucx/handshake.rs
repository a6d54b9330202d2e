//! Opens a lane over UCX through its side channel, and proves that it works in both directions.
//! UCX also accepts operations for a peer that it cannot reach, and reports that late or never.

use super::supervisor::Guard;
use super::{Listed, Note, Notes};
use crate::lane::open::OPEN_WITHIN;
use crate::real::random_128;
use core::time::Duration;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout};
use zepto_rpc::SideChannel;
use zepto_transport::mailbox::{LaneReceiver, LaneSender};
use zepto_transport::ucx::{Paired, Path, UcxAddress};
use zepto_transport::{AnyTransport, LaneError, LaneSpec, Receiver, Sender, TransportError, Ucx};

/// Time for the peer's first lines to arrive when a lane opens, and for its last ones when it
/// closes. It is short, because ticks wait while a lane opens.
pub(super) const ARRIVE_WITHIN: Duration = Duration::from_secs(2);

/// Why UCX does not carry a lane.
#[derive(Clone, Debug, Serialize, Deserialize, thiserror::Error)]
pub enum Failure {
    /// The path fails, and may come back.
    #[error("{0}")]
    Path(String),
    /// Another attempt with the same process would not help.
    #[error("{0}")]
    Lasting(String),
    /// The side channel has ended, or is silent. That says nothing about UCX.
    #[error("{0}")]
    Gone(String),
}

impl From<LaneError> for Failure {
    fn from(error: LaneError) -> Self {
        use TransportError::{NoAddress, NoRdma, Unreachable};
        match error {
            LaneError::Transport(error) if !matches!(error, NoAddress | NoRdma | Unreachable) => {
                Self::Path(error.to_string())
            }
            error => Self::Lasting(error.to_string()),
        }
    }
}

/// An end of a lane that has opened.
pub struct Open<E> {
    end: E,
    pub(super) guard: Guard,
}

impl Open<Sender<Paired>> {
    /// Returns the sender for the thread that owns the lane.
    pub fn finish(self, listed: Listed) -> LaneSender<AnyTransport> {
        let link = self.guard.path().link(listed.is_client());
        let way = self.guard.path().way_out();
        LaneSender::new(self.end.into_transport(), link)
            .supervised_by(self.guard.listed(listed, way))
    }
}

impl Open<Receiver<Paired>> {
    /// Returns the receiver for the thread that owns the lane.
    pub fn finish(self, listed: Listed) -> LaneReceiver<AnyTransport> {
        let link = self.guard.path().link(listed.is_client());
        let way = self.guard.path().way_in();
        LaneReceiver::new(self.end.into_transport(), link)
            .supervised_by(self.guard.listed(listed, way))
    }
}

/// Opens the sending end. The peer calls [`open_receiver`].
///
/// # Errors
/// Why either end has failed.
pub async fn open_sender(
    ucx: Ucx,
    side: SideChannel,
    slots: u32,
) -> Result<Open<Sender<Paired>>, Failure> {
    let mut this = Handshake::new(ucx, side);
    let opened = async {
        let spec = LaneSpec { nonce: random_128(), slots };
        let (offer, own) = this.blocking(move |paired| Sender::offer(paired, spec)).await?;
        this.notes.send(&Note::Offer { nonce: spec.nonce, slots: own.0 });
        let Note::Accept { credit } = this.next().await? else { return Err(unexpected()) };
        let mut end = this.blocking(|paired| offer.complete(paired, UcxAddress(credit))).await?;
        this.exchange_grants().await?;
        end.open()?;
        let path = this.prove(Path::new(end.region(), end.remote()), || end.open()).await?;
        Ok((end, path))
    };
    let opened = opened.await;
    this.conclude(opened)
}

/// Opens the receiving end. The peer calls [`open_sender`].
///
/// # Errors
/// Why either end has failed.
pub async fn open_receiver(
    ucx: Ucx,
    side: SideChannel,
    slots: u32,
) -> Result<Open<Receiver<Paired>>, Failure> {
    let mut this = Handshake::new(ucx, side);
    let opened = async {
        let Note::Offer { nonce, slots: address } = this.next().await? else {
            return Err(unexpected());
        };
        let address = UcxAddress(address);
        let spec = LaneSpec { nonce, slots };
        let (mut end, own) =
            this.blocking(move |paired| Receiver::accept(paired, address, spec)).await?;
        this.notes.send(&Note::Accept { credit: own.0 });
        this.exchange_grants().await?;
        end.open()?;
        let path = this.prove(Path::new(end.region(), end.remote()), || end.open()).await?;
        Ok((end, path))
    };
    let opened = opened.await;
    this.conclude(opened)
}

pub(super) fn unexpected() -> Failure {
    Failure::Lasting("the peer has sent an unexpected note".into())
}

/// Drives a worker, whose own thread may be away, until `is_done` holds.
pub(super) async fn drive(ucx: &Ucx, mut is_done: impl FnMut() -> bool) {
    let began = Instant::now();
    loop {
        ucx.help();
        if is_done() {
            return;
        }
        sleep((began.elapsed() / 16).max(Duration::from_millis(1))).await;
    }
}

struct Handshake {
    ucx: Ucx,
    paired: Paired,
    notes: Notes,
}

impl Handshake {
    fn new(ucx: Ucx, side: SideChannel) -> Self {
        Self { paired: Paired::new(ucx.clone()), ucx, notes: Notes(side) }
    }

    /// Runs a step that takes memory or connects.
    async fn blocking<T: Send + 'static>(
        &mut self,
        step: impl FnOnce(&Paired) -> Result<T, LaneError> + Send + 'static,
    ) -> Result<T, Failure> {
        let paired = self.paired.clone();
        let done = tokio::task::spawn_blocking(move || step(&paired)).await;
        Ok(done.map_err(|error| Failure::Gone(error.to_string()))??)
    }

    async fn next(&mut self) -> Result<Note, Failure> {
        tokio::select! {
            biased;
            note = self.notes.receive() => note,
            _ = timeout(OPEN_WITHIN, drive(&self.ucx, || false)) => {
                Err(Failure::Path("the peer does not complete the lane".into()))
            }
        }
    }

    async fn exchange_grants(&mut self) -> Result<(), Failure> {
        self.notes.send(&Note::Grant(self.paired.take_grant().unwrap_or_default()));
        let Note::Grant(grant) = self.next().await? else { return Err(unexpected()) };
        Ok(self.paired.give_grant(&grant).map_err(LaneError::from)?)
    }

    async fn prove(
        &mut self,
        path: Option<Path>,
        mut is_open: impl FnMut() -> Result<bool, LaneError>,
    ) -> Result<Path, Failure> {
        let path =
            path.ok_or_else(|| Failure::Path("the peer's memory cannot be opened".into()))?;
        let is_decided = || !matches!(is_open(), Ok(false)) || path.has_failed();
        let has_received =
            timeout(ARRIVE_WITHIN, drive(&self.ucx, is_decided)).await.is_ok() && is_open()?;
        self.notes.send(&Note::Arrived(has_received));
        let Note::Arrived(has_delivered) = self.next().await? else { return Err(unexpected()) };
        // UCX pairs the endpoints of two workers in the order of their creation. If an end replaced
        // a working endpoint, it would always be one ahead of the other end.
        if !has_delivered {
            path.abort();
        }
        (has_received && has_delivered)
            .then_some(path)
            .ok_or_else(|| Failure::Path("nothing arrives".into()))
    }

    fn conclude<E>(self, opened: Result<(E, Path), Failure>) -> Result<Open<E>, Failure> {
        let Self { ucx, mut notes, .. } = self;
        let (end, path) =
            opened.inspect_err(|failure| notes.send(&Note::Failed(failure.clone())))?;
        Ok(Open { end, guard: Guard::start(ucx, path, notes) })
    }
}
