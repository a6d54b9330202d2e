//! Programs that go from stored ticks to live ones.

mod books;
mod positions;

use crate::lanes::connect;
use core::ops::Range;
use tokio::runtime::Runtime;
use zepto_client::market::word::{self, mark};
use zepto_client::{Client, ClientOptions, Kind, Tick, TickProducer};
use zepto_core::hash::mix;
use zepto_tests::harness::data::START_NS;
use zepto_tests::harness::{LONG, SOON, Site};

/// A cluster, and a program that writes to it.
struct Program {
    producer: TickProducer,
    client: Client,
    runtime: Runtime,
    site: Site,
}

impl Program {
    fn with_nodes(nodes: usize) -> Self {
        let site = Site::small(nodes).started();
        let (runtime, client) =
            connect(ClientOptions::new(site.nodes.iter().map(|it| &it.address)));
        Self { producer: client.producer(Default::default()), client, runtime, site }
    }

    /// Sends the rows of [`level`], for which the symbols take turns.
    fn send(&mut self, names: &[String], rows: Range<u64>) {
        self.send_ticks(names, rows.map(level));
    }

    fn send_ticks(&mut self, names: &[String], ticks: impl Iterator<Item = Tick>) {
        let ids = self.producer.symbols(names, SOON).expect("ids");
        for (tick, symbol) in ticks.zip(ids.into_iter().cycle()) {
            self.producer.ingest_wait(&Tick { symbol, ..tick }, LONG).expect("room");
        }
        assert!(self.producer.flush(LONG).refused.is_empty());
    }
}

fn names(numbers: Range<u32>) -> Vec<String> {
    numbers.map(|number| format!("fx:{number}")).collect()
}

/// A change of a level, with its row in the first user word. Fifty rows share a time.
fn level(row: u64) -> Tick {
    let random = mix(row);
    Tick {
        event_time_ns: START_NS + row / 50,
        kind: if random & 1 == 0 { Kind::BID } else { Kind::ASK },
        price: 1 + (random >> 8) as i64 % 40,
        size: (random >> 4) % 4,
        user: [row, word::of(mark::LEVEL, 0, 0)],
        ..Tick::default()
    }
}
