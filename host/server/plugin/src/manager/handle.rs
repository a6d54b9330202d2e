//! Access to a plugin whose manager runs.

use super::{Command, NoReply, Report};
use crate::runner::Delivery;
use crate::vet::Discovered;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot, watch};

/// Access to a plugin.
#[derive(Clone)]
pub struct Handle {
    /// Commands to its manager.
    pub commands: mpsc::Sender<Command>,
    /// Its latest report.
    pub report: watch::Receiver<Report>,
    /// The nodes that it has found, which may include this one; empty unless it is for discovery.
    pub nodes: watch::Receiver<Arc<Vec<Discovered>>>,
    /// `1 << KIND_*`.
    pub kinds: u32,
    /// Bytes of the largest message that it takes.
    pub message_bytes_max: u64,
}

impl Handle {
    /// Asks the plugin a question.
    ///
    /// # Errors
    /// The reason why there is no reply.
    pub async fn ask(&self, question: Delivery) -> Result<Vec<u8>, NoReply> {
        let (reply, answer) = oneshot::channel();
        self.commands.send(Command::Ask(question, reply)).await.map_err(|_| NoReply::Down)?;
        answer.await.unwrap_or(Err(NoReply::Down))
    }

    /// Gives the plugin an event that needs no reply, unless it has stopped. Returns when the event
    /// was handled.
    pub async fn notify(&self, event: Delivery) {
        if self.commands.send(Command::Deliver(event)).await.is_ok() {
            // Commands are carried out in order.
            self.is_requesting().await;
        }
    }

    /// Whether the plugin waits for the answer to a request or a lookup.
    pub async fn is_requesting(&self) -> bool {
        let (reply, answer) = oneshot::channel();
        self.commands.send(Command::IsRequesting(reply)).await.is_ok()
            && answer.await.unwrap_or(false)
    }
}
