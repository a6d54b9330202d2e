//! Makes the user's timeout hold. By itself, the client gives up a silent node within seconds.

use core::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use zepto_client::ClientError;

/// Time between two attempts.
const PAUSE: Duration = Duration::from_millis(100);

/// Repeats a call that is harmless to repeat while its error `may_pass`, until `within` is over.
/// The first attempt has all the time that it needs: it may have many answers.
pub(crate) async fn persist<T, F: Future<Output = Result<T, ClientError>>>(
    within: Duration,
    may_pass: impl Fn(&ClientError) -> bool,
    call: impl Fn() -> F,
) -> Result<T, ClientError> {
    let begun = Instant::now();
    let mut result = call().await;
    while result.as_ref().is_err_and(&may_pass) {
        let again = async {
            sleep(PAUSE).await;
            call().await
        };
        let Ok(next) = timeout(within.saturating_sub(begun.elapsed()), again).await else { break };
        result = next;
    }
    result
}
