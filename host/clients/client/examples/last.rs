//! Measures the two calls for the last tick of a symbol, and prints their medians in microseconds:
//! `last HOST:PORT SYMBOL`

use core::time::Duration;
use std::time::Instant;
use zepto_client::{Client, ClientError, ClientOptions, Tick};

const CALLS: usize = 5_000;

#[expect(clippy::disallowed_methods, reason = "this program measures time")]
fn median_us(call: impl Fn() -> Result<Option<Tick>, ClientError>) -> Result<f64, ClientError> {
    let mut times = Vec::new();
    for _ in 0..CALLS {
        let begun = Instant::now();
        call()?;
        times.push(begun.elapsed());
    }
    times.sort_unstable();
    Ok(times[CALLS / 2].as_secs_f64() * 1e6)
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, address, symbol] = arguments.as_slice() else {
        return Err("usage: last HOST:PORT SYMBOL".into());
    };
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let connecting = Client::connect(ClientOptions::new([address]), Duration::from_secs(10));
    let client = runtime.block_on(connecting)?;
    let last = median_us(|| runtime.block_on(client.last(&**symbol, ..)))?;
    let blocking = median_us(|| client.blocking_last(&**symbol, ..))?;
    println!("{{\"Client::last, us\": {last:.1}, \"blocking_last, us\": {blocking:.1}}}");
    Ok(())
}
