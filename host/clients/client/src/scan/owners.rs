//! How a reader reaches owners: directly, or through a member that it can reach.

use crate::connection::ask::{TRY_PAUSES, answer};
use crate::message::{Missing, ReadAnswer, ReadRequest, Request, Response};
use crate::real::random;
use crate::{Client, ClientError, Refusal};
use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use tokio::time::{Instant, sleep_until, timeout_at};
use zepto_cluster::topology::Member;
use zepto_cluster::view::View;
use zepto_core::backoff::Backoff;
use zepto_core::lock::Lock;
use zepto_core::{NodeId, PartitionId};
use zepto_protocol::ask_living;

/// Pauses while the views of a reader and an owner differ, which is usually over in a moment.
const PAUSES: Backoff = Backoff { first: Duration::from_millis(2), longest: TRY_PAUSES.longest };

/// The owners in one view.
#[derive(Clone, Debug)]
pub(crate) struct Owners {
    pub client: Client,
    pub view: Arc<View>,
    /// Those that have answered only through another member.
    distant: Arc<Mutex<BTreeSet<NodeId>>>,
}

/// An owner that has not answered.
#[derive(Debug)]
pub(crate) struct Failed {
    pub node: String,
    pub error: ClientError,
}

impl Failed {
    /// Whether the same owner or a later one may answer.
    pub fn may_pass(&self) -> bool {
        self.error.is_transient() || self.is_silent()
    }

    /// Whether the owner has given no answer at all.
    pub fn is_silent(&self) -> bool {
        use ClientError::{Refused, Unknown, Unreachable};
        matches!(self.error, Unreachable(_) | Unknown(_) | Refused { reason: Refusal::Offline, .. })
    }

    pub fn missing(&self) -> Missing {
        let why = match &self.error {
            ClientError::Refused { text, .. } => text.clone(),
            error => error.to_string(),
        };
        Missing { node: self.node.clone(), why }
    }

    /// The error, with the name of the owner.
    pub fn into_error(self) -> ClientError {
        let text = self.missing().to_string();
        match self.error {
            ClientError::Refused { reason, .. } => ClientError::Refused { reason, text },
            _ if self.is_silent() => ClientError::Refused { reason: Refusal::Offline, text },
            error => error,
        }
    }

    /// An owner whose view differs from that of the reader.
    pub fn moving(owner: &Member, text: String) -> Self {
        let error = ClientError::Refused { reason: Refusal::NotReady, text };
        Self { node: owner.name.clone(), error }
    }
}

/// The owner of a partition, if it runs.
pub(crate) fn running_owner(view: &View, partition: PartitionId) -> Result<&Member, Failed> {
    let (node, text) = match view.owner(partition) {
        Some(owner) if owner.takes_part() => return Ok(owner),
        Some(owner) => {
            (owner.name.as_str(), "its partitions are offline: no other node has an in-sync copy")
        }
        None => (Missing::NOBODY, "some partitions have no owner yet"),
    };
    let error = ClientError::Refused { reason: Refusal::Offline, text: text.into() };
    Err(Failed { node: node.into(), error })
}

impl Owners {
    /// The owners in the view of a client. One that follows no placement asks for it, unless it
    /// has a cut.
    pub async fn of(client: &Client) -> Result<Self, ClientError> {
        let view = match (&client.given, &client.at_cut) {
            (Some(_), Some(at_cut)) => at_cut.view.load_full(),
            (Some(_), None) => Self::fetch(client).await?,
            (None, _) => client.view(),
        };
        Ok(Self { client: client.clone(), view, distant: Arc::default() })
    }

    async fn fetch(client: &Client) -> Result<Arc<View>, ClientError> {
        let placement = client.placement(0, Duration::ZERO).await?;
        placement.check().map_err(|violation| ClientError::Protocol(violation.to_string()))?;
        Ok(Arc::new(View::compile(placement)))
    }

    /// Pauses after a number of failures, at most until the view changes, and takes the new one.
    pub async fn pause(&mut self, failures: u32, until: Instant) {
        let until = until.min(Instant::now() + PAUSES.pause(failures, random()));
        let known = self.view.index();
        if self.client.given.is_none() {
            let mut index = self.client.inner.index.subscribe();
            drop(timeout_at(until, index.wait_for(|index| *index > known)).await);
            self.view = self.client.view();
            return;
        }
        sleep_until(until).await;
        match Self::fetch(&self.client).await {
            Ok(view) if view.index() > known => {
                self.client.at_cut.iter().for_each(|at_cut| at_cut.view.store(Arc::clone(&view)));
                self.view = view;
            }
            Ok(_) => {}
            Err(error) => tracing::debug!(%error, "a scan goes on with its view"),
        }
    }

    /// Asks an owner once.
    pub async fn ask(&self, owner: &Member, request: ReadRequest) -> Result<ReadAnswer, Failed> {
        let client = &self.client;
        let until = Instant::now() + self.client.timeout;
        let failed = |error| Failed { node: owner.name.clone(), error };
        let answer = |response| answer!(response, Response::Read(answer) => answer).map_err(failed);
        let mut direct = None;
        if client.given.is_none() && !self.distant.locked().contains(&owner.id) {
            let request = Request::Read(request.clone());
            match ask_living(&client.inner.peers, &owner.address, &request, client.timeout).await {
                Err(error @ ClientError::Unreachable(_)) => direct = Some(error),
                asked => return answer(asked.map_err(failed)?),
            }
        }
        let asked =
            client.ask_any(&Request::ReadAt(owner.id, request), client.timeout, until).await;
        match asked {
            Ok(_) => self.distant.locked().insert(owner.id),
            Err(_) => self.distant.locked().remove(&owner.id),
        };
        match (asked, direct) {
            // Prefer the error of the direct attempt: the other one names the address of some
            // member instead of the owner's.
            (Err(ClientError::Unreachable(_)), Some(error)) => Err(failed(error)),
            (asked, _) => answer(asked.map_err(failed)?),
        }
    }
}
