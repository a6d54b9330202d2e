//! Questions to a plugin. Each gets one reply, or an error when its time is over.

use super::live::{Live, Outcome};
use super::{MS, Manager, OpenQuestion};
use crate::instance::Fault;
use crate::runner::Delivery;
use core::time::Duration;
use std::sync::Arc;
use tokio::sync::oneshot;
use zepto_abi::plugin::PluginStatus;
use zepto_core::env::Env;
use zepto_core::limits::{PLUGIN_QUESTIONS_MAX, PLUGIN_REPLY_MS};
use zepto_core::time::Nanos;

/// The reason why a question has no reply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoReply {
    /// The plugin refused, or failed.
    #[error("{why}")]
    Refused {
        /// Its status.
        status: i32,
        /// Its reason.
        why: String,
        /// The message that came with the refusal, or nothing.
        bytes: Vec<u8>,
    },
    /// It does not know this question.
    #[error("{0}")]
    Unsupported(String),
    /// It did not reply in time.
    #[error("no reply within {PLUGIN_REPLY_MS} ms")]
    Late,
    /// It is not running.
    #[error("the plugin is not running")]
    Down,
    /// It is not running, because of this fault.
    #[error("the plugin is not running: {0}")]
    Ended(String),
    /// Too many questions are open.
    #[error("{PLUGIN_QUESTIONS_MAX} questions wait for a reply; ask again later")]
    Busy,
}

/// The channel for the reply to a question.
pub(super) type Reply = oneshot::Sender<Result<Vec<u8>, NoReply>>;

impl Manager {
    /// Asks a question. The reply may come with a later event.
    pub(super) async fn ask(&mut self, delivery: Delivery, reply: Reply) {
        let Some(live) = &mut self.live else { return drop(reply.send(Err(self.why_down()))) };
        let outcome = match live.deliver(delivery).await {
            Ok(outcome) => outcome,
            Err(fault) => {
                self.fault(&fault).await;
                return drop(reply.send(Err(NoReply::Ended(fault.to_string()))));
            }
        };
        let Some(token) = outcome.question else { return drop(reply.send(Err(NoReply::Busy))) };
        let status = outcome.status.unwrap_or_default();
        let why = refused(status, &outcome.error, Vec::new());
        let due = Nanos(self.env.now().0 + PLUGIN_REPLY_MS * MS);
        // Register the question first, since the outcome may already have the reply.
        self.questions.insert(token, OpenQuestion { due, reply });
        self.handle_outcome(outcome).await;
        if status < 0
            && let Some(OpenQuestion { reply, .. }) = self.questions.remove(&token)
        {
            // The plugin refused at once.
            self.forget(token).await;
            drop(reply.send(Err(why)));
        }
    }

    /// Why there is no instance.
    fn why_down(&self) -> NoReply {
        let report = self.report.borrow();
        let cause = &report.last_error;
        if cause.is_empty() { NoReply::Down } else { NoReply::Ended(cause.clone()) }
    }

    /// Forgets a question whose reply is no longer expected.
    async fn forget(&self, token: u64) {
        if let Some(live) = &self.live {
            live.forget_question(token).await;
        }
    }

    /// Ends the questions whose time is over.
    pub(super) async fn expire_questions(&mut self, now: Nanos) {
        let late = self.questions.iter().filter(|(_, question)| question.due <= now);
        for token in late.map(|(token, _)| *token).collect::<Vec<_>>() {
            let Some(OpenQuestion { reply, .. }) = self.questions.remove(&token) else { continue };
            self.forget(token).await;
            self.report.send_modify(|report| report.unanswered += 1);
            drop(reply.send(Err(NoReply::Late)));
        }
    }
}

/// Asks an instance, and delivers other events to it until it has replied. The caller has to handle
/// the `outcomes` of all these events.
pub(super) async fn ask_and_wait(
    live: &mut Live,
    env: &Arc<dyn Env>,
    delivery: Delivery,
    until: Nanos,
    outcomes: &mut Vec<Outcome>,
) -> Result<Vec<u8>, NoReply> {
    let ended = |fault: Fault| refused(PluginStatus::Panic.code(), &fault.to_string(), Vec::new());
    let mut outcome = live.deliver(delivery).await.map_err(ended)?;
    let token = outcome.question.ok_or(NoReply::Busy)?;
    let at_once = outcome.status.filter(|status| *status < 0);
    if let Some(status) = at_once {
        let why = refused(status, &outcome.error, Vec::new());
        outcomes.push(outcome);
        live.forget_question(token).await;
        return Err(why);
    }
    loop {
        let place = outcome.replies.iter().position(|reply| reply.token == token);
        let reply = place.map(|place| outcome.replies.remove(place));
        let answer = reply.map(|reply| answer_of(reply.status, &outcome.error, reply.bytes));
        outcomes.push(outcome);
        if let Some(answer) = answer {
            return answer;
        }
        let left = Duration::from_nanos(until.0.saturating_sub(env.now().0));
        let next = tokio::time::timeout(left, live.next(env)).await;
        let Ok(next) = next else {
            live.forget_question(token).await;
            return Err(NoReply::Late);
        };
        outcome = live.deliver(next).await.map_err(ended)?;
    }
}

/// The answer in a reply.
pub(super) fn answer_of(status: i32, own: &str, bytes: Vec<u8>) -> Result<Vec<u8>, NoReply> {
    if status >= 0 { Ok(bytes) } else { Err(refused(status, own, bytes)) }
}

/// The refusal of a plugin, with its own text if there is any.
pub(super) fn refused(status: i32, own: &str, bytes: Vec<u8>) -> NoReply {
    let text = PluginStatus::from_code(status).map_or("an unknown status", PluginStatus::text);
    let text = if own.is_empty() { text.to_owned() } else { own.to_owned() };
    if status == PluginStatus::Unsupported.code() {
        NoReply::Unsupported(text)
    } else {
        NoReply::Refused { status, why: text, bytes }
    }
}
