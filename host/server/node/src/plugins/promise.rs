//! The promise of a node without a cluster: to wait for one founder, and for no other.

use core::time::Duration;
use std::sync::Mutex;
use tokio::time::Instant;
use zepto_core::lock::Lock;
use zepto_protocol::message::FoundingState;

/// How long a promise is valid unless it is renewed.
const PROMISE: Duration = Duration::from_secs(10);

/// The founding state of this node.
#[derive(Debug, Default)]
pub(crate) struct Founding(Mutex<State>);

#[derive(Debug, Default)]
enum State {
    /// It is not known yet whether the node belongs to a cluster.
    #[default]
    Unknown,
    /// The node belongs to no cluster. It may have promised to wait for a founder.
    Free(Option<(String, Instant)>),
    /// The node founds a cluster, or belongs to one.
    Clustered,
}

impl Founding {
    fn with<R>(&self, act: impl FnOnce(&mut State) -> R) -> R {
        act(&mut self.0.locked())
    }

    /// The node belongs to no cluster: its log is empty and its data directory is new.
    pub fn set_free(&self) {
        self.with(|state| *state = State::Free(None));
    }

    /// The node founds a cluster, or belongs to one.
    pub fn set_clustered(&self) {
        self.with(|state| *state = State::Clustered);
    }

    /// Answers a node, which may be this one. If it claims to be the founder, this node promises to
    /// wait for it, unless another node has this promise.
    pub fn answer(&self, name: &str, claims: bool) -> FoundingState {
        self.with(|state| match state {
            State::Unknown => FoundingState::Unknown,
            State::Clustered => FoundingState::Belongs,
            State::Free(promise) => {
                let now = Instant::now();
                match promise {
                    Some((other, at)) if other != name && now < *at + PROMISE => {
                        FoundingState::Promised { to: other.clone() }
                    }
                    _ => {
                        if claims {
                            *promise = Some((name.to_owned(), now));
                        }
                        FoundingState::Waits
                    }
                }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_one_founder_gets_the_promise() {
        let founding = Founding::default();
        assert_eq!(founding.answer("a", true), FoundingState::Unknown);
        founding.set_free();
        assert_eq!(founding.answer("b", false), FoundingState::Waits, "not a founder");
        assert_eq!(founding.answer("a", true), FoundingState::Waits);
        assert_eq!(founding.answer("b", true), FoundingState::Promised { to: "a".into() });
        assert_eq!(founding.answer("a", true), FoundingState::Waits, "renewed");
        founding.set_clustered();
        assert_eq!(founding.answer("a", true), FoundingState::Belongs);
    }

    #[tokio::test(start_paused = true)]
    async fn promise_expires_without_renewal() {
        let founding = Founding::default();
        founding.set_free();
        assert_eq!(founding.answer("a", true), FoundingState::Waits);
        tokio::time::advance(PROMISE - Duration::from_millis(1)).await;
        assert_eq!(founding.answer("b", true), FoundingState::Promised { to: "a".into() });
        tokio::time::advance(Duration::from_millis(1)).await;
        assert_eq!(founding.answer("b", true), FoundingState::Waits);
        assert_eq!(founding.answer("a", true), FoundingState::Promised { to: "b".into() });
    }
}
