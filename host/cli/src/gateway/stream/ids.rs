//! The ids of events. Each stands for the position of a stream after its event.
//!
//! A short position is its own id, so any gateway can continue from it. That of a prefix among
//! thousands of symbols is too long for each event. It gets a number, and this gateway remembers
//! the last ones of each stream, as their differences.

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

use tokio::time::Instant;
use zepto_client::real::random;
use zepto_core::lock::Lock;

/// The longest position that is its own id.
const SHORT_BYTES_MAX: usize = 1024;
/// Bytes of the differences of one stream. They cover some megabytes of its events, which is what
/// the buffers of a connection hold.
const HISTORY_BYTES_MAX: usize = 256 << 10;
/// Time after its end for which the ids of a stream are remembered.
const KEPT_FOR: Duration = Duration::from_mins(10);
/// How the ids begin that are no positions.
const REMEMBERED: &str = "event-";

/// The long positions of all streams.
pub(in crate::gateway) struct Ids {
    /// By the random number of the stream.
    streams: Mutex<BTreeMap<u64, Arc<Mutex<History>>>>,
    /// The most streams that are remembered after their end.
    ended_max: usize,
}

/// The last positions of a stream.
#[derive(Default)]
struct History {
    last: String,
    /// The number of the last one.
    number: u64,
    /// The way back from each position to the one before, the oldest first.
    changes: VecDeque<Change>,
    bytes: usize,
    ended: Option<Instant>,
}

/// The words of an earlier position that differ from those of the next. Dots separate words.
struct Change {
    /// The number of all its words.
    count: usize,
    places: Box<[u32]>,
    words: Box<str>,
}

impl Change {
    fn between(earlier: &str, later: &str) -> Self {
        let mut later = later.split('.');
        let differing =
            (0..).zip(earlier.split('.')).filter(|(_, word)| later.next() != Some(word));
        let (places, words): (Vec<u32>, Vec<&str>) = differing.unzip();
        let count = earlier.split('.').count();
        Self { count, places: places.into(), words: words.join(".").into() }
    }

    fn bytes(&self) -> usize {
        size_of::<Self>() + size_of_val(&*self.places) + self.words.len()
    }
}

impl History {
    /// Takes the next position, and returns its number.
    fn push(&mut self, position: &str) -> u64 {
        let change = Change::between(&self.last, position);
        self.bytes += change.bytes();
        self.changes.push_back(change);
        while let Some(old) = self.changes.pop_front_if(|_| self.bytes > HISTORY_BYTES_MAX) {
            self.bytes -= old.bytes();
        }
        position.clone_into(&mut self.last);
        self.number += 1;
        self.number
    }

    fn get(&self, number: u64) -> Option<String> {
        let back = usize::try_from(self.number.checked_sub(number)?).ok()?;
        if number == 0 || back > self.changes.len() {
            return None;
        }
        let mut words = Vec::from_iter(self.last.split('.'));
        for change in self.changes.iter().rev().take(back) {
            words.resize(change.count, "");
            for (place, word) in change.places.iter().zip(change.words.split('.')) {
                words[*place as usize] = word;
            }
        }
        Some(words.join("."))
    }
}

impl Ids {
    pub(in crate::gateway) fn new(ended_max: usize) -> Self {
        Self { streams: Mutex::default(), ended_max }
    }

    /// The position that an id stands for; `None` if it is not remembered.
    pub(super) fn position(&self, id: &str) -> Option<String> {
        let Some(numbers) = id.strip_prefix(REMEMBERED) else { return Some(id.to_owned()) };
        let (stream, number) = numbers.split_once('-')?;
        let history =
            Arc::clone(self.streams.locked().get(&u64::from_str_radix(stream, 16).ok()?)?);
        history.locked().get(number.parse().ok()?)
    }

    /// Makes room for a further stream, and remembers it.
    fn add(&self, stream: u64) -> Arc<Mutex<History>> {
        let mut streams = self.streams.locked();
        let mut ended =
            Vec::from_iter(streams.iter().filter_map(|(key, it)| Some((it.locked().ended?, *key))));
        ended.sort_unstable();
        for (later, (at, key)) in ended.into_iter().rev().enumerate() {
            if later >= self.ended_max || at.elapsed() > KEPT_FOR {
                streams.remove(&key);
            }
        }
        Arc::clone(streams.entry(stream).or_default())
    }
}

/// Gives the ids of one stream.
pub(super) struct Issuer {
    ids: Arc<Ids>,
    stream: u64,
    /// Set once a position was long.
    history: Option<Arc<Mutex<History>>>,
}

impl Issuer {
    pub(super) fn new(ids: Arc<Ids>) -> Self {
        Self { ids, stream: random(), history: None }
    }

    /// The id of a position.
    pub(super) fn id(&mut self, position: &str) -> String {
        if position.len() <= SHORT_BYTES_MAX {
            return position.to_owned();
        }
        let history = self.history.get_or_insert_with(|| self.ids.add(self.stream));
        format!("{REMEMBERED}{:x}-{}", self.stream, history.locked().push(position))
    }
}

impl Drop for Issuer {
    fn drop(&mut self) {
        if let Some(history) = &self.history {
            history.locked().ended = Some(Instant::now());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn id_gives_exactly_its_position_or_none() {
        let ids = Arc::new(Ids::new(1));
        let mut issuer = Issuer::new(Arc::clone(&ids));
        // The words change at different rates, and their number rises and falls.
        let position = |step: usize| {
            let word = |at: usize| format!("{:x}", 0xfff + step / (1 + at));
            Vec::from_iter((0..300 + step / 9 % 4).map(word)).join(".")
        };
        let issued = Vec::from_iter((0..3000).map(|step| issuer.id(&position(step))));
        let kept = issued.iter().rev().position(|id| ids.position(id).is_none()).unwrap();
        assert!(kept > 1000, "{kept}");
        for (step, id) in issued.iter().enumerate().step_by(37) {
            assert_eq!(ids.position(id), (step >= 3000 - kept).then(|| position(step)));
        }
        let stream = issuer.stream;
        for unknown in [format!("event-{stream:x}-3001"), "event-1-1".into(), "event-".into()] {
            assert_eq!(ids.position(&unknown), None);
        }
        drop(issuer);
        assert!(ids.position(&issued[2999]).is_some());
        (0..3).for_each(|_| drop(Issuer::new(Arc::clone(&ids)).id(&position(0))));
        assert_eq!(ids.position(&issued[2999]), None);
    }
}
