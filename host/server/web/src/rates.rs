//! Adds the recent counts of all nodes up to the rates of the cluster.
//!
//! Nodes give the ages of their samples, so their clocks need not agree.

use serde_json::{Value, json};
use std::collections::BTreeMap;
use zepto_client::message::{Activity, ActivitySample};
use zepto_core::{Incarnation, NodeId};

const STEP_MS: i64 = Activity::SAMPLE_EVERY.as_millis() as i64;
const STEPS: i64 = Activity::SAMPLES as i64;

/// The last samples of each process, with the time of their arrival. Those of a process that has
/// ended stay, so that past rates in the chart do not drop.
#[derive(Debug, Default)]
pub(crate) struct Rates(BTreeMap<(NodeId, Incarnation), Received>);

#[derive(Debug)]
struct Received {
    /// When the samples arrived. Their ages count back from this time.
    at_ms: i64,
    samples: Vec<ActivitySample>,
}

impl Rates {
    pub fn insert(
        &mut self,
        node: NodeId,
        incarnation: Incarnation,
        at_ms: i64,
        activity: &Activity,
    ) {
        self.0.retain(|_, earlier| (at_ms - earlier.at_ms).abs() < STEPS * STEP_MS);
        self.0.insert((node, incarnation), Received { at_ms, samples: activity.samples.clone() });
    }

    /// The columns of the chart, up to the last whole step before a time. A step for which no node
    /// has samples has no rate.
    pub fn columns(&self, end_ms: i64) -> Value {
        let last = end_ms / STEP_MS;
        let ends = || (last - STEPS + 1..=last).map(|step| step * STEP_MS);
        let column = |count| Vec::from_iter(ends().map(|end_ms| self.rate(end_ms, count)));
        json!({
            "time": Vec::from_iter(ends().map(|end_ms| end_ms / 1000)),
            "stored": column(|sample| sample.appended),
            "refused": column(|sample| sample.refused),
        })
    }

    /// The share of one process in the last stored rate of [`Self::columns`].
    pub fn last_of(&self, node: NodeId, incarnation: Incarnation, end_ms: i64) -> Option<f64> {
        let Received { at_ms, samples } = self.0.get(&(node, incarnation))?;
        rate(samples, at_ms - end_ms / STEP_MS * STEP_MS, |sample| sample.appended)
    }

    fn rate(&self, end_ms: i64, count: Count) -> Option<f64> {
        let rates = self.0.values().filter_map(|one| rate(&one.samples, one.at_ms - end_ms, count));
        rates.reduce(|sum, rate| sum + rate)
    }
}

type Count = fn(&ActivitySample) -> u64;

/// The rate of one process in the step whose end has this age, if its samples touch that step.
fn rate(samples: &[ActivitySample], age_ms: i64, count: Count) -> Option<f64> {
    let age = |sample: &ActivitySample| i64::from(sample.age_ms);
    let first = samples.partition_point(|it| age(it) > age_ms + STEP_MS).saturating_sub(1);
    let pairs = samples[first..].array_windows().take_while(|[older, _]| age(older) > age_ms);
    let shares = pairs.map(|[older, newer]| {
        let inside_ms = age(older).min(age_ms + STEP_MS) - age(newer).max(age_ms);
        let ticks = count(newer).saturating_sub(count(older));
        ticks as f64 * inside_ms as f64 / (age(older) - age(newer)).max(1) as f64
    });
    shares.reduce(|sum, share| sum + share).map(|ticks| ticks * 1e3 / STEP_MS as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 20 s of a process that stores 1,000 ticks a second.
    fn steady(every_ms: usize) -> Activity {
        let sample =
            |ms: u32| ActivitySample { age_ms: 20_000 - ms, appended: ms.into(), refused: 7 };
        let samples = (0..20_000).step_by(every_ms).chain([20_000]).map(sample).collect();
        Activity { samples, ..Activity::default() }
    }

    #[test]
    fn rates_add_up_across_uneven_samples_and_a_restart() {
        let mut rates = Rates::default();
        rates.insert(NodeId(1), Incarnation(1), 990_000, &steady(2000));
        rates.insert(NodeId(2), Incarnation(1), 1_000_500, &steady(2700));
        rates.insert(NodeId(1), Incarnation(2), 1_016_000, &steady(1900));
        let stored = |end_s: i64| rates.rate(end_s * 1000, |it| it.appended).map(f64::round);
        assert_eq!([972, 990, 994, 1000].map(stored), [1e3, 2e3, 1e3, 2e3].map(Some));
        assert_eq!([970, 1020].map(stored), [None, None]);
        assert_eq!(rates.rate(990_000, |it| it.refused), Some(0.0));
    }
}
