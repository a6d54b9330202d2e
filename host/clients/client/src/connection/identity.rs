//! The identity that a client has by its key or certificate.

use crate::connection::ask::{LOG_TRY, answer};
use crate::message::{Request, Response, Role, Whoami};
use crate::{Client, ClientError};

impl Client {
    /// The identity of this client at one node.
    ///
    /// # Errors
    /// [`ClientError::Denied`] if it has none there, or no node answers.
    pub async fn whoami(&self) -> Result<Whoami, ClientError> {
        answer!(self.ask(Request::Whoami(Role::Monitor)).await?, Response::Whoami(it) => *it)
    }

    /// Denies a table that summaries would leave out. It passes if no node answers soon.
    #[doc(hidden)]
    pub async fn check_table(&self, table: u16) -> Result<(), ClientError> {
        if self.inner.seeds.secret.is_some()
            && let Ok(Whoami { name, restriction, .. }) =
                self.within(self.timeout.min(3 * LOG_TRY)).whoami().await
            && !restriction.has_table(table)
        {
            let why = format!("denied: the identity {name:?} lacks the right to table {table}");
            return Err(ClientError::Denied(why));
        }
        Ok(())
    }

    /// Fails early for a job whose later steps a node would deny. It passes if none answers soon.
    #[doc(hidden)]
    pub async fn check_role(&self, needed: Role) -> Result<(), ClientError> {
        if self.inner.seeds.secret.is_none() {
            return Ok(());
        }
        match self.within(3 * LOG_TRY).ask(Request::Whoami(needed)).await {
            Err(denied @ ClientError::Denied(_)) => Err(denied),
            _ => Ok(()),
        }
    }
}
