//! Follows the placement at two members at a time.
//!
//! A member may hang, be stopped, or be cut off from the cluster without knowing it. A client that
//! followed only this member would miss every change. With two members, each change comes from the
//! faster one. A client begins with the member that it is connected to and with a random other one,
//! so that many clients spread over all members.

use crate::ClientError;
use crate::client::{Client, Inner};
use crate::connection::ask::TRY_PAUSES;
use crate::connection::placement::ANSWER_WITHIN;
use crate::real::random;
use crate::task::spawn;
use core::time::Duration;
use std::sync::{Arc, Mutex, Weak};
use tokio::runtime::Handle;
use tokio::time::Instant;
use zepto_core::lock::Lock;

/// Members that are followed at the same time, each by one task.
const FOLLOWED: usize = 2;
/// How long a member may wait before it answers a poll.
const POLL_WAIT: Duration = Duration::from_secs(5);
/// Time for a round over all seeds; the caller's deadline is usually shorter.
const FIRST_WITHIN: Duration = Duration::from_secs(60);

impl Client {
    /// Gets the placement from any seed, and starts the tasks that follow it.
    pub(crate) async fn begin_to_follow(&self) -> Result<(), ClientError> {
        let inner = &self.inner;
        let until = Instant::now() + FIRST_WITHIN;
        let ask = |request| async move { self.ask_any(&request, ANSWER_WITHIN, until).await };
        inner.take(inner.news(Duration::ZERO, ask).await?)?;
        let answered = inner.answered.locked();
        inner.followed.begin(inner.active_members(), &answered, random());
        for task in 0..FOLLOWED {
            spawn(&Handle::current(), follow(Arc::downgrade(inner), task));
        }
        Ok(())
    }
}

/// The address that each task follows.
#[derive(Default)]
pub(crate) struct Followed(Mutex<[Option<String>; FOLLOWED]>);

impl Followed {
    /// Lets the tasks begin with the `connected` address if a member has it, and with members that
    /// the random number `draw` selects.
    fn begin(&self, mut members: Vec<String>, connected: &str, draw: u64) {
        let first = members.iter().position(|member| member == connected);
        let first = first.map(|place| members.remove(place));
        let start = draw as usize % members.len().max(1);
        members.rotate_left(start);
        let mut chosen = first.into_iter().chain(members);
        *self.0.locked() = core::array::from_fn(|_| chosen.next());
    }

    /// Chooses a member that no other task follows: the current one, or the next one if that
    /// failed.
    fn choose(&self, task: usize, addresses: &[String], failed: bool) -> Option<String> {
        let mut followed = self.0.locked();
        let mine = followed[task].take();
        let others = |address: &String| followed.iter().flatten().any(|other| other == address);
        let chosen = next(addresses, mine.as_deref(), failed, others).cloned();
        followed[task].clone_from(&chosen);
        chosen
    }
}

/// The address to follow: `mine` unless it failed or is gone, then the next free one, in a circle.
fn next<'a>(
    addresses: &'a [String],
    mine: Option<&str>,
    failed: bool,
    taken: impl Fn(&String) -> bool,
) -> Option<&'a String> {
    let place = mine.and_then(|mine| addresses.iter().position(|address| address == mine));
    let start = place.map_or(0, |place| place + usize::from(failed));
    let (before, behind) = addresses.split_at(start.min(addresses.len()));
    behind.iter().chain(before).find(|address| !taken(address))
}

/// Follows one member at a time, until the last client handle is dropped.
async fn follow(client: Weak<Inner>, task: usize) {
    let mut failures = 0;
    while let Some(inner) = client.upgrade() {
        let polled = match inner.followed.choose(task, &inner.addresses(), failures > 0) {
            Some(address) => inner.poll_at(&address, POLL_WAIT).await.is_ok(),
            None => false,
        };
        drop(inner);
        if polled {
            failures = 0;
        } else {
            tokio::time::sleep(TRY_PAUSES.pause(failures, random())).await;
            failures = failures.saturating_add(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn tasks_follow_different_members() {
        let followed = Followed::default();
        let three = addresses(&["a", "b", "c"]);
        assert_eq!(followed.choose(0, &three, false).unwrap(), "a");
        assert_eq!(followed.choose(1, &three, true).unwrap(), "b");
        assert_eq!(followed.choose(0, &three, false).unwrap(), "a", "a working member is kept");
        assert_eq!(followed.choose(0, &three, true).unwrap(), "c");
        assert_eq!(
            followed.choose(0, &three, true).unwrap(),
            "a",
            "in a circle, without the other task's"
        );
        let without_a = addresses(&["b", "c"]);
        assert_eq!(followed.choose(0, &without_a, false).unwrap(), "c");
    }

    #[test]
    fn clients_spread_over_all_members() {
        let all = addresses(&["a", "b", "c"]);
        let first = |connected, draw| {
            let followed = Followed::default();
            followed.begin(all.clone(), connected, draw);
            [0, 1].map(|task| followed.choose(task, &all, false).unwrap()).concat()
        };
        assert_eq!([0, 1].map(|draw| first("c", draw)), ["ca", "cb"]);
        assert_eq!([0, 1, 2].map(|draw| first("a name of c", draw)), ["ab", "bc", "ca"]);
    }

    #[test]
    fn only_member_is_tried_again() {
        let followed = Followed::default();
        let one = addresses(&["a"]);
        assert_eq!(followed.choose(0, &one, false).unwrap(), "a");
        assert_eq!(followed.choose(1, &one, false), None);
        assert_eq!(followed.choose(0, &one, true).unwrap(), "a");
        assert_eq!(followed.choose(0, &[], true), None);
    }
}
