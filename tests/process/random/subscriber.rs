//! A program that subscribes to all ticks from the first one on, and stays through all operations.

use super::account::Ticks;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tokio::runtime::{Builder, Runtime};
use zepto_client::scan::{Selection, Symbols};
use zepto_client::subscriber::{Event, GapReason};
use zepto_client::{Client, ClientError, SubscriberOptions};
use zepto_core::Tick;
use zepto_core::hash::partition_of;
use zepto_tests::harness::data::{Trade, UNIT};
use zepto_tests::harness::{SOON, Site};

/// What has arrived.
#[derive(Default)]
struct Received {
    /// By symbol: the ticks since its partition last began again.
    ticks: BTreeMap<u32, Vec<Trade>>,
    /// A loss that was reported since the last check.
    loss: Option<String>,
    /// Why ticks do not arrive just now.
    interruption: Option<String>,
    /// The first event that must never come.
    fault: Option<String>,
}

impl Received {
    fn take(&mut self, event: Event, ticks: &[Tick], bits: u8) {
        match event {
            Event::Ticks => ticks.iter().for_each(|tick| self.add(tick)),
            Event::Gap(gap) if gap.reason == GapReason::Lost => {
                self.ticks.retain(|symbol, _| partition_of(0, *symbol, bits).0 != gap.partition);
                self.loss = Some(gap.to_string());
            }
            Event::Gap(gap) => drop(self.fault.get_or_insert(format!("no retention, but {gap}"))),
            Event::Interrupted(why) => self.interruption = Some(why),
            Event::Resumed => self.interruption = None,
            Event::Denied(why) => drop(self.fault.get_or_insert(why)),
            _ => {}
        }
    }

    fn add(&mut self, tick: &Tick) {
        let trades = self.ticks.entry(tick.symbol).or_default();
        if let Some((last_ns, ..)) = trades.last().filter(|last| last.0 >= tick.event_time_ns) {
            self.fault.get_or_insert_with(|| format!("{tick:?} after the time {last_ns}"));
        }
        trades.push(trade(tick));
    }
}

fn trade(tick: &Tick) -> Trade {
    (tick.event_time_ns, tick.price.cast_unsigned() / UNIT, tick.size / UNIT)
}

/// The program. Dropping it ends it.
pub struct Subscriber {
    client: Client,
    received: Arc<Mutex<Received>>,
    runtime: Runtime,
}

impl Subscriber {
    /// Subscribes at a cluster with 2^`bits` partitions.
    pub fn new(site: &Site, bits: u8) -> Self {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.expect("a runtime");
        let seeds = crate::access::options(site, "watcher");
        let client = runtime.block_on(Client::connect(seeds, SOON)).expect("a client");
        let mut client = client.allowing_gaps();
        if site.ucx.is_some() {
            client = runtime.block_on(client.over_ucx()).expect("UCX");
        }
        let options = SubscriberOptions { from_ns: Some(0), ..SubscriberOptions::of(Symbols::All) };
        let mut subscriber = runtime.block_on(client.subscriber(options)).expect("a subscriber");
        let received = Arc::<Mutex<Received>>::default();
        let shared = Arc::clone(&received);
        runtime.spawn(async move {
            loop {
                let event = subscriber.next().await;
                shared.lock().expect("no panic").take(event, subscriber.ticks(), bits);
            }
        });
        Self { client, received, runtime }
    }

    /// The ticks that have arrived and were not reported as lost, or why that is not final.
    #[track_caller]
    pub fn ticks(&self) -> Result<Ticks, String> {
        let received = self.received.lock().expect("no panic");
        let ticks = received.ticks.clone();
        let fault = received.fault.clone();
        let interruption = received.interruption.clone();
        drop(received);
        assert_eq!(fault, None, "the subscriber got a wrong event");
        if let Some(why) = interruption {
            return Err(format!("it is interrupted: {why}"));
        }
        let ids: Vec<u32> = ticks.keys().copied().collect();
        let names = self.runtime.block_on(self.client.symbol_names(&ids));
        let names = names.map_err(|error| error.to_string())?.into_iter();
        Ok(names.map(|name| name.expect("an issued id")).zip(ticks.into_values()).collect())
    }

    /// The stored ticks, which its client reads in about twenty splits.
    pub fn ticks_of_splits(&self) -> Result<Ticks, ClientError> {
        self.runtime.block_on(async {
            let whole = self.client.scan(Selection::of(Symbols::All)).await?;
            let mut ticks = Ticks::new();
            for split in whole.splits(whole.count().await? / 16).await? {
                let mut scan = self.client.scan_split(split).await?;
                while let Some(block) = scan.next_block().await? {
                    for (name, tick) in block.ticks() {
                        ticks.entry(name.into()).or_default().push(trade(&tick));
                    }
                }
            }
            Ok(ticks)
        })
    }

    /// A loss that was reported since the last call.
    pub fn take_loss(&self) -> Option<String> {
        self.received.lock().expect("no panic").loss.take()
    }
}
