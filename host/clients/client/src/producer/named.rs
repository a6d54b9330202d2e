//! Producers with a name, which store each tick once also across a crash of their program.

use crate::connection::ask::{LOG_TRY, TRY_PAUSES, answer, impossible};
use crate::message::{Request, Response};
use crate::producer::IngestError;
use crate::real::random;
use crate::{Client, ClientError, Durability, ProducerOptions, Refusal, TickProducer};
use core::time::Duration;
use tokio::time::{Instant, sleep};
use zepto_cluster::topology::Placement;
use zepto_cluster::topology::writers::{NamedWriter, Scope, WriterStep};

/// Time after which a position that is not kept yet causes a warning.
const WARN_AFTER: Duration = Duration::from_secs(60);

/// A name that the cluster knows.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
#[non_exhaustive]
pub struct ProducerName {
    /// The name.
    pub name: String,
    /// The position at which its next producer would continue.
    pub position: u64,
    /// The session in which the position counts; zero for a name without sessions.
    pub session: u64,
    /// The identity that has the name; `None` if only holders of the cluster secret have used it.
    pub identity: Option<String>,
}

impl ProducerName {
    fn of(NamedWriter { writer, session, identity }: NamedWriter) -> Option<Self> {
        let Scope::Name(name) = writer.scope else { return None };
        Some(Self { name, position: writer.position, session, identity })
    }
}

impl Client {
    /// Opens the producer with a name, and fences an earlier one. Send the ticks that your source
    /// has after [`TickProducer::position`]: **the same ones as before, in the same order**. Owners
    /// compare those that they have, and refuse others with [`Refusal::Mismatch`].
    ///
    /// The first refused tick ends the producer. Open it again to go on.
    ///
    /// ```no_run
    /// # use zepto_client::*;
    /// # fn example(runtime: tokio::runtime::Runtime, client: Client, source: &[Tick])
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// let minute = std::time::Duration::from_secs(60);
    /// let opening = client.named_producer("itch", Durability::Replicated, Default::default());
    /// let mut producer = runtime.block_on(opening)?;
    /// for (tick, position) in source.iter().zip(1..).skip(producer.position() as usize) {
    ///     producer.ingest_wait(tick, minute)?;
    ///     producer.mark(position)?;
    ///     producer.poll();
    /// }
    /// producer.commit(minute)?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// [`ClientError::Unsupported`] if the cluster has no journal.
    /// [`Durability::Memory`] and [`ProducerOptions::feed`] are refused. So is a name whose
    /// position follows ticks that the cluster has lost, until an operator clears the loss.
    pub async fn named_producer(
        &self,
        name: &str,
        durability: Durability,
        options: ProducerOptions,
    ) -> Result<TickProducer, ClientError> {
        self.named_producer_in_session(name, 0, durability, options).await
    }

    /// As [`Self::named_producer`], for a source whose positions start again, such as an exchange
    /// on each trading day. `session` rises with each new start, as the date `20270104` does. In a
    /// later session than the name has, the position is zero and all ticks are new. That ends the
    /// earlier session for good, so send all of it first: [`Self::producer_names`] tells how far it
    /// got. A name without sessions is in session zero.
    ///
    /// # Errors
    /// As for [`Self::named_producer`]. An earlier session than the name has is refused.
    pub async fn named_producer_in_session(
        &self,
        name: &str,
        session: u64,
        durability: Durability,
        options: ProducerOptions,
    ) -> Result<TickProducer, ClientError> {
        if durability == Durability::Memory || options.feed.is_some() || self.given.is_some() {
            return Err(impossible(
                "a producer with a name needs the durability \"replicated\" or \"synced\", no \
                 position of a feed, and a client that follows the cluster"
                    .into(),
            ));
        }
        let patient = self.patient();
        let until = Instant::now() + self.timeout;
        let left = || until.saturating_duration_since(Instant::now());
        patient.update_view(left()).await?;
        self.check_journal("a producer with a name").await?;
        let scope = Scope::Name(name.into());
        let take = |seen| match session {
            0 => WriterStep::Take { scope: scope.clone(), seen },
            _ => WriterStep::TakeInSession { scope: scope.clone(), seen, session },
        };
        // A partition that gets its first owner later would seem to have lost ticks.
        let is_placed = |now: &Placement| now.assignments.iter().all(|it| it.owner().is_some());
        self.wait_until("an owner for each partition", left(), is_placed).await?;
        let holder = random();
        let (writer, numbers) = loop {
            let seen = patient.held_at(&scope, until).await?.unwrap_or_default();
            if let Some(held) = patient.step(holder, take(seen), until).await? {
                break held;
            }
        };
        self.wait_until("the newest placement", left(), |now| now.index >= writer.token.0).await?;
        let mut named = self.new_producer(durability, options);
        named.producer.continue_named(&writer, &numbers);
        Ok(named)
    }

    /// Checks that a producer can have a name in this cluster.
    #[doc(hidden)]
    pub async fn check_producer_name(&self, name: &str) -> Result<(), ClientError> {
        Scope::Name(name.into()).check().map_err(|why| impossible(why.to_string()))?;
        self.check_journal("a producer with a name").await
    }

    /// The names of producers, in order.
    ///
    /// # Errors
    /// The control log cannot be reached.
    pub async fn producer_names(&self) -> Result<Vec<ProducerName>, ClientError> {
        let until = Instant::now() + self.timeout;
        let response = self.ask_again(&Request::ProducerNames, LOG_TRY, until).await?;
        let all = answer!(response, Response::ProducerNames(all) => all)?;
        let mut names: Vec<_> = all.into_iter().filter_map(ProducerName::of).collect();
        names.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(names)
    }

    /// Forgets a name, and fences its producer. Its ticks stay, and the next producer with the name
    /// begins at position zero. Returns whether the name was known.
    ///
    /// # Errors
    /// As for [`Self::producer_names`].
    pub async fn forget_producer(&self, name: &str) -> Result<bool, ClientError> {
        self.step_name(name, WriterStep::End).await
    }

    /// Gives a name with its position to another identity, which needs the role operator. A running
    /// producer of the earlier identity keeps no further position, and the next one fences it.
    /// Returns whether the name was known.
    ///
    /// # Errors
    /// As for [`Self::producer_names`].
    pub async fn hand_over_producer(
        &self,
        name: &str,
        identity: &str,
    ) -> Result<bool, ClientError> {
        self.step_name(name, WriterStep::HandOver { identity: identity.into() }).await
    }

    /// Carries out a step for the holder of a name. Returns whether there was one.
    async fn step_name(&self, name: &str, step: WriterStep) -> Result<bool, ClientError> {
        let scope = Scope::Name(name.into());
        let until = Instant::now() + self.timeout;
        loop {
            let writers = self.writers(until).await?;
            let Some(writer) = writers.iter().find(|it| it.scope == scope) else {
                return Ok(false);
            };
            // The step of an earlier holder changes nothing. Only `End` leaves no holder itself.
            let held = self.step(writer.holder, step.clone(), until).await?;
            if held.is_some() || step == WriterStep::End {
                return Ok(true);
            }
        }
    }

    /// Repeats a step until the log has decided. Returns the position that it has then.
    pub(crate) async fn keep_position(
        &self,
        holder: u64,
        step: WriterStep,
    ) -> Result<u64, Refusal> {
        loop {
            match self.patient().step(holder, step.clone(), Instant::now() + WARN_AFTER).await {
                Ok(held) => return held.map(|(writer, _)| writer.position).ok_or(Refusal::Fenced),
                Err(error) => {
                    tracing::warn!(%error, "the position of a producer is not kept");
                    if matches!(error, ClientError::Refused { reason: Refusal::Malformed, .. }) {
                        return Err(Refusal::LimitReached);
                    }
                }
            }
            sleep(TRY_PAUSES.longest).await;
        }
    }
}

/// For the producers of [`Client::named_producer`].
impl TickProducer {
    /// The position that the cluster has kept, as of the last call that read acknowledgements. All
    /// ticks before it are synced. Zero for a new name, and without a name.
    pub fn position(&self) -> u64 {
        self.producer.position()
    }

    /// Marks that all ticks of the source up to `position` were ingested. It returns at once, so
    /// call it after each message. While the producer is polled, the cluster saves the latest
    /// marked position every two seconds.
    ///
    /// # Errors
    /// [`IngestError::Position`], or [`IngestError::Refused`] once the producer has ended.
    #[inline]
    pub fn mark(&mut self, position: u64) -> Result<(), IngestError> {
        self.producer.mark(position)
    }

    /// Waits until the cluster has kept the last mark.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the producer has ended, or has taken ticks since that mark.
    /// After [`ClientError::NotReady`], the call may be repeated.
    pub fn commit(&mut self, within: Duration) -> Result<(), ClientError> {
        let mut kept = self.producer.hurry();
        if kept == Err(IngestError::Busy) {
            self.waiting.until(&mut self.producer, within, |producer| {
                kept = producer.hurry();
                kept != Err(IngestError::Busy)
            });
        }
        kept.map_err(|error| match error {
            IngestError::Busy => ClientError::NotReady("the position is not kept yet".into()),
            IngestError::Refused(reason) => {
                let text = match reason {
                    Refusal::Fenced => {
                        "another process has the name of the producer, or it was forgotten; stop"
                    }
                    Refusal::Mismatch => {
                        "the producer has sent other ticks after its position than before; replay \
                         the same ticks in the same order, or use a new name"
                    }
                    _ => "the producer has ended; open it again, and go on from its position",
                };
                ClientError::Refused { reason, text: text.into() }
            }
            _ => impossible(
                "a commit needs a producer with a name, and a mark after its last tick".into(),
            ),
        })
    }

    /// Why the producer accepts no more ticks. [`Refusal::Fenced`] means that another process has
    /// taken its name. [`Refusal::Mismatch`] means that the source replayed different ticks than
    /// before. After any other reason, open the producer again.
    pub fn ended(&self) -> Option<Refusal> {
        self.producer.ended()
    }
}
