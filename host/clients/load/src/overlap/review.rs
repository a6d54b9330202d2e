//! Counts new ticks after an input has ended. A row with fields counts once.

use std::collections::BTreeMap;
use zepto_client::scan::{ColumnSet, Cut, Selection};
use zepto_client::{Client, ClientError};
use zepto_core::Tick;
use zepto_core::symbols::for_cluster;

/// The ticks of one series and kind so far.
#[derive(Default)]
struct Tally {
    /// The time of the last old tick.
    old_ns: Option<u64>,
    /// New ticks after it, which count if another old one follows.
    pending: u64,
}

/// Counts the selected ticks stored after `cut` whose event times lie between the first and last
/// old tick of their symbol and kind. A tick is old if it is below `cut`, not below `replaced`, and
/// later than its symbol's entry in `passed_ns`, the time at which the file resumes.
pub(super) async fn overlapping(
    client: &Client,
    selection: &Selection,
    cut: &Cut,
    replaced: Option<&Cut>,
    passed_ns: &BTreeMap<&str, u64>,
) -> Result<u64, ClientError> {
    let columns = ColumnSet(
        ColumnSet::SEQUENCE.0 | ColumnSet::TIME.0 | ColumnSet::KIND.0 | ColumnSet::FLAGS.0,
    );
    let mut scan =
        client.scan_what_is_left(None, Selection { columns, ..selection.clone() }).await?;
    let view = client.view();
    let mut kinds = BTreeMap::<u8, Tally>::new();
    let mut symbol = None;
    let mut own_ns = None;
    let mut count = 0;
    while let Some(block) = scan.next_block().await? {
        // They come by time, and within one time the old ones first.
        for (name, tick) in block.ticks().filter(|(_, tick)| !zepto_rows::is_part(tick)) {
            if symbol.replace(tick.symbol) != Some(tick.symbol) {
                kinds.clear();
                own_ns = passed_ns.get(name).copied();
            }
            let partition = view.partition(tick.table, for_cluster(tick.symbol));
            let is_below = |cut: &Cut| cut.has(partition, tick.sequence);
            let tally = kinds.entry(tick.kind).or_default();
            if !is_below(cut) {
                match tally.old_ns {
                    Some(old_ns) if old_ns == tick.event_time_ns => count += 1,
                    Some(_) => tally.pending += 1,
                    None => {}
                }
            } else if !replaced.is_some_and(is_below) && own_ns < Some(tick.event_time_ns) {
                count += core::mem::take(&mut tally.pending);
                tally.old_ns = Some(tick.event_time_ns);
            }
        }
    }
    Ok(count)
}

/// Counts the selected rows that were stored after `cut`.
pub(super) async fn added_rows(
    client: &Client,
    selections: &[Selection],
    cut: &Cut,
) -> Result<u64, ClientError> {
    let columns = ColumnSet(ColumnSet::SEQUENCE.0 | ColumnSet::KIND.0 | ColumnSet::FLAGS.0);
    let view = client.view();
    let is_added_row = |(_, tick): &(&str, Tick)| {
        let partition = view.partition(tick.table, for_cluster(tick.symbol));
        !zepto_rows::is_part(tick) && !cut.has(partition, tick.sequence)
    };
    let mut count = 0;
    for selection in selections {
        let selection = Selection { columns, ..selection.clone() };
        let mut scan = client.scan_what_is_left(None, selection).await?;
        while let Some(block) = scan.next_block().await? {
            count += block.ticks().filter(is_added_row).count() as u64;
        }
    }
    Ok(count)
}
