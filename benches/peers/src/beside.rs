//! Measures what a producer notices of other work in the cluster.
//!
//! Each round starts two clusters, one after the other. Both get the same ticks for the same time,
//! but only the first has the other work. Phases of a single cluster would not be equal: its stores
//! take new memory in waves.

use crate::compare::Settings;
use crate::failure::{Context as _, Result, check_interrupted, fail};
use crate::histogram::Histogram;
use crate::nodes::{ANSWER_WITHIN, Nodes, NodesArgs, Setup};
use clap::Args;
use serde_json::json;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use zepto_client::{ProducerOptions, TickProducer};
use zepto_core::{Kind, Tick, slot};

const MEMORY: u64 = 6 << 30;
const SYMBOLS: u32 = 1_000;
/// Time of the first tick.
const START_NS: u64 = 1_700_000_000_000_000_000;
/// Pause of a producer with a fixed rate between two batches.
const PAUSE: Duration = Duration::from_micros(100);
/// Ticks of a batch at full speed.
const BATCH: u64 = 4096;

/// The load beside the other work.
#[derive(Args, Clone, Debug)]
pub struct LoadArgs {
    /// Ticks that three nodes have stored before a measurement under load
    #[arg(long, value_name = "N", default_value_t = 5_000_000)]
    stored: u64,
    /// Ticks per second of the producer in each measurement; 0 is full speed
    #[arg(long, value_name = "N,...", value_delimiter = ',', default_value = "100000,1000000,0")]
    rate: Vec<u64>,
    /// A measurement under load ends with the other work, or after this many ticks
    #[arg(long, value_name = "N", default_value_t = 10_000_000)]
    window: u64,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl LoadArgs {
    /// Pins this process to two cores, and finds the program of the nodes.
    pub fn prepare(&self) -> Result<PathBuf> {
        self.nodes.prepare()
    }

    /// Measures three nodes with two copies at each rate, and prints the figures.
    pub fn measure(
        &self,
        settings: Settings,
        program: &Path,
        name: &str,
        work: Work<'_>,
    ) -> Result<()> {
        for rate in self.rate.iter().map(|rate| (*rate > 0).then_some(*rate)) {
            let rounds = (0..settings.rounds).map(|_| self.round(program, rate, work));
            print(settings, name, rate, &rounds.collect::<Result<Vec<_>>>()?);
        }
        Ok(())
    }

    fn round(&self, program: &Path, rate: Option<u64>, work: Work<'_>) -> Result<Round> {
        let start = || {
            let nodes = cluster(program, 3, 2)?;
            Load::new(&nodes, self.stored).map(|load| (nodes, load))
        };
        let (nodes, mut load) = start()?;
        let (beside, has_ended) = std::thread::scope(|scope| {
            let work = scope.spawn(|| work(&nodes));
            let beside = load.phase(rate, self.window, |_| !work.is_finished());
            let has_ended = work.is_finished();
            work.join().unwrap_or_else(|_| fail("the work beside the producer panicked"))?;
            beside.map(|beside| (beside, has_ended))
        })?;
        drop((load, nodes));
        let (_nodes, mut load) = start()?;
        let alone = load.phase(rate, self.window, |time| time.as_secs_f64() < beside.seconds)?;
        Ok(Round { alone, beside, has_ended })
    }
}

/// The other work.
type Work<'a> = &'a (dyn Fn(&Nodes) -> Result<()> + Sync);

/// Starts nodes that have enough memory for these measurements.
pub fn cluster(program: &Path, nodes: usize, copies: u8) -> Result<Nodes> {
    Nodes::start(Setup::new(program.to_owned(), copies, "default", MEMORY), nodes)
}

/// The name of one of the symbols that the producer uses.
pub fn symbol_name(number: u32) -> String {
    format!("S{}", number % SYMBOLS)
}

/// A price that walks, and other values like those of a market.
pub fn tick(number: u64, symbols: &[u32]) -> Tick {
    let chance = number.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 40;
    let index = (chance % u64::from(SYMBOLS)) as usize;
    let price = 100 + index as i64 + (number / 50_000 % 100) as i64;
    Tick {
        event_time_ns: START_NS + number * 1_000_000 + chance % 1_000_000,
        symbol: symbols[index % symbols.len()],
        kind: Kind::TRADE,
        price: price * 1_000_000_000 + (chance % 100) as i64 * 10_000_000,
        size: (1 + chance % 500) * 1_000_000,
        ..Tick::default()
    }
}

/// Sends the ticks of a new producer, and waits until all are acknowledged.
pub fn store(producer: &mut TickProducer, ticks: impl Iterator<Item = Tick>) -> Result<()> {
    for tick in ticks {
        check_interrupted()?;
        producer.ingest_wait(&tick, ANSWER_WITHIN).doing("the ticks")?;
    }
    match producer.flush(ANSWER_WITHIN) {
        account if account.is_final() && account.refused_total() == 0 => Ok(()),
        account => fail(format!("not all ticks were acknowledged: {account:?}")),
    }
}

/// A producer of trades.
pub struct Load {
    producer: TickProducer,
    symbols: Vec<u32>,
    sent: u64,
}

/// What the producer has seen in one phase.
struct Phase {
    ticks: u64,
    seconds: f64,
    latencies: Histogram,
}

impl Phase {
    fn millions_per_s(&self) -> f64 {
        self.ticks as f64 / self.seconds / 1e6
    }

    fn p99_us(&self) -> f64 {
        self.latencies.percentile(0.99)
    }
}

/// One measurement.
struct Round {
    alone: Phase,
    beside: Phase,
    /// Whether the other work ended while the producer was sending.
    has_ended: bool,
}

impl Load {
    /// A producer that has stored `ticks` ticks already.
    pub fn new(nodes: &Nodes, ticks: u64) -> Result<Self> {
        let (client, runtime) = nodes.with_runtime()?;
        let names: Vec<String> = (0..SYMBOLS).map(symbol_name).collect();
        let symbols =
            runtime.block_on(client.intern(&names, ANSWER_WITHIN)).doing("the symbols")?;
        let mut load =
            Self { producer: client.producer(ProducerOptions::default()), symbols, sent: 0 };
        load.send(ticks, 0)?;
        load.flush()?;
        Ok(load)
    }

    /// Sends `rate` ticks a second, or as many as possible, while `goes_on` accepts the time.
    /// Ends after `most` ticks.
    fn phase(
        &mut self,
        rate: Option<u64>,
        most: u64,
        goes_on: impl Fn(Duration) -> bool,
    ) -> Result<Phase> {
        let begun = Instant::now();
        let latencies = Arc::new(Mutex::new(Histogram::new()));
        let observed = Arc::clone(&latencies);
        self.producer.observe(Box::new(move |tick| {
            let latency = begun.elapsed().as_nanos() as u64 - slot::tick_of(tick).user[0];
            observed.lock().unwrap_or_else(PoisonError::into_inner).add(latency);
        }));
        let mut ticks = 0;
        while ticks < most && goes_on(begun.elapsed()) {
            check_interrupted()?;
            let now = begun.elapsed();
            let due = rate.map_or(BATCH, |rate| (now.as_secs_f64() * rate as f64) as u64 - ticks);
            self.send(due, now.as_nanos() as u64)?;
            ticks += due;
            self.producer.poll();
            if rate.is_some() {
                // Leaves the processor to the nodes.
                std::thread::sleep(PAUSE);
            }
        }
        self.flush()?;
        let latencies = latencies.lock().unwrap_or_else(PoisonError::into_inner).clone();
        Ok(Phase { ticks, seconds: begun.elapsed().as_secs_f64(), latencies })
    }

    fn send(&mut self, ticks: u64, sent_ns: u64) -> Result<()> {
        for number in self.sent..self.sent + ticks {
            let tick = Tick { user: [sent_ns, 0], ..tick(number, &self.symbols) };
            self.producer.ingest_wait(&tick, ANSWER_WITHIN).doing("the ticks")?;
        }
        self.sent += ticks;
        Ok(())
    }

    fn flush(&mut self) -> Result<()> {
        match self.producer.flush(ANSWER_WITHIN) {
            account if account.settled == self.sent => Ok(()),
            account => fail(format!("not all ticks were acknowledged: {account:?}")),
        }
    }
}

/// Prints the medians of some rounds, and the range of their ratios.
fn print(settings: Settings, work: &str, rate: Option<u64>, rounds: &[Round]) {
    let spread = |figure: &dyn Fn(&Round) -> f64| {
        let mut all: Vec<f64> = rounds.iter().map(figure).collect();
        all.sort_by(f64::total_cmp);
        [all[0], all[all.len() / 2], all[all.len() - 1]]
    };
    let [_, seconds, _] = spread(&|round| round.beside.seconds);
    let ended = rounds.iter().filter(|round| round.has_ended).count();
    let load = rate.map_or("full speed".into(), |rate| format!("{rate} ticks/s"));
    let mut text = format!("{work} at {load}: {seconds:.1} s, {ended} of {} ended", rounds.len());
    let mut object = json!({ "work": work, "rate": rate, "seconds": seconds, "ended": ended });
    let mut add = |key: &str, unit: &str, figure: fn(&Phase) -> f64| {
        let [_, alone, _] = spread(&|round| figure(&round.alone));
        let [_, beside, _] = spread(&|round| figure(&round.beside));
        let [least, ratio, most] = spread(&|round| figure(&round.beside) / figure(&round.alone));
        text += &format!("\n  {unit}: {alone:.2} alone, {beside:.2} beside it");
        text += &format!("; ratio {ratio:.2} ({least:.2} to {most:.2})");
        object[key] = json!({ "alone": alone, "beside": beside, "ratios": [least, ratio, most] });
    };
    add("m_per_s", "M ticks/s", Phase::millions_per_s);
    add("p99_us", "p99 in µs", Phase::p99_us);
    println!("{}", if settings.json { object.to_string() } else { text });
}
