//! Progress bars.

use core::time::Duration;
use indicatif::{ProgressBar, ProgressStyle};
use std::io::{IsTerminal, stderr};
use std::sync::Arc;
use tokio::time::Instant;
use zepto_client::sending::Gauges;
use zepto_console::failure::Failure;
use zepto_console::signal::Signals;
use zepto_console::{format, remark};

/// Time between two updates of a bar.
const DRAW_EVERY: Duration = Duration::from_millis(100);

/// Shows numbers.
pub const COUNT: &str = "{human_pos}/{human_len}";
/// Shows sizes.
pub const BYTES: &str = "{bytes}/{total_bytes}";

/// A bar with a message, and with `amount` if the total is known. It is hidden unless standard
/// error is a terminal.
pub fn bar(total: Option<u64>, amount: &str) -> ProgressBar {
    if !stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let (bar, template) = match total {
        Some(total) => (ProgressBar::new(total), format!("{{bar:32}} {amount}  {{msg}}")),
        None => (ProgressBar::new_spinner(), "{spinner} {msg}".to_owned()),
    };
    match ProgressStyle::with_template(&template) {
        Ok(style) => bar.with_style(style),
        Err(_) => bar,
    }
}

/// Time after a signal from which a user is told why the command goes on.
const STOPS_WITHIN: Duration = Duration::from_secs(3);
const STILL_WAITS: &str = "waiting for the input or the cluster; a second signal ends it at once";

/// Runs `send` on a thread that may block, and shows its gauges in the bar. The first signal asks
/// `send` to stop. It cannot stop while it waits for input, so a second signal abandons it.
pub async fn while_sending<T: Send + 'static>(
    bar: &ProgressBar,
    message: impl Fn(&Gauges) -> String,
    signals: &mut Signals,
    send: impl FnOnce(&Gauges) -> T + Send + 'static,
) -> Result<T, Failure> {
    let before = bar.position();
    let gauges = Arc::new(Gauges::default());
    let inside = Arc::clone(&gauges);
    let mut sending = tokio::task::spawn_blocking(move || send(&inside));
    let mut draw = tokio::time::interval(DRAW_EVERY);
    let mut tell_at = None;
    let sent = loop {
        tokio::select! {
            sent = &mut sending => break sent,
            () = signals.next() => match gauges.is_stopped() {
                true => return Err(Failure::Interrupted),
                false => {
                    gauges.stop();
                    tell_at = Some(Instant::now() + STOPS_WITHIN);
                }
            },
            _ = draw.tick() => {
                if tell_at.take_if(|at| *at <= Instant::now()).is_some() {
                    let so_far = message(&gauges);
                    bar.suspend(|| remark!("zepto-host: {so_far}{STILL_WAITS}"));
                }
                let speed = format::count(format::per_second(gauges.settled(), bar.elapsed()));
                bar.set_position(before + gauges.input_done());
                bar.set_message(format!("{}{speed} ticks/s", message(&gauges)));
            }
        }
    };
    bar.finish_and_clear();
    sent.map_err(|error| Failure::failed("sending ticks", error))
}

/// Like [`while_sending`], for blocking work that shows no progress.
pub async fn without_bar<T: Send + 'static>(
    signals: &mut Signals,
    work: impl FnOnce(&Gauges) -> T + Send + 'static,
) -> Result<T, Failure> {
    while_sending(&ProgressBar::hidden(), |_| String::new(), signals, work).await
}
