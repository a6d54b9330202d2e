//! Compares the time until a subscriber has a tick with Redis Streams and NATS.
//!
//! The producer and the subscriber are two threads of this process, so they have the same clock.
//! Both block while they have nothing to do. In every round, each system starts empty.

use super::choice::peer;
use super::latency::RatesArgs;
use super::system::tick;
use super::{nats, redis};
use crate::beside;
use crate::compare::Settings;
use crate::failure::{Context as _, Result, check_interrupted, fail};
use crate::machine::{self, Disturbance};
use crate::nodes::{ANSWER_WITHIN, Nodes, NodesArgs};
use crate::percentiles::{Percentiles, Table};
use clap::Args;
use rustix::thread::set_current_timer_slack;
use std::num::NonZeroU64;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};
use zepto_client::scan::Symbols;
use zepto_client::subscriber::Event;
use zepto_client::{ProducerOptions, Subscriber, SubscriberOptions, TickProducer};
use zepto_core::slot::tick_of;

/// Number of symbols, which take turns.
pub const SYMBOLS: u64 = 10_000;
/// Ticks per second while every symbol gets its first tick, which is not measured.
const WARM_UP_RATE: u64 = 50_000;
/// Time for a system to finish its start.
const SETTLE_FOR: Duration = Duration::from_secs(1);

/// Compare the time until a subscriber has a tick with Redis Streams and NATS
#[derive(Args, Clone, Debug)]
pub struct DeliveryArgs {
    #[command(flatten)]
    paces: RatesArgs,
    /// Seconds of each measurement
    #[arg(long, value_name = "S", default_value = "1", value_parser = machine::seconds)]
    seconds: Duration,
    #[command(flatten)]
    nodes: NodesArgs,
}

/// The side of a system that sends ticks.
pub trait Sender: Send {
    /// Takes the tick with this number.
    fn offer(&mut self, number: u64) -> Result<()>;

    /// Sends what was offered, and reads answers. Blocks at most for this time.
    fn rest(&mut self, within: Duration) -> Result<()>;

    /// The numbers of the ticks that were acknowledged since the last call, and when.
    fn acknowledged(&mut self) -> Vec<(u64, Instant)> {
        Vec::new()
    }
}

/// The side of a system that is subscribed to all symbols.
pub trait Receiver: Send {
    /// Blocks until there are ticks, and adds their numbers. Fails if none come.
    fn receive(&mut self, numbers: &mut Vec<u64>) -> Result<()>;
}

/// A measurement that uses both sides of a running system.
pub type Measure<'a> = &'a mut dyn FnMut(&mut dyn Sender, &mut dyn Receiver) -> Result<()>;

/// The symbol of a tick, below [`SYMBOLS`]. Consecutive ticks are far apart.
pub fn symbol_of(number: u64) -> u64 {
    number * 7919 % SYMBOLS
}

/// Runs the measurements, and prints the figures.
pub fn run(settings: Settings, args: &DeliveryArgs) -> Result<()> {
    let program = args.nodes.prepare()?;
    type Start = fn(&Path, Measure<'_>) -> Result<()>;
    let systems: [(&str, _, Start); 4] = [
        ("zepto, 1 node", Some(program.clone()), |program, measure| ours(program, 1, 1, measure)),
        ("zepto, 3 nodes, 2 copies", Some(program), |program, with| ours(program, 3, 2, with)),
        ("Redis, XREAD BLOCK", peer("redis-server"), redis::deliver),
        ("NATS without JetStream", peer("nats-server"), nats::deliver),
    ];
    let mut table = Table::default();
    let mut disturbance = Disturbance::default();
    for _ in 0..settings.rounds {
        for (name, program, start) in &systems {
            let Some(program) = program else { continue };
            disturbance.look();
            let measured = start(program, &mut |sender, receiver| {
                exchange(sender, receiver, WARM_UP_RATE, SYMBOLS)?;
                thread::sleep(SETTLE_FOR);
                for &rate in &args.paces.rates {
                    let ticks = (args.seconds.as_secs_f64() * rate as f64) as u64;
                    for (from, latency) in exchange(sender, receiver, rate, ticks)? {
                        table.add(&format!("{rate} ticks/s, from {from}"), name, latency);
                    }
                }
                Ok(())
            });
            measured.doing(name)?;
        }
    }
    table.print(settings, "Redis");
    disturbance.print(settings);
    Ok(())
}

/// Sends ticks at a fixed rate. Returns the latencies, with the moments that they count from.
fn exchange(
    sender: &mut dyn Sender,
    receiver: &mut dyn Receiver,
    rate: u64,
    ticks: u64,
) -> Result<Vec<(&'static str, Percentiles)>> {
    let (sent, received) = thread::scope(|scope| {
        let receiving = scope.spawn(|| receive(receiver, ticks));
        let sent = scope.spawn(move || {
            let sent = send(sender, rate, ticks)?;
            while !receiving.is_finished() {
                sender.rest(Duration::from_millis(1))?;
            }
            let received = receiving.join().unwrap_or_else(|_| fail("the subscriber panicked"));
            Ok(((sent, sender.acknowledged()), received?))
        });
        sent.join().unwrap_or_else(|_| fail("the producer panicked"))
    })?;
    // A subscriber can have a tick before its producer has the acknowledgement: that counts as 0.
    let since = |moments: Vec<(u64, Instant)>| {
        let of_this = |(number, moment): (u64, Instant)| {
            Some(received.get(number as usize)?.saturating_duration_since(moment).as_nanos() as u64)
        };
        Percentiles::of(moments.into_iter().filter_map(of_this).collect())
    };
    let (sent, acknowledged) = sent;
    let mut latencies = vec![("the send", since(sent))];
    if !acknowledged.is_empty() {
        if acknowledged.len() as u64 != ticks {
            return fail(format!("{} of {ticks} ticks were acknowledged", acknowledged.len()));
        }
        latencies.push(("the acknowledgement", since(acknowledged)));
    }
    Ok(latencies)
}

fn send(sender: &mut dyn Sender, rate: u64, ticks: u64) -> Result<Vec<(u64, Instant)>> {
    set_current_timer_slack(Some(NonZeroU64::MIN)).doing("the timer slack")?;
    // Filled, so that the pages are there before the measurement.
    let mut sent = vec![(0, Instant::now()); ticks as usize];
    let begun = Instant::now();
    for (number, sent) in (0..).zip(&mut sent) {
        let due = begun + Duration::from_nanos(number * 1_000_000_000 / rate);
        while let Some(within) = due.checked_duration_since(Instant::now()) {
            check_interrupted()?;
            sender.rest(within)?;
        }
        *sent = (number, Instant::now());
        sender.offer(number)?;
    }
    Ok(sent)
}

/// When each tick arrived. Fails unless each arrives once.
fn receive(receiver: &mut dyn Receiver, ticks: u64) -> Result<Vec<Instant>> {
    let mut moments = vec![None; ticks as usize];
    let mut numbers = Vec::new();
    let mut count = 0;
    while count < ticks {
        receiver.receive(&mut numbers)?;
        let now = Instant::now();
        for number in numbers.drain(..) {
            match moments.get_mut(number as usize) {
                Some(moment @ None) => *moment = Some(now),
                _ => return fail(format!("tick {number} arrived twice, or was never sent")),
            }
            count += 1;
        }
    }
    Ok(moments.into_iter().flatten().collect())
}

fn ours(program: &Path, nodes: usize, copies: u8, measure: Measure<'_>) -> Result<()> {
    let nodes = beside::cluster(program, nodes, copies)?;
    let (client, runtime) = nodes.with_runtime()?;
    let names: Vec<String> = (0..SYMBOLS).map(|number| format!("symbol-{number}")).collect();
    let mut sender = Producer::new(&nodes, &names)?;
    let options = SubscriberOptions::of(Symbols::Named(names));
    measure(&mut sender, &mut runtime.block_on(client.subscriber(options)).doing("subscribing")?)
}

struct Producer {
    producer: TickProducer,
    ids: Vec<u32>,
    /// Ticks of all measurements, so that event times grow.
    sent: u64,
    acknowledged: Arc<Mutex<Vec<(u64, Instant)>>>,
}

impl Producer {
    fn new(nodes: &Nodes, names: &[String]) -> Result<Self> {
        let mut producer = nodes.client()?.producer(ProducerOptions::default());
        let ids = producer.symbols(names, ANSWER_WITHIN).doing("the symbols")?;
        let acknowledged = Arc::<Mutex<Vec<_>>>::default();
        let observed = Arc::clone(&acknowledged);
        producer.observe(Box::new(move |slot| {
            let entry = (tick_of(slot).user[0], Instant::now());
            observed.lock().unwrap_or_else(PoisonError::into_inner).push(entry);
        }));
        Ok(Self { producer, ids, sent: 0, acknowledged })
    }
}

impl Sender for Producer {
    fn offer(&mut self, number: u64) -> Result<()> {
        let mut tick = tick(self.ids[symbol_of(number) as usize], number);
        self.sent += 1;
        tick.event_time_ns = self.sent;
        self.producer.ingest_wait(&tick, ANSWER_WITHIN).doing("a tick")
    }

    fn rest(&mut self, within: Duration) -> Result<()> {
        self.producer.wait(within);
        Ok(())
    }

    fn acknowledged(&mut self) -> Vec<(u64, Instant)> {
        self.producer.flush(ANSWER_WITHIN);
        self.acknowledged.lock().unwrap_or_else(PoisonError::into_inner).drain(..).collect()
    }
}

impl Receiver for Subscriber {
    fn receive(&mut self, numbers: &mut Vec<u64>) -> Result<()> {
        match self.wait(ANSWER_WITHIN) {
            Some(Event::Ticks) => numbers.extend(self.ticks().iter().map(|tick| tick.user[0])),
            other => return fail(format!("the subscriber got {other:?} instead of ticks")),
        }
        Ok(())
    }
}
