//! An answer that all visitors of a node share for a moment.

use core::time::Duration;
use serde_json::Value;
use tokio::time::Instant;

/// How long all visitors get the same answer.
const SHARED_FOR: Duration = Duration::from_secs(1);

/// The last answer of a route.
#[derive(Debug, Default)]
pub struct Latest(Option<(Instant, String)>);

impl Latest {
    /// The JSON of the last answer if that is new enough, or else of the one that `gather` gives.
    ///
    /// # Errors
    /// That of `gather`.
    pub async fn or<E>(
        &mut self,
        gather: impl Future<Output = Result<Value, E>>,
    ) -> Result<String, E> {
        if let Some((_, text)) = self.0.as_ref().filter(|(at, _)| at.elapsed() < SHARED_FOR) {
            return Ok(text.clone());
        }
        let text = gather.await?.to_string();
        self.0 = Some((Instant::now(), text.clone()));
        Ok(text)
    }
}
