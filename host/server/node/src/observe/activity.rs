//! Samples the counters of the shards, so that the web page can show the last minutes at once.

use super::Observer;
use crate::context::Joined;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use tokio::time::{Instant, sleep};
use zepto_core::lock::Lock;
use zepto_core::refusals::Refusals;
use zepto_protocol::message::{Activity, ActivitySample};

/// Recent samples of the shards' counters, the oldest first.
#[derive(Default)]
pub(super) struct Samples(Mutex<VecDeque<Sample>>);

#[derive(Clone)]
struct Sample {
    at: Instant,
    appended: u64,
    refused: Refusals,
}

impl Sample {
    fn take(joined: &Joined) -> Self {
        let mut sum = Self { at: Instant::now(), appended: 0, refused: Refusals::default() };
        for counters in joined.shards.iter().map(|port| port.counters()) {
            sum.appended += counters.appended;
            sum.refused.merge(&counters.refused_by);
        }
        sum
    }
}

impl Samples {
    /// Takes samples at a fixed interval. Never returns.
    pub async fn run(self: Arc<Self>, joined: Joined) {
        loop {
            self.push(Sample::take(&joined));
            sleep(Activity::SAMPLE_EVERY).await;
        }
    }

    fn push(&self, sample: Sample) {
        let mut all = self.0.locked();
        // The chart ends up to a step before now, and its first step needs an earlier sample.
        if all.len() > Activity::SAMPLES + 2 {
            all.pop_front();
        }
        all.push_back(sample);
    }
}

impl Observer {
    /// The activity up to now.
    pub(crate) fn activity(&self, joined: &Joined) -> Activity {
        let earlier = self.samples.0.locked().clone();
        let now = Sample::take(joined);
        let sample = |it: &Sample| ActivitySample {
            age_ms: (now.at - it.at).as_millis().try_into().unwrap_or(u32::MAX),
            appended: it.appended,
            refused: it.refused.total(),
        };
        let both = now.refused.iter().zip(earlier.front().unwrap_or(&now).refused.iter());
        let refusals = both.map(|((reason, all), (_, old))| (reason, all.saturating_sub(old)));
        Activity {
            samples: earlier.iter().chain([&now]).map(sample).collect(),
            refusals: refusals.filter(|(_, ticks)| *ticks > 0).collect(),
            grants: self.local.plugins.get().map(|all| all.grants()).unwrap_or_default(),
            commit: self.commit.clone(),
        }
    }
}
