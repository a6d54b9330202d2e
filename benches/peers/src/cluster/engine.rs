//! The two measurements of every system: maximum throughput, and latency at a fixed rate.
//!
//! A [`Publisher`] takes ticks without waiting, and reports later which of them are acknowledged.
//! The fixed rate is an open loop: a tick is due by the clock, whatever happened to earlier ticks.
//! Latency counts from when a tick was due.

use crate::failure::{Context as _, Failure, Result, check_interrupted, fail};
use crate::percentiles::Percentiles;
use clap::ValueEnum;
use rustix::thread::set_current_timer_slack;
use std::num::NonZeroU64;
use std::sync::Barrier;
use std::thread;
use std::time::{Duration, Instant};

/// Ticks that are handed over between two polls of the acknowledgements.
const BURST: u64 = 4096;
/// Ticks that each publisher sends before the measurement, to open connections and lanes.
const WARM_UP: u64 = 5_000;
/// Time without an acknowledgement after which a measurement fails.
const STALLED_AFTER: Duration = Duration::from_secs(10);
/// Longest sleep of a producer that has nothing to hand over.
const SLEEP_MAX: Duration = Duration::from_millis(10);

/// One producer of one system.
pub trait Publisher: Send {
    /// Takes a tick. False if there is no room at the moment.
    fn offer(&mut self, number: u64) -> Result<bool>;

    /// Sends the ticks that were taken, and records acknowledgements in the ledger, without
    /// waiting. True if anything was sent or acknowledged.
    fn poll(&mut self, ledger: &mut Ledger) -> Result<bool>;

    /// Sleeps until an acknowledgement arrives, at most for `within`.
    fn sleep(&mut self, within: Duration) -> Result<()>;
}

/// What a producer at a fixed rate does while no tick is due and nothing is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Idle {
    /// Sleeps until the next tick is due or an acknowledgement arrives
    Blocks,
    /// The same, but zepto's producer sleeps on its descriptor, and so never spins or yields first
    Sleeps,
    /// Yields its core, and polls again
    Yields,
    /// Polls again at once
    Hogs,
}

/// The acknowledged ticks, and their latency.
#[derive(Default)]
pub struct Ledger {
    acknowledged: u64,
    trace: Option<Trace>,
}

struct Trace {
    begun: Instant,
    pace: Pace,
    /// Nanoseconds from when each tick was due until its acknowledgement.
    latencies: Vec<u64>,
}

impl Ledger {
    /// Counts acknowledged ticks whose numbers are unknown.
    #[inline]
    pub fn count(&mut self, ticks: u64) {
        self.acknowledged += ticks;
    }

    /// Counts an acknowledged tick, and records its latency.
    #[inline]
    pub fn acknowledge(&mut self, number: u64) {
        self.acknowledged += 1;
        if let Some(trace) = &mut self.trace {
            let latency = trace.begun.elapsed().saturating_sub(trace.pace.due(number));
            if let Some(place) = trace.latencies.get_mut(number as usize) {
                *place = latency.as_nanos() as u64;
            }
        }
    }
}

/// The size of a throughput measurement.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    /// Maximum number of ticks, over all producers.
    pub ticks: u64,
    /// Sending ends after this time at the latest.
    pub within: Duration,
}

/// A fixed rate of one producer.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// Ticks per second.
    pub rate: u64,
    /// Duration of the measurement.
    pub lasts: Duration,
    /// What the producer does between ticks.
    pub idle: Idle,
}

impl Pace {
    /// Number of ticks in the measurement.
    pub fn ticks(self) -> u64 {
        (self.rate as f64 * self.lasts.as_secs_f64()) as u64
    }

    /// When a tick is due, from the start of the measurement.
    fn due(self, number: u64) -> Duration {
        Duration::from_nanos(number * 1_000_000_000 / self.rate)
    }
}

/// The result of a throughput measurement.
#[derive(Clone, Copy, Debug)]
pub struct Flow {
    /// Number of acknowledged ticks, including the warm-up.
    pub ticks: u64,
    /// Ticks per second after the warm-up, until the last tick was acknowledged.
    pub per_second: f64,
}

/// Measures the maximum throughput, with a thread for each publisher.
pub fn flat_out<P: Publisher>(publishers: Vec<P>, load: Load) -> Result<Flow> {
    let share = (load.ticks / publishers.len().max(1) as u64).max(1);
    let count = publishers.len() as u64;
    let start = Barrier::new(publishers.len());
    let runs: Vec<Result<Run>> = thread::scope(|scope| {
        let start = &start;
        let one = |mut publisher: P| {
            move || {
                let warm = send(&mut publisher, WARM_UP, Duration::MAX);
                // Wait even after a failure, otherwise the other threads would wait forever.
                start.wait();
                warm.and_then(|_| send(&mut publisher, share, load.within))
            }
        };
        let threads: Vec<_> = publishers.into_iter().map(|p| scope.spawn(one(p))).collect();
        let joined = threads.into_iter().map(|thread| thread.join());
        joined.map(|run| run.unwrap_or_else(|_| fail("a producer's thread panicked"))).collect()
    });
    let runs: Vec<Run> = runs.into_iter().collect::<Result<_>>()?;
    let begun = runs.iter().map(|run| run.begun).min();
    let ended = runs.iter().map(|r| r.ended).max();
    let (Some(begun), Some(ended)) = (begun, ended) else { return fail("there is no producer") };
    let ticks: u64 = runs.iter().map(|run| run.ticks).sum();
    let per_second = ticks as f64 / ended.duration_since(begun).as_secs_f64();
    Ok(Flow { ticks: ticks + WARM_UP * count, per_second })
}

struct Run {
    ticks: u64,
    begun: Instant,
    ended: Instant,
}

/// Sends up to `ticks` ticks within a time, and waits until all of them are acknowledged.
fn send<P: Publisher>(publisher: &mut P, ticks: u64, within: Duration) -> Result<Run> {
    let begun = Instant::now();
    let mut ledger = Ledger::default();
    let mut sent = 0;
    let mut until = ticks;
    let mut stall = StallCheck::new();
    loop {
        let burst = until.min(sent + BURST);
        let before = sent;
        while sent < burst && publisher.offer(sent)? {
            sent += 1;
        }
        let moved = publisher.poll(&mut ledger)?;
        if until == ticks && begun.elapsed() > within {
            until = sent;
        }
        if sent == until && ledger.acknowledged >= sent {
            return Ok(Run { ticks: sent, begun, ended: Instant::now() });
        }
        stall.check(&ledger)?;
        if !moved && sent == before {
            publisher.sleep(SLEEP_MAX)?;
        }
    }
}

/// Measures the latency of a publisher at a fixed rate. Also returns the number of ticks sent.
/// Every tick is sent, however late, so a system that falls behind shows it in its latency.
pub fn paced<P: Publisher>(publisher: &mut P, pace: Pace) -> Result<(Percentiles, u64)> {
    // By default the kernel ends a sleep up to 50 us late. Servers would inherit the setting, so it
    // is made in a thread of its own.
    let on_time = || {
        set_current_timer_slack(Some(NonZeroU64::MIN)).doing("the timer slack")?;
        send(publisher, WARM_UP, Duration::MAX)?;
        send_on_time(publisher, pace)
    };
    let latencies = thread::scope(|scope| scope.spawn(on_time).join());
    let latencies = latencies.unwrap_or_else(|_| fail("the producer's thread panicked"))?;
    Ok((Percentiles::of(latencies), pace.ticks() + WARM_UP))
}

fn send_on_time<P: Publisher>(publisher: &mut P, pace: Pace) -> Result<Vec<u64>> {
    let total = pace.ticks();
    // Not zeros, so that the pages are there before the measurement.
    let latencies = vec![u64::MAX; total as usize];
    let begun = Instant::now();
    let mut ledger = Ledger { acknowledged: 0, trace: Some(Trace { begun, pace, latencies }) };
    let mut sent = 0;
    let mut stall = StallCheck::new();
    while ledger.acknowledged < total {
        let now = begun.elapsed();
        let before = sent;
        while sent < total && pace.due(sent) <= now && publisher.offer(sent)? {
            sent += 1;
        }
        let moved = publisher.poll(&mut ledger)? || sent > before;
        stall.check(&ledger)?;
        match pace.idle {
            _ if moved => {}
            Idle::Hogs => std::hint::spin_loop(),
            Idle::Yields => thread::yield_now(),
            Idle::Blocks | Idle::Sleeps => {
                // A tick that was due and found no room waits for an acknowledgement, too.
                let next = Some(pace.due(sent)).filter(|due| sent < total && *due > now);
                let within = next.map_or(SLEEP_MAX, |due| due.saturating_sub(begun.elapsed()));
                if !within.is_zero() {
                    publisher.sleep(within)?;
                    // What woke the producer counts before the next ticks are sent.
                    publisher.poll(&mut ledger)?;
                }
            }
        }
    }
    let latencies = ledger.trace.map(|trace| trace.latencies).unwrap_or_default();
    if latencies.contains(&u64::MAX) {
        fail("a tick was acknowledged twice")
    } else {
        Ok(latencies)
    }
}

/// Ends a measurement without acknowledgements.
struct StallCheck {
    acknowledged: u64,
    since: Instant,
    checks: u32,
}

impl StallCheck {
    fn new() -> Self {
        Self { acknowledged: 0, since: Instant::now(), checks: 0 }
    }

    #[inline]
    fn check(&mut self, ledger: &Ledger) -> Result<()> {
        self.checks = self.checks.wrapping_add(1);
        if !self.checks.is_multiple_of(64) {
            return Ok(());
        }
        check_interrupted()?;
        if ledger.acknowledged != self.acknowledged {
            (self.acknowledged, self.since) = (ledger.acknowledged, Instant::now());
        } else if self.since.elapsed() > STALLED_AFTER {
            let seconds = STALLED_AFTER.as_secs();
            return Err(Failure(format!("nothing was acknowledged for {seconds} s")));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Acknowledges every tick at the next poll, up to `window` ticks at a time.
    struct Echo {
        open: Vec<u64>,
        window: usize,
    }

    impl Publisher for Echo {
        fn offer(&mut self, number: u64) -> Result<bool> {
            let room = self.open.len() < self.window;
            if room {
                self.open.push(number);
            }
            Ok(room)
        }

        fn poll(&mut self, ledger: &mut Ledger) -> Result<bool> {
            let moved = !self.open.is_empty();
            if moved {
                self.open.drain(..).for_each(|number| ledger.acknowledge(number));
            }
            Ok(moved)
        }

        fn sleep(&mut self, within: Duration) -> Result<()> {
            thread::sleep(within.min(Duration::from_millis(1)));
            Ok(())
        }
    }

    fn echo() -> Echo {
        Echo { open: Vec::new(), window: 100 }
    }

    #[test]
    fn flat_out_counts_every_tick_once() {
        let load = Load { ticks: 30_000, within: Duration::from_secs(60) };
        let flow = flat_out(vec![echo(), echo(), echo()], load).unwrap();
        assert_eq!(flow.ticks, 30_000 + 3 * WARM_UP);
    }

    #[test]
    fn latency_counts_from_when_a_tick_was_due() {
        /// Takes a millisecond for each tick of the measurement.
        struct Slow(Echo, u64);
        impl Publisher for Slow {
            fn offer(&mut self, number: u64) -> Result<bool> {
                let is_taken = self.0.offer(number)?;
                self.1 += u64::from(is_taken);
                thread::sleep(Duration::from_millis((self.1 > WARM_UP).into()));
                Ok(is_taken)
            }
            fn poll(&mut self, ledger: &mut Ledger) -> Result<bool> {
                self.0.poll(ledger)
            }
            fn sleep(&mut self, within: Duration) -> Result<()> {
                self.0.sleep(within)
            }
        }
        for idle in [Idle::Blocks, Idle::Yields, Idle::Hogs] {
            let pace = Pace { rate: 10_000, lasts: Duration::from_millis(10), idle };
            let mut slow = Slow(Echo { open: Vec::new(), window: 1 }, 0);
            let (Percentiles([p50, ..]), sent) = paced(&mut slow, pace).unwrap();
            assert_eq!((sent, slow.1), (100 + WARM_UP, sent));
            assert!(p50 >= 45_000.0, "the 51st tick is due after 5 ms, and taken after 51 ms");
        }
    }
}
