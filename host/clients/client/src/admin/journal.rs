//! The journals of the members: their state, switching them on, and verifying them.

use super::Operation;
use crate::connection::ask::answer;
use crate::message::{JournalState, JournalStatus, MemberStatus, Request, Response, Verification};
use crate::{Client, ClientError};
use core::time::Duration;
use futures_util::future::join_all;
use zepto_cluster::topology::MemberState;

/// Polling interval for the state of journals.
const POLL_EVERY: Duration = Duration::from_millis(100);

/// The journal of one member.
#[derive(Debug)]
#[non_exhaustive]
pub struct MemberJournal {
    /// The member.
    pub member: MemberStatus,
    /// Its journal, or why that is unknown. It is never `Ok(None)`.
    pub journal: Result<Option<JournalStatus>, ClientError>,
}

impl MemberJournal {
    /// Why the journal takes no ticks, with the name of the member.
    pub fn problem(&self) -> Option<String> {
        let problem = self.journal.as_ref().ok()?.as_ref()?.problem.as_ref()?;
        Some(format!("node {}: {problem}", self.member.name))
    }

    fn is_on(&self) -> bool {
        matches!(&self.journal, Ok(Some(journal)) if journal.state == JournalState::On)
    }
}

impl Client {
    /// The journal of any member. It is never `None`.
    pub async fn journal(&self) -> Result<Option<JournalStatus>, ClientError> {
        let response = self.ask(Request::Journal).await?;
        answer!(response, Response::Journal(journal) => Some(*journal))
    }

    /// Whether the cluster has a journal.
    pub async fn has_journal(&self) -> Result<bool, ClientError> {
        Ok(self.journal().await?.is_some_and(|journal| journal.state != JournalState::Off))
    }

    /// The journals of all members that are not dead.
    pub async fn journals(&self) -> Result<Vec<MemberJournal>, ClientError> {
        let ask = async |member: MemberStatus| MemberJournal {
            journal: self.at(&member.address).journal().await,
            member,
        };
        let mut members = self.status(self.timeout).await?.members;
        members.retain(|member| member.state != MemberState::Dead);
        Ok(join_all(members.into_iter().map(ask)).await)
    }

    /// Asks the member at `address` to read all its journal files and rewrite the damaged ones.
    /// Calls `progress` until the verification ends.
    ///
    /// # Errors
    /// The member does not answer, or has no journal that works.
    pub async fn verify_journal(
        &self,
        address: &str,
        mut progress: impl FnMut(&Verification),
    ) -> Result<Verification, ClientError> {
        let member = self.at(address);
        let mut begins = true;
        loop {
            let response = member.ask(Request::Verify { begins }).await?;
            let found = answer!(response, Response::Verification(found) => *found)?;
            progress(&found);
            if !found.is_running && found.bytes > 0 {
                return Ok(found);
            }
            // Neither running nor finished: the member has restarted, so request a new
            // verification.
            begins = !found.is_running;
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    /// Makes all members keep a journal, for good. It does no harm if they have one. Returns the
    /// index of the entry in the control log; the members then write the ticks that they have.
    ///
    /// ```no_run
    /// # async fn example(client: zepto_client::Client) -> Result<(), zepto_client::ClientError> {
    /// client.switch_journal_on().await?;
    /// client.wait_for_journals(|late| println!("waiting for {} nodes", late.len())).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// As for [`Client::operate`].
    pub async fn switch_journal_on(&self) -> Result<u64, ClientError> {
        self.operate(Operation::JournalOn, self.timeout).await
    }

    /// Waits until the journal of every member that is not dead has all its ticks, and calls
    /// `progress` with the others meanwhile. It also waits while members do not answer, so give it
    /// a timeout.
    ///
    /// # Errors
    /// [`ClientError::Failed`] if the disk of a journal is full or has failed.
    pub async fn wait_for_journals(
        &self,
        mut progress: impl FnMut(&[MemberJournal]),
    ) -> Result<(), ClientError> {
        loop {
            match self.journals().await {
                Err(ClientError::Unreachable(_) | ClientError::Unknown(_)) => {}
                Err(error) => return Err(error),
                Ok(mut late) => {
                    late.retain(|one| !one.is_on());
                    if late.is_empty() {
                        return Ok(());
                    }
                    if let Some(problem) = late.iter().find_map(MemberJournal::problem) {
                        return Err(ClientError::Failed(problem));
                    }
                    progress(&late);
                }
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
    }
}
