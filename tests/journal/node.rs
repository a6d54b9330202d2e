//! A node that has only stores and a journal. A test tells it what changes.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;
use zepto_cluster::view::shard_of;
use zepto_core::kinds::KindSet;
use zepto_core::slot::{self, Expired};
use zepto_core::time::Nanos;
use zepto_core::{Epoch, Incarnation, PartitionId, ProducerId, Tick, hash};
use zepto_journal::{Disk, Found, Grain, Journal, JournalError, Parts, Record, Setup};
use zepto_sim::feeder::{symbols, tick_of};
use zepto_sim::journals::disk::{Backup, SimDisk};
use zepto_sim::oracle::Content;
use zepto_sim::rng::Rng;
use zepto_store::{Mask, Retention, RowFilter, Store, StoreConfig, StoreReader};

/// There are 2^bits partitions.
pub const BITS: u8 = 2;

/// What happens to a copy.
#[derive(Clone, Copy, Debug)]
pub enum Change {
    Open,
    Close,
    /// A producer opens a lane.
    Bind(u64),
    /// A producer sends some ticks.
    Ticks(u64, u64),
    /// All ticks are settled.
    Settle,
    /// The copy leads, with this base epoch.
    Lead(u64),
    /// The entry with this index deletes the ticks of the first symbol from an event time on.
    Delete(u64, u64),
    /// A fill begins at this sequence.
    Fill(u64),
    /// The fill brings some rows.
    Rows(u64),
    /// The owner has dropped all rows of the first symbol so far.
    Expire,
    /// The fill ends, with the last number of the first producer.
    Filled(u64),
}

/// What a copy has, without the rows of a fill that has not ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Holding {
    /// The last sequence that was used.
    pub last: u64,
    pub ticks: Vec<Tick>,
    /// The last number of each producer.
    pub numbers: BTreeMap<ProducerId, u64>,
}

#[derive(Clone, Copy)]
pub struct Options {
    /// That of each shard.
    pub retention: Retention,
    pub grain: Grain,
    pub interval: u64,
    /// With history: the bytes that each shard keeps in memory.
    pub hot_bytes: Option<u64>,
}

impl Default for Options {
    fn default() -> Self {
        let grain = Grain { chunk: 8, span: 512 };
        Self { retention: Retention::default(), grain, interval: 1 << 20, hot_bytes: None }
    }
}

pub struct Shard {
    pub store: Store,
    pub reader: StoreReader,
    pub parts: Parts,
}

pub struct Node {
    pub journal: Journal,
    pub shards: Vec<Shard>,
    /// The id of the last tick.
    id: u64,
    now: Nanos,
    /// The next sequence of each fill.
    fills: BTreeMap<PartitionId, u64>,
}

pub fn partitions() -> impl Iterator<Item = PartitionId> {
    (0..1 << BITS).map(PartitionId)
}

/// The files whose names end like this.
pub fn files(disk: &SimDisk, ending: &str) -> Backup {
    disk.backup().into_iter().filter(|(name, _)| name.ends_with(ending)).collect()
}

/// Flips a bit in a byte of a file.
pub fn flip(disk: &SimDisk, name: &str, place: usize) {
    let file = disk.open(name).expect("a file");
    let byte = disk.backup()[name][place];
    file.write_at(&[byte ^ 1 << (place % 8)], place as u64).expect("a good disk");
    file.sync().expect("a good disk");
}

impl Node {
    /// A first incarnation with one shard, in which all partitions are open.
    pub fn first(options: Options) -> (SimDisk, Self) {
        let disk = SimDisk::new(Rng::new(1));
        let mut node = Self::start_with(Arc::new(disk.clone()), 1, 0, 1, options).expect("a start");
        partitions().for_each(|partition| node.change(partition, Change::Open));
        (disk, node)
    }

    /// A later incarnation with one shard.
    pub fn next(disk: &SimDisk, incarnation: u64) -> Self {
        Self::start(Arc::new(disk.clone()), incarnation, 0, 1).expect("a start")
    }

    /// Starts an incarnation on a machine that has booted so many times.
    pub fn start(
        disk: Arc<dyn Disk>,
        incarnation: u64,
        boots: u64,
        shards: u16,
    ) -> Result<Self, JournalError> {
        Self::start_with(disk, incarnation, boots, shards, Options::default())
    }

    /// The same with other options.
    pub fn start_with(
        disk: Arc<dyn Disk>,
        incarnation: u64,
        boots: u64,
        shards: u16,
        Options { retention, grain, interval, hot_bytes }: Options,
    ) -> Result<Self, JournalError> {
        let found = Found::read(disk, "a", &boots.to_string())?;
        let config = StoreConfig { partition_bits: BITS, bytes_max: 64 << 20, retention };
        let mut stores = Vec::new();
        let mut recovered = Vec::new();
        for shard in 0..shards {
            let (mut store, reader) = zepto_store::open(config).expect("a store");
            recovered.push(found.replay(shard, shards, &mut store, 0)?);
            if let Some(bytes) = hot_bytes {
                store.keep_history();
                store.evict_beyond(bytes);
            }
            stores.push((store, reader));
        }
        let setup = Setup {
            cluster: found.cluster().map_or(7, |(cluster, _)| cluster),
            bits: BITS,
            node: "a".into(),
            incarnation: Incarnation(incarnation),
            interval,
            grain,
            reserve: 0,
            history_bytes_max: u64::MAX,
            scrub_bytes_per_s: 16 << 20,
            names: Arc::new(|symbol| format!("S{symbol}")),
        };
        let (journal, parts) = Journal::open(&found, &setup, recovered)?;
        let shards = stores.into_iter().zip(parts).map(|((mut store, reader), mut parts)| {
            let completed = parts.complete(&mut store);
            parts.check();
            completed.map(|()| Shard { store, reader, parts })
        });
        let shards = shards.collect::<Result<_, _>>()?;
        Ok(Self { journal, shards, id: incarnation << 32, now: Nanos(0), fills: BTreeMap::new() })
    }

    pub fn shard_of(&mut self, partition: PartitionId) -> &mut Shard {
        let shard = shard_of(partition, self.shards.len() as u16);
        &mut self.shards[usize::from(shard)]
    }

    pub fn holding(&mut self, partition: PartitionId) -> Holding {
        let Shard { store, reader, parts } = self.shard_of(partition);
        let Some(end) = store.next_sequence(partition) else { return Holding::default() };
        store.raise_watermark(partition, end).expect("an open partition");
        let ticks = Content::read(reader, partition, BITS).expect("an open partition").ticks;
        let producers = parts.producers.by_age().into_iter();
        let numbers = producers.map(|(_, one)| (one.producer(), one.last(partition)));
        Holding { last: end - 1, ticks, numbers: numbers.filter(|(_, last)| *last > 0).collect() }
    }

    pub fn holdings(&mut self) -> Vec<Holding> {
        partitions().map(|partition| self.holding(partition)).collect()
    }

    /// Lets some seconds pass, in which all workers do what is due.
    pub fn work(&mut self) {
        self.now = self.now.after(Duration::from_secs(3));
        for shard in &mut self.shards {
            while shard.step_checkpointer(self.now).is_some_and(|pause| pause.is_zero()) {}
            shard.write();
            shard.step_checkpointer(self.now);
            shard.evict();
        }
    }

    pub fn checkpoint(&mut self) {
        self.shards.iter_mut().for_each(|shard| shard.parts.recorder.want_checkpoint());
        self.work();
    }

    /// Appends ticks of one partition, and settles them.
    pub fn append(&mut self, partition: PartitionId, ticks: &[Tick]) {
        self.shard_of(partition).change(
            partition,
            0,
            Change::Ticks(1, 0),
            ticks.iter().copied(),
            &mut 0,
        );
        self.change(partition, Change::Settle);
    }

    /// Deletes ticks.
    pub fn delete(&mut self, partition: PartitionId, mask: &Mask) {
        self.shard_of(partition).delete(partition, mask);
    }

    /// Changes a store and records that, as a shard does.
    pub fn change(&mut self, partition: PartitionId, change: Change) {
        let mut own = symbols(BITS);
        own.retain(|symbol| hash::partition_of(0, *symbol, BITS) == partition);
        let count = match change {
            Change::Ticks(_, count) | Change::Rows(count) => count,
            _ => 0,
        };
        let ids = self.id + 1..=self.id + count;
        self.id += count;
        let ticks = ids.map(|id| tick_of(id, own[id as usize % own.len()]));
        let mut fill = self.fills.get(&partition).copied().unwrap_or_default();
        self.shard_of(partition).change(partition, own[0], change, ticks, &mut fill);
        self.shard_of(partition).parts.check();
        self.fills.insert(partition, fill);
    }
}

impl Shard {
    pub fn evict(&mut self) {
        while self.parts.recorder.evict(&mut self.store) {}
        self.parts.check();
    }

    pub fn step_syncer(&mut self, now: Nanos) {
        self.parts.syncer.step(now);
        self.parts.check();
    }

    /// Returns the time until the next step.
    pub fn step_checkpointer(&mut self, now: Nanos) -> Option<Duration> {
        let pause = self.parts.checkpointer.step(now);
        self.parts.check();
        pause
    }

    /// Hands the records over, and writes them.
    pub fn write(&mut self) {
        self.parts.recorder.hand_over(&self.store, &self.parts.producers);
        self.parts.check();
        self.parts.writer.step();
        self.parts.recorder.poll();
        self.parts.check();
    }

    fn delete(&mut self, partition: PartitionId, mask: &Mask) {
        let removed = self.store.delete(partition, mask).expect("an open partition");
        if removed.series.is_empty() && !self.store.has_history() {
            return;
        }
        let RowFilter { times, sequences, kinds } = mask.rows.clone();
        let recorder = &mut self.parts.recorder;
        mask.series
            .iter()
            .for_each(|&(table, symbol)| recorder.record(Record::Selected { table, symbol }));
        if kinds != KindSet::ALL {
            recorder.record(Record::Narrowed { partition, first: 0, kinds });
        }
        let (first_ns, last_ns) = times.into_inner();
        let from = removed.from;
        let whole_table = mask.whole_table;
        recorder.record(Record::Delete {
            partition,
            first_ns,
            last_ns,
            from,
            below: sequences.end,
            whole_table,
        });
    }

    fn change(
        &mut self,
        partition: PartitionId,
        symbol: u32,
        change: Change,
        ticks: impl Iterator<Item = Tick>,
        fill: &mut u64,
    ) {
        let store = &mut self.store;
        let Parts { recorder, producers, .. } = &mut self.parts;
        let end = store.next_sequence(partition).unwrap_or(1);
        let record = match change {
            Change::Open => {
                store.open_partition(partition, Epoch(1), 1).expect("a closed partition");
                Record::Open { partition, base_epoch: Epoch(3), began: Epoch(2) }
            }
            Change::Close => {
                store.close_partition(partition);
                producers.forget(partition);
                Record::Close { partition }
            }
            Change::Bind(producer) => {
                producers.bind(ProducerId(producer), Nanos(0)).expect("room");
                return;
            }
            Change::Ticks(producer, _) => {
                let index = producers.bind(ProducerId(producer), Nanos(0)).expect("room");
                let numbers = producers.get_mut(index).expect("a bound producer");
                return ticks.for_each(|tick| {
                    let series = store.create_series(0, tick.symbol).expect("room");
                    store.append(series, &tick).expect("room");
                    let number = numbers.last(partition) + 1;
                    numbers.accept(partition, number);
                    let sequence = slot::producer_word(index, number as u32);
                    let slot = slot::slot_of(&Tick { sequence, ..tick });
                    recorder.ticks(&[slot], index, ProducerId(producer));
                });
            }
            Change::Settle => Record::Settled { partition, end },
            Change::Lead(epoch) => Record::Rebase { partition, base_epoch: Epoch(epoch) },
            Change::Delete(index, first_ns) => {
                self.delete(
                    partition,
                    &Mask::of([(0, symbol)], RowFilter::new(first_ns..=first_ns + 2, 0..end)),
                );
                Record::Deleted { partition, index }
            }
            Change::Fill(from) => {
                store.truncate(partition, from).expect("a sequence of the partition");
                producers.forget(partition);
                *fill = from;
                Record::Fill { partition, from }
            }
            Change::Rows(_) => {
                return ticks.for_each(|tick| {
                    let row = Tick { sequence: *fill, ..tick };
                    *fill += 1;
                    store.backfill(&row).expect("room");
                    recorder.row(&slot::slot_of(&row));
                });
            }
            Change::Expire => {
                let ticks = Expired { table: 0, symbol, below: *fill };
                store.create_series(0, symbol).expect("room");
                store.drop_series(ticks).expect("room");
                store.note_expired(ticks);
                Record::Expired(ticks)
            }
            Change::Filled(last) => {
                store.resume(partition, *fill).expect("an open partition");
                let index = producers.bind(ProducerId(1), Nanos(0)).expect("room");
                producers.get_mut(index).expect("a bound producer").accept(partition, last);
                recorder.introduce(index, ProducerId(1));
                recorder.record(Record::Accepted { index, partition, last });
                Record::Filled { partition, end: *fill }
            }
        };
        self.parts.recorder.record(record);
    }
}
