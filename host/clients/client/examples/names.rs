//! Measures how long a cluster takes to issue ids for many symbol names, to find them again, and to
//! issue some more one by one. The names are like those of US options: `names HOST:PORT COUNT`

use core::time::Duration;
use std::time::Instant;
use zepto_client::{Client, ClientOptions};

const WITHIN: Duration = Duration::from_secs(600);
/// Names that are sent one by one: more entries than there are between two snapshots of the log.
const SINGLE: u32 = 5_000;

/// A name like `AAAB  250221C00250000`: two hundred strikes, calls and puts, twenty days.
fn name(number: u32) -> String {
    let strike = number % 200;
    let number = number / 200;
    let side = if number.is_multiple_of(2) { 'C' } else { 'P' };
    let number = number / 2;
    let day = number % 20;
    let root = number / 20;
    let root: String = [17_576, 676, 26, 1]
        .map(|power| char::from(b'A' + (root / power % 26) as u8))
        .into_iter()
        .collect();
    format!("{root:6}2502{:02}{side}{:08}", day + 1, (strike + 1) * 2_500)
}

#[expect(clippy::disallowed_methods, reason = "this program measures time")]
fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, address, count] = arguments.as_slice() else {
        return Err("usage: names HOST:PORT COUNT".into());
    };
    let count: u32 = count.parse()?;
    let names: Vec<String> = (0..count).map(name).collect();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let options = ClientOptions {
        seeds: vec![address.clone()],
        name: "names".into(),
        shared_memory: false,
        secret: None,
    };
    let client = runtime.block_on(Client::connect(options, WITHIN))?;
    for what in ["issued", "found"] {
        let begun = Instant::now();
        let ids = runtime.block_on(client.intern(&names, WITHIN))?;
        let took = begun.elapsed().as_secs_f64();
        println!("{count} ids {what} in {took:.2} s, {:.0} a second", ids.len() as f64 / took);
    }
    let mut times = Vec::new();
    for number in count..count + SINGLE {
        let begun = Instant::now();
        runtime.block_on(client.intern(&[name(number)], WITHIN))?;
        times.push(begun.elapsed());
    }
    times.sort_unstable();
    let median = times[times.len() / 2];
    let slowest = times[times.len() - 1];
    println!("{SINGLE} ids one by one: median {median:.1?}, slowest {slowest:.1?}");
    Ok(())
}
