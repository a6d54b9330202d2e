//! Tries a decoder: reads a whole input as a feed would, and sends nothing.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::json;
use zepto_console::argument::show_kind;
use zepto_console::format;
use zepto_feed::{Feed, FeedError, Options};
use zepto_load::pump::BATCH_ROWS;
use zepto_plugin::file::PluginFile;

use super::error::TrialError;
use super::{Shown, TrialArgs};
use crate::feed::preview::{FirstRows, ROWS_SHOWN};
use crate::plugin::{LoadedDecoder, Sandbox};

pub(super) async fn run(
    sandbox: Sandbox,
    file: PluginFile,
    input: &Path,
    args: &TrialArgs,
) -> Result<Shown, TrialError> {
    let loaded =
        LoadedDecoder::load(sandbox, file, &args.config).await.map_err(TrialError::Start)?;
    let options =
        Options { decoder: Some(loaded.decoder()), date: args.date, ..Options::default() };
    let input = input.to_owned();
    let read = move || count(&mut *zepto_feed::open(&input, &options)?);
    let counted = tokio::task::spawn_blocking(read).await;
    counted
        .map_err(|error| TrialError::OnInput(error.into()))?
        .map_err(|error| TrialError::OnInput(error.into()))
}

fn count(feed: &mut dyn Feed) -> Result<Shown, FeedError> {
    feed.forgo_positions();
    let mut by_kind = [0; 256];
    let mut first = Vec::new();
    let mut rows = Vec::new();
    while feed.next_batch(&mut rows, BATCH_ROWS)? > 0 {
        first.extend(rows.iter().take(ROWS_SHOWN - first.len()));
        rows.drain(..).for_each(|row| by_kind[usize::from(row.kind)] += 1);
    }
    let found = (0..=u8::MAX).zip(by_kind).filter(|(_, ticks)| *ticks > 0);
    let kinds: BTreeMap<_, u64> = found.map(|(kind, ticks)| (show_kind(kind), ticks)).collect();
    let ticks = kinds.values().sum();
    let symbols = feed.names().len() as u64;
    let FirstRows { objects, table } = FirstRows::of_ticks(&first, feed.names());
    let notes = feed.notes().counts();
    let of_kinds = kinds.iter().map(|(kind, ticks)| format!("  {ticks} x {kind}\n"));
    let noted = notes.iter().map(|(what, records)| format!("{records} x {what}\n"));
    let text = format!(
        "{table}{} of {}\n{}",
        format::counted(ticks, "tick"),
        format::counted(symbols, "symbol"),
        String::from_iter(of_kinds.chain(noted)),
    );
    let json = json!({
        "ticks": ticks,
        "symbols": symbols,
        "kinds": kinds,
        "notes": notes,
        "rows": objects,
    });
    Ok(Shown { text, json })
}
