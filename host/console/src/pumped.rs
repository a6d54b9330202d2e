//! Messages about rows that were skipped or not acknowledged.

use crate::format;
use zepto_feed::Feed;
use zepto_load::pump::Pumped;

/// Prints how many lines or records were skipped, and the notes of the feed, if there are any.
pub fn report_skipped(feed: &dyn Feed) {
    if feed.skipped().total() > 0 {
        eprintln!("{}", feed.skipped());
    }
    if !feed.notes().is_empty() {
        eprintln!("{}", feed.notes());
    }
}

/// The rows that were not acknowledged, with the reasons. `None` if all were acknowledged.
pub fn unacknowledged(pumped: &Pumped) -> Option<String> {
    let account = &pumped.account;
    let mut parts: Vec<String> = account
        .refused
        .iter()
        .map(|(why, rows)| format!("{} refused: {why}", format::count(*rows)))
        .collect();
    let open = [(pumped.unknown(), "unknown, stored or not"), (pumped.not_sent, "not sent")];
    let open = open.into_iter().filter(|(rows, _)| *rows > 0);
    parts.extend(open.map(|(rows, outcome)| format!("{} {outcome}", format::count(rows))));
    let why = match account.parked_for {
        _ if account.parked == 0 => String::new(),
        Some(why) => format!(": {why}"),
        None => ": no lane".to_owned(),
    };
    (!parts.is_empty()).then(|| parts.join(", ") + &why)
}
