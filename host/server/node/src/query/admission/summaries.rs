//! One summary of all symbols at a time.
//!
//! A summary reads every series and asks all replicas, so many at once would hold up ticks and
//! their acknowledgements. Requests that come while a summary is being made share the next one.

use core::future::Future;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use std::sync::{Arc, Mutex};
use zepto_core::lock::Lock;
use zepto_rpc::HandlerError;

type Made<T> = Result<T, HandlerError>;
/// A summary that has not begun yet, and the digest of the partitions that it is about.
type Next<T> = Option<(u64, Shared<BoxFuture<'static, Made<T>>>)>;

/// The summaries that this node makes as an owner, or as a coordinator.
pub struct Summaries<T> {
    next: Arc<Mutex<Next<T>>>,
    /// Held while a summary is made.
    running: Arc<tokio::sync::Mutex<()>>,
}

impl<T> Default for Summaries<T> {
    fn default() -> Self {
        Self { next: Arc::default(), running: Arc::default() }
    }
}

impl<T: Clone + Send + Sync + 'static> Summaries<T> {
    /// Returns a summary that begins after this call. `read` makes it, unless one that has not
    /// begun yet is about the same partitions.
    pub async fn answer<F>(
        &self,
        ownership: u64,
        read: impl FnOnce() -> F + Send + 'static,
    ) -> Made<T>
    where
        F: Future<Output = Made<T>> + Send + 'static,
    {
        let answer = {
            let mut next = self.next.locked();
            match &*next {
                Some((of, answer)) if *of == ownership => answer.clone(),
                _ => {
                    let running = Arc::clone(&self.running);
                    let waiting = Arc::clone(&self.next);
                    // A task, so that it ends even if nobody waits for it any more.
                    let task = tokio::spawn(async move {
                        let _running = running.lock().await;
                        drop(waiting.locked().take());
                        read().await
                    });
                    let failed =
                        |error: tokio::task::JoinError| HandlerError::Unknown(error.to_string());
                    let answer = task.map(move |part| part.map_err(failed)?).boxed().shared();
                    *next = Some((ownership, answer.clone()));
                    answer
                }
            }
        };
        answer.await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::sync::atomic::{AtomicU64, Ordering};
    use core::time::Duration;
    use futures_util::future::join_all;
    use tokio::time::sleep;
    use zepto_protocol::message::PartialResult;
    use zepto_store::query::Summary;

    #[tokio::test(start_paused = true)]
    async fn waiting_requests_share_the_next_summary() {
        let summaries = Summaries::default();
        let made = Arc::new(AtomicU64::new(0));
        let ask = |ownership, at_ms| {
            let summaries = &summaries;
            let made = Arc::clone(&made);
            async move {
                sleep(Duration::from_millis(at_ms)).await;
                let read = move || async move {
                    let number = made.fetch_add(1, Ordering::Relaxed) + 1;
                    sleep(Duration::from_millis(100)).await;
                    Ok(PartialResult::Summaries(vec![(0, number as u32, Summary::default())]))
                };
                match summaries.answer(ownership, read).await {
                    Ok(PartialResult::Summaries(rows)) => rows[0].1,
                    other => panic!("{other:?}"),
                }
            }
        };
        let asked = (0..100).map(|number| ask(7, number));
        let answers = join_all(asked).await;
        assert_eq!((answers[0], &answers[1..]), (1, &[2; 99][..]), "one runs, the others wait");
        let other = join_all([ask(7, 0), ask(7, 1), ask(8, 2), ask(8, 3)]).await;
        assert_eq!(other, [3, 4, 5, 5], "answers about other partitions are not shared");
    }
}
