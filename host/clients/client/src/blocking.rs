//! The calls of a client for a thread that may block, and that another one can stop.

use crate::producer::sending::{Gauges, STALLED_AFTER};
use crate::{Client, ClientError};
use core::pin::pin;
use core::time::Duration;
use tokio::time::timeout;

/// Time between two checks whether to stop.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// A client, and the gauges that stop its calls. Not for Tokio tasks.
#[derive(Clone, Copy, Debug)]
pub struct Blocking<'a> {
    /// The client.
    pub client: &'a Client,
    /// The gauges.
    pub gauges: &'a Gauges,
}

impl Blocking<'_> {
    /// Fails after [`Gauges::stop`].
    pub fn check(&self) -> Result<(), ClientError> {
        if self.gauges.is_stopped() { Err(ClientError::Failed("stopped".into())) } else { Ok(()) }
    }

    /// Waits for calls of the client.
    pub fn wait<T, E: From<ClientError>>(
        &self,
        calls: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        self.client.inner.runtime.block_on(async {
            let mut calls = pin!(calls);
            loop {
                self.check()?;
                if let Ok(done) = timeout(LOOK_EVERY, &mut calls).await {
                    return done;
                }
            }
        })
    }

    /// Waits for some time.
    pub fn pause(&self, time: Duration) -> Result<(), ClientError> {
        self.wait(async {
            tokio::time::sleep(time).await;
            Ok(())
        })
    }

    /// As [`Self::wait`], for calls that are harmless to repeat. They are repeated while nodes fail
    /// over or start.
    pub fn persist<T>(
        &self,
        calls: impl AsyncFn() -> Result<T, ClientError>,
    ) -> Result<T, ClientError> {
        let client = self.client.within(STALLED_AFTER.max(self.client.timeout));
        self.wait(client.persist(|| calls()))
    }
}
