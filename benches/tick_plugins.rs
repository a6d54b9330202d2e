//! `bars.wasm` beside a bare replay and beside its native build, and the delay of a live transform.
//! With only a file of ITCH, it runs `itch.wasm` over that. The README has the commands.

use std::error::Error;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Runtime;
use zepto_client::real::Real;
use zepto_client::scan::{Selection, Symbols};
use zepto_client::subscriber::Event;
use zepto_client::{Client, ClientOptions, ProducerOptions, SubscriberOptions, Tick};
use zepto_core::Kind;
use zepto_core::env::Env;
use zepto_message::{Input, Ticks};
use zepto_plugin::direct::{Decoder, LIMITS, Transform};
use zepto_plugin::loader::Loader;
use zepto_plugin::stock;
use zepto_transform::{BATCH_TICKS, ReadAhead, Stage, Time};

type Outcome<T> = Result<T, Box<dyn Error>>;

const ROUNDS: usize = 11;
const PINGS: usize = 3000;
const WITHIN: Duration = Duration::from_secs(30);
const IN_ORDER: Time = Time { is_in_order: true, reached_ns: 0, is_end: false };

/// A process that ends with the benchmark.
struct Started(Child);

impl Drop for Started {
    fn drop(&mut self) {
        if let Err(error) = self.0.kill().and_then(|()| self.0.wait()) {
            eprintln!("a process is left: {error}");
        }
    }
}

fn host(folder: &Path, words: &[&str]) -> Outcome<Command> {
    let mut command = Command::new(std::env::var("ZEPTO_HOST")?);
    command.args(words).current_dir(folder).stdin(Stdio::piped());
    Ok(command)
}

fn timed(work: impl FnOnce() -> Outcome<()>) -> Outcome<Duration> {
    let clock = Real::new();
    work().map(|()| Duration::from_nanos(clock.now().0))
}

fn percentile(mut times: Vec<Duration>, percent: usize) -> Duration {
    times.sort_unstable();
    times[times.len() * percent / 100]
}

/// Replays all ticks, through a transform if there is one.
async fn replay(client: &Client, transform: Option<&Transform>) -> Outcome<()> {
    let mut replay = client.replay(Selection::of(Symbols::All)).await?;
    let Some(transform) = transform else {
        while replay.next_ticks().await?.is_some() {}
        return Ok(());
    };
    let mut stage = stage_of(transform, replay.names())?;
    let mut replay = ReadAhead::start(replay);
    while let Some(ticks) = replay.next_ticks().await? {
        ticks.chunks(BATCH_TICKS).try_for_each(|batch| stage.run(batch, IN_ORDER).map(drop))?;
    }
    Ok(())
}

fn stage_of<'a>(
    transform: &Transform,
    names: impl IntoIterator<Item = (&'a u32, &'a String)>,
) -> Outcome<Stage> {
    let mut stage = Stage::open(transform, Default::default())?;
    names.into_iter().for_each(|(id, name)| stage.add_name(*id, name.clone()));
    Ok(stage)
}

fn replays(runtime: &Runtime, client: &Client, folder: &Path, native: &str) -> Outcome<()> {
    let loader = Arc::new(Loader::for_ticks(&folder.join("plugins"), true)?);
    let load = |file: &str| -> Outcome<Transform> {
        let (file, config) = (stock::open(file.as_ref())?, r#"{"volume": 100}"#.into());
        Ok(Transform::load(Arc::clone(&loader), file, config, LIMITS)?)
    };
    let [wasm, native] = [load("bars.wasm")?, load(native)?];
    let mut all = runtime.block_on(client.replay(Selection::of(Symbols::All)))?;
    let mut ticks = Vec::new();
    while let Some(more) = runtime.block_on(all.next_ticks())? {
        ticks.extend_from_slice(more);
    }
    let of_replay = |transform| timed(|| runtime.block_on(replay(client, transform)));
    let of_memory = |transform| {
        let mut stage = stage_of(transform, all.names())?;
        let run = |batch| stage.run(batch, IN_ORDER).map(drop);
        timed(|| Ok(ticks.chunks(BATCH_TICKS).try_for_each(run)?))
    };
    let round = |_| -> Outcome<_> {
        let replays = [of_replay(None)?, of_replay(Some(&wasm))?, of_replay(Some(&native))?];
        Ok([&replays[..], &[of_memory(&wasm)?, of_memory(&native)?]].concat())
    };
    let rounds = (0..ROUNDS).map(round).collect::<Outcome<Vec<_>>>()?;
    let names = ["bare replay", "replay, Wasm", "replay, native", "memory, Wasm", "memory, native"];
    for (at, name) in names.into_iter().enumerate() {
        let median = percentile(rounds.iter().map(|round| round[at]).collect(), 50);
        println!("{name}: {:.1} million ticks/s", ticks.len() as f64 / median.as_secs_f64() / 1e6);
    }
    Ok(())
}

/// Times single trades from their acknowledgement until a subscriber has their bars.
fn delays(runtime: &Runtime, client: &Client, folder: &Path, at: &str) -> Outcome<()> {
    let symbol = runtime.block_on(client.intern(&["PING".into()], WITHIN))?[0];
    let live = ["--name=ping", "--into=pongs", "--state=state", "--at", at];
    let words = ["transform", "run", "bars.wasm", "PING", r#"--config={"count": 1}"#];
    let mut runner = Started(host(folder, &words)?.args(live).stderr(Stdio::piped()).spawn()?);
    let mut said = BufReader::new(runner.0.stderr.take().ok_or("no output")?).lines();
    while !said.next().ok_or("the runner has ended")??.contains("live: ") {}
    let table = runtime.block_on(client.table_number(&"pongs".parse()?))?;
    let options = SubscriberOptions { table, ..SubscriberOptions::of("PING") };
    let mut subscriber = runtime.block_on(client.subscriber(options))?;
    let mut producer = client.producer(ProducerOptions::default());
    let mut file = std::fs::File::create(folder.join("probe"))?;
    let (mut delays, mut syncs) = (Vec::new(), Vec::new());
    for _ in 0..PINGS {
        let event_time_ns = Real::new().wall_ns();
        let tick = Tick { symbol, event_time_ns, kind: Kind::TRADE, size: 1, ..Tick::default() };
        producer.ingest_wait(&tick, WITHIN)?;
        producer.flush(WITHIN);
        delays.push(timed(|| {
            // The head of a row comes last.
            while subscriber.wait(WITHIN).ok_or("no bar has come")? != Event::Ticks
                || subscriber.ticks().iter().all(zepto_rows::is_part)
            {}
            Ok(())
        })?);
        syncs.push(timed(|| Ok(file.write_all(&[0; 256]).and_then(|()| file.sync_data())?))?);
    }
    for (name, times) in [("delay", delays), ("a bare sync", syncs)] {
        let [median, tail] = [50, 99].map(|percent| percentile(times.clone(), percent));
        println!("{name}: median {median:.0?}, 99% {tail:.0?}");
    }
    Ok(())
}

/// Decodes a file, and reads each tick, as a feed does before it looks at its symbol and its book.
fn decode(file: &str) -> Outcome<()> {
    const WINDOW_BYTES: usize = 32 << 10;
    let folder = tempfile::tempdir()?;
    let loader = Arc::new(Loader::for_ticks(folder.path(), false)?);
    let decoder = Decoder::load(loader, stock::open("itch.wasm".as_ref())?, String::new(), LIMITS)?;
    let mut decoding = decoder.open()?;
    let bytes = std::fs::read(file)?;
    let (mut offset, mut sizes) = (0, 0u64);
    while offset < bytes.len() {
        let data = &bytes[offset..bytes.len().min(offset + WINDOW_BYTES)];
        let reply = decoding.decode(&Input { offset: offset as u64, data, is_end: false })?;
        let ticks = Ticks::read(&reply)?;
        for tick in ticks.ticks() {
            sizes = sizes.wrapping_add(tick?.size);
        }
        if ticks.consumed == 0 || ticks.refusal.is_some() {
            return Err(format!("the file is malformed after byte {offset}").into());
        }
        offset += ticks.consumed;
    }
    println!("the sizes add up to {sizes}");
    Ok(())
}

fn main() -> Outcome<()> {
    let arguments = Vec::from_iter(std::env::args().skip(1).filter(|it| !it.starts_with('-')));
    if let [file] = &arguments[..] {
        return decode(file);
    }
    let [file, native] = &arguments[..] else {
        println!("skipped: name a file of ticks and libzepto_bars.so, by their full paths");
        return Ok(());
    };
    let folder = tempfile::tempdir()?;
    let folder = folder.path();
    let words =
        ["run", "--listen=127.0.0.1:0", "--data-dir=data", "--announce", "--exit-with-stdin"];
    let mut command = host(folder, &words)?;
    let mut node = Started(command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?);
    let mut line = String::new();
    BufReader::new(node.0.stdout.as_mut().ok_or("no output")?).read_line(&mut line)?;
    let announced: serde_json::Value = serde_json::from_str(&line)?;
    let at = announced["address"].as_str().ok_or("no address")?;
    if !host(folder, &["feed", file, "--to", at])?.status()?.success() {
        return Err("the feed has failed".into());
    }
    let runtime = Runtime::new()?;
    let client = runtime.block_on(Client::connect(ClientOptions::new([at]), WITHIN))?;
    replays(&runtime, &client, folder, native)?;
    delays(&runtime, &client, folder, at)
}
