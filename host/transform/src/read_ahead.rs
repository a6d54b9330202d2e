//! Takes the ticks of a replay in a task of its own, so that they are sorted on one core while a
//! transform runs on another.

use crate::BATCH_TICKS;
use core::num::NonZeroUsize;
use tokio::sync::mpsc;
use zepto_client::market::Replay;
use zepto_client::{ClientError, Tick};

/// The ticks that pass to the reader at a time. Each time may wake a thread.
const TICKS: NonZeroUsize = NonZeroUsize::new(4 * BATCH_TICKS).expect("it is above 0");
/// How many of these wait for the reader.
const WAITING: usize = 8;

/// A replay that runs ahead of its reader. It ends when this is dropped.
#[derive(Debug)]
pub struct ReadAhead(mpsc::Receiver<Result<Option<Vec<Tick>>, ClientError>>);

impl ReadAhead {
    /// Starts the task on the current runtime.
    pub fn start(replay: Replay) -> Self {
        let (sender, receiver) = mpsc::channel(WAITING);
        let mut replay = replay.in_batches_of(TICKS);
        tokio::spawn(async move {
            loop {
                let next = replay.next_ticks().await.map(|ticks| ticks.map(<[Tick]>::to_vec));
                let is_last = !matches!(next, Ok(Some(_)));
                if sender.send(next).await.is_err() || is_last {
                    break;
                }
            }
        });
        Self(receiver)
    }

    /// The next ticks; `None` after the last ones.
    ///
    /// # Errors
    /// Those of [`Replay::next_ticks`].
    pub async fn next_ticks(&mut self) -> Result<Option<Vec<Tick>>, ClientError> {
        let failed = || Err(ClientError::Failed("the replay has failed; read again".into()));
        self.0.recv().await.unwrap_or_else(failed)
    }
}
