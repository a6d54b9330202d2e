//! Enforces the user's timeout. Without this, the client would give up a silent node within
//! seconds, but let work that has begun wait for a failover.

use crate::errors::is_unavailable;
use core::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use zepto_client::{Client, ClientError};

/// Time between two attempts.
const PAUSE: Duration = Duration::from_millis(100);
/// Time without progress after which the nodes are asked whether they serve.
const ASK_AFTER: Duration = Duration::from_millis(250);

/// Ends work when nodes are silent. Work that is only slow goes on, such as a large deletion.
#[derive(Clone)]
pub(crate) struct Watchdog {
    pub client: Client,
    /// The timeout, if the user has given one.
    pub limit: Option<Duration>,
}

impl Watchdog {
    /// Waits for `calls`, but fails with [`ClientError::Unknown`] once a node is silent for the
    /// limit.
    pub(crate) async fn guard<T>(
        &self,
        calls: impl Future<Output = Result<T, ClientError>>,
    ) -> Result<T, ClientError> {
        tokio::select! {
            biased;
            done = calls => done,
            why = self.silence(|| 0) => Err(ClientError::Unknown(why)),
        }
    }

    /// Returns a message once an owner has not answered for the length of the limit, while
    /// `progress` has not changed. Without a limit, it never returns.
    pub(crate) async fn silence(&self, progress: impl Fn() -> u64) -> String {
        let Some(limit) = self.limit else { return core::future::pending().await };
        loop {
            let before = progress();
            let moved = async {
                while progress() == before {
                    sleep(PAUSE).await;
                }
            };
            let served = async {
                sleep(ASK_AFTER).await;
                let client = self.client.allowing_gaps();
                timeout(limit, retry(Duration::MAX, is_unavailable, || client.cut())).await
            };
            tokio::select! {
                () = moved => {}
                served = served => if served.is_err() {
                    return format!("a node has not answered within the timeout of {limit:?}");
                }
            }
        }
    }
}

/// Repeats a call while its error `is_transient`, until `within` is over. The call must be safe to
/// repeat. The first attempt has no time limit, because it may consist of many requests.
pub(crate) async fn retry<T, F: Future<Output = Result<T, ClientError>>>(
    within: Duration,
    is_transient: impl Fn(&ClientError) -> bool,
    call: impl Fn() -> F,
) -> Result<T, ClientError> {
    let begun = Instant::now();
    let mut result = call().await;
    while result.as_ref().is_err_and(&is_transient) {
        let again = async {
            sleep(PAUSE).await;
            call().await
        };
        let Ok(next) = timeout(within.saturating_sub(begun.elapsed()), again).await else { break };
        result = next;
    }
    result
}
