//! Which member gets a request, and when another one gets it: the one retry policy of all calls.

use crate::ClientError;
use crate::client::{Client, Inner};
use crate::connection::placement::ANSWER_WITHIN;
use crate::message::{Request, Response};
use crate::real::random;
use core::pin::pin;
use core::time::Duration;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::time::{Instant, timeout};
use zepto_cluster::topology::{Member, MemberState};
use zepto_cluster::view::View;
use zepto_core::backoff::Backoff;
use zepto_core::lock::Lock;
use zepto_core::{PartitionId, Refusal};
use zepto_protocol::{ask, ask_living};

/// Time for a member to reach the control log. It may be waiting for a leader that is gone, while
/// another attempt finds the new one.
pub(crate) const LOG_TRY: Duration = Duration::from_millis(700);
/// Remaining time below which no other member is asked.
const TIME_FOR_ANOTHER: Duration = Duration::from_millis(200);
/// A patient call wakes so often. If it wakes much later, the process has stood still.
const WAKE_EVERY: Duration = Duration::from_millis(500);
/// Pauses between attempts.
pub(crate) const TRY_PAUSES: Backoff =
    Backoff { first: Duration::from_millis(50), longest: Duration::from_secs(1) };

/// The value of a response that matches the pattern, or the error for any other response.
macro_rules! answer {
    ($response:expr, $pattern:pat $(if $guard:expr)? => $value:expr) => {
        match $response {
            $pattern $(if $guard)? => Ok($value),
            other => Err(::zepto_protocol::unexpected(&other)),
        }
    };
}
pub(crate) use answer;

/// The error for a request that the cluster cannot fulfil as it is.
pub(crate) fn impossible(text: String) -> ClientError {
    ClientError::Refused { reason: Refusal::Malformed, text }
}

/// Whether another member may do better after this error.
fn is_about_member(error: &ClientError, has_time: bool) -> bool {
    match error {
        // The member has not joined yet. A member that has joined waits until the deadline, and
        // then names the node that is not ready.
        ClientError::Refused { reason: Refusal::NotReady, .. } => has_time,
        ClientError::Unreachable(_)
        | ClientError::Denied(_)
        // During a rolling upgrade, another member may know the request.
        | ClientError::Unsupported(_)
        | ClientError::Unknown(_)
        | ClientError::Refused { reason: Refusal::Draining, .. } => true,
        _ => false,
    }
}

/// Whether the error passes when nodes have started.
fn is_down(error: &ClientError) -> bool {
    matches!(
        error,
        ClientError::Unreachable(_) | ClientError::Refused { reason: Refusal::Offline, .. }
    )
}

pub(crate) fn has_time_for_another(until: Instant) -> bool {
    until.saturating_duration_since(Instant::now()) > TIME_FOR_ANOTHER
}

impl Client {
    /// Sends a request with the timeout of this handle.
    pub(crate) async fn ask(&self, request: Request) -> Result<Response, ClientError> {
        let turns = self.given.as_ref().map_or(1, |given| given.len() as u32);
        self.ask_any(&request, self.timeout, Instant::now() + self.timeout * turns).await
    }

    /// Sends a query about a partition to its owner, which saves a hop. A member that is no longer
    /// the owner forwards it like any other. If the owner fails, or is replaced before it answers,
    /// the other members are asked.
    pub(crate) async fn ask_owner(
        &self,
        request: &Request,
        partition: PartitionId,
        until: Instant,
    ) -> Result<Response, ClientError> {
        let inner = &self.inner;
        let view = self.view();
        let within = until.saturating_duration_since(Instant::now());
        let Some(owner) = inner.connected_owner(&view, partition) else {
            return self.ask_any(request, within, until).await;
        };
        // Beside the only member, there is nobody else to ask.
        let may_skip = view.placement().members.len() > 1;
        tokio::select! {
            biased;
            asked = inner.ask_one(&owner.address, request, within, may_skip) => match asked {
                Err(error) if has_time_for_another(until) && is_about_member(&error, true) => {
                    tracing::debug!(%error, "the owner did not answer");
                }
                done => return done,
            },
            () = inner.until_replaced(owner, partition) => {}
        }
        let mut addresses = inner.by_preference();
        addresses.sort_by_key(|address| *address == owner.address);
        self.ask_in_order(&addresses, request, within, until).await
    }

    /// Asks the addresses in order, for at most `each`, until one gives a final answer, which may
    /// be a refusal. A command goes to the next address only if it was certainly not executed.
    ///
    /// Members stand in for each other, so one that is silent or cannot serve is skipped at once.
    /// An address that the caller has given has all its time, and its refusal counts: the next
    /// address may belong to another cluster.
    pub(crate) async fn ask_any(
        &self,
        request: &Request,
        each: Duration,
        until: Instant,
    ) -> Result<Response, ClientError> {
        if let Some([only]) = self.given.as_deref() {
            return self.inner.ask_one(only, request, each, false).await;
        }
        self.inner.seeds.check(each).await?;
        self.ask_in_order(&self.inner.by_preference(), request, each, until).await
    }

    /// The loop of [`Self::ask_any`]. It is boxed, so that the crates that call the client do not
    /// compile it again.
    #[inline(never)]
    fn ask_in_order<'a>(
        &'a self,
        addresses: &'a [String],
        request: &'a Request,
        each: Duration,
        until: Instant,
    ) -> BoxFuture<'a, Result<Response, ClientError>> {
        Box::pin(async move {
            let why =
                if addresses.is_empty() { "no address to ask" } else { "no time left to ask" };
            let mut last = ClientError::Unreachable(format!("there is {why}"));
            let inner = &self.inner;
            let is_given = self.given.is_some();
            for (address, others) in addresses.iter().zip((0..addresses.len()).rev()) {
                let left = until.saturating_duration_since(Instant::now()).min(each);
                if left.is_zero() {
                    break;
                }
                let asked = inner.ask_one(address, request, left, others > 0 && !is_given).await;
                inner.prefer(address, asked.is_ok());
                let Err(error) = asked else { return asked };
                match error {
                    ClientError::Unknown(_) if request.is_command() => return Err(error),
                    ClientError::Denied(_) if is_given => return Err(error),
                    _ if !is_about_member(&error, has_time_for_another(until) && !is_given) => {
                        return Err(error);
                    }
                    ClientError::Refused { reason: Refusal::NotReady, .. } => last = error,
                    // One member may have executed the request, whatever the others answer.
                    _ if matches!(last, ClientError::Unknown(_)) => {}
                    _ => last = error,
                }
            }
            Err(last)
        })
    }

    /// Asks any member, and repeats the request while the error may be temporary.
    pub(crate) async fn ask_again(
        &self,
        request: &Request,
        each: Duration,
        until: Instant,
    ) -> Result<Response, ClientError> {
        self.repeat_until(until, |until| self.ask_any(request, each, until)).await
    }

    /// Whether this handle takes an error for temporary.
    pub(crate) fn may_pass(&self, error: &ClientError) -> bool {
        error.is_transient() || self.is_patient && is_down(error)
    }

    /// Repeats calls for the timeout of this handle, also while nodes are down or starting.
    pub(crate) async fn persist<T, F: Future<Output = Result<T, ClientError>>>(
        &self,
        calls: impl Fn() -> F,
    ) -> Result<T, ClientError> {
        self.patient().repeat(Instant::now() + self.timeout, calls).await
    }

    /// Repeats calls while their error may be temporary. No attempt begins after `until`. A patient
    /// handle postpones that by the time for which the process has stood still.
    pub(crate) async fn repeat<T, F: Future<Output = Result<T, ClientError>>>(
        &self,
        until: Instant,
        calls: impl Fn() -> F,
    ) -> Result<T, ClientError> {
        self.repeat_until(until, |_| calls()).await
    }

    /// As [`Self::repeat`], for calls that take the current deadline.
    async fn repeat_until<T, F: Future<Output = Result<T, ClientError>>>(
        &self,
        mut until: Instant,
        calls: impl Fn(Instant) -> F,
    ) -> Result<T, ClientError> {
        let mut failures = 0;
        loop {
            let mut attempt = pin!(calls(until));
            let asked = loop {
                if !self.is_patient {
                    break attempt.await;
                }
                let begun = Instant::now();
                let ended = timeout(WAKE_EVERY, &mut attempt).await;
                until += begun.elapsed().saturating_sub(2 * WAKE_EVERY);
                if let Ok(asked) = ended {
                    break asked;
                }
            };
            let left = until.saturating_duration_since(Instant::now());
            match asked {
                Err(error) if self.may_pass(&error) && left > TRY_PAUSES.first => {
                    tracing::debug!(%error, "asking again");
                    tokio::time::sleep(TRY_PAUSES.pause(failures, random()).min(left / 2)).await;
                    failures += 1;
                }
                done => return done,
            }
        }
    }
}

impl Inner {
    /// Asks one address. With `may_skip`, it gives up a silent member early.
    pub(crate) async fn ask_one(
        &self,
        address: &str,
        request: &Request,
        within: Duration,
        may_skip: bool,
    ) -> Result<Response, ClientError> {
        self.forks.check()?;
        let peers = &self.peers;
        let until = Instant::now() + within;
        let is_command = request.is_command();
        // An open connection may lead to a node that has just died or stopped. A command that is
        // sent there has an unknown outcome, and could not go to another node, so a ping is first.
        let (first, time) = if is_command {
            (&Request::Ping, within.min(ANSWER_WITHIN))
        } else {
            (request, within)
        };
        let asked = if may_skip {
            ask_living(peers, address, first, time).await
        } else {
            ask(peers, address, first, time).await
        };
        match asked {
            Ok(_) if is_command => {
                ask(peers, address, request, until.saturating_duration_since(Instant::now())).await
            }
            Err(ClientError::Unknown(_)) if is_command => {
                Err(ClientError::Unreachable(format!("{address} no longer answers")))
            }
            asked => asked,
        }
    }

    /// The owner of a partition, if a connection to it is open. Otherwise one is opened for later
    /// queries, so an owner that this client cannot reach delays none.
    pub(crate) fn connected_owner<'a>(
        &self,
        view: &'a View,
        partition: PartitionId,
    ) -> Option<&'a Member> {
        let owner = view.owner(partition).filter(|owner| owner.takes_part())?;
        let connection = self.peers.get(&owner.address, Duration::ZERO).now_or_never()?;
        connection.is_ok().then_some(owner)
    }

    /// Waits until the view has another owner of the partition, or none that takes part.
    async fn until_replaced(&self, owner: &Member, partition: PartitionId) {
        let is_same = |now: &Member| {
            (now.id, now.incarnation) == (owner.id, owner.incarnation) && now.takes_part()
        };
        let mut index = self.index.subscribe();
        while self.views.load().owner(partition).is_some_and(is_same) {
            if index.changed().await.is_err() {
                return;
            }
        }
    }

    /// All addresses, beginning with the member that answered last.
    fn by_preference(&self) -> Vec<String> {
        let mut addresses = self.addresses();
        let answered = self.answered.locked();
        if let Some(place) = addresses.iter().position(|address| *address == *answered) {
            addresses[..=place].rotate_right(1);
        }
        addresses
    }

    /// Remembers a member that answered, and forgets one that did not.
    fn prefer(&self, address: &str, has_answered: bool) {
        let mut answered = self.answered.locked();
        match (*answered == address, has_answered) {
            (false, true) => address.clone_into(&mut answered),
            (true, false) => answered.clear(),
            _ => {}
        }
    }

    /// The addresses of the active members.
    pub(crate) fn active_members(&self) -> Vec<String> {
        let view = self.views.load();
        let members = view.placement().members.iter();
        let active = members.filter(|member| member.state == MemberState::Active);
        active.map(|member| member.address.clone()).collect()
    }

    /// Active members, then the seeds.
    pub(crate) fn addresses(&self) -> Vec<String> {
        let mut addresses = self.active_members();
        for seed in &self.seeds.addresses {
            if !addresses.contains(seed) {
                addresses.push(seed.clone());
            }
        }
        addresses
    }
}
