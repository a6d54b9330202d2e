//! Messages about rows that were skipped or not acknowledged.

use crate::failure::Failure;
use crate::format;
use crate::remark;
use core::time::Duration;
use zepto_client::producer::Account;
use zepto_client::{Client, Refusal};
use zepto_feed::Feed;
use zepto_load::pump::Pumped;

/// Time for a node to tell how full it is.
const ROOM_WITHIN: Duration = Duration::from_secs(2);

/// Passes on the result of sending ticks. If ticks were refused, it adds the probable cause to a
/// failure, and may ask the cluster for it.
pub async fn explain_refusals(
    client: &Client,
    account: &Account,
    sent: Result<(), Failure>,
) -> Result<(), Failure> {
    match sent {
        Err(Failure::Failed(text)) if account.refused.contains_key(&Refusal::Overloaded) => {
            let full = client.within(ROOM_WITHIN).explain_overload().await;
            Err(Failure::Failed(format!("{text}; {full}")))
        }
        Err(Failure::Failed(text)) if account.parked_for == Some(Refusal::NotReady) => {
            let disks = client.within(ROOM_WITHIN).full_disks().await;
            Err(Failure::Failed(disks.into_iter().fold(text, |text, it| format!("{text}; {it}"))))
        }
        Err(Failure::Failed(text)) if account.refused.contains_key(&Refusal::UnknownProducer) => {
            Err(Failure::Failed(format!(
                "{text}; another command with the same input may have taken over; repeat the command \
                 when that has ended"
            )))
        }
        Err(Failure::Failed(text)) if account.refused.contains_key(&Refusal::Fenced) => {
            Err(Failure::Failed(format!(
                "{text}; this command was silent for too long, and lost its turn"
            )))
        }
        Err(Failure::Failed(text)) if account.refused.contains_key(&Refusal::Denied) => {
            let name =
                client.whoami().await.map(|it| format!(" {:?}", it.name)).unwrap_or_default();
            Err(Failure::Failed(format!(
                "{text}; the identity{name} lacks a symbol or the table; or another one has fed \
                 this file last, and then {} continues it",
                zepto_feed::Flag::With("overlap", "skip")
            )))
        }
        sent => sent,
    }
}

/// How many lines or records were skipped, and the notes of the feed, if there are any.
pub fn skipped(feed: &dyn Feed) -> impl Iterator<Item = String> {
    let skipped = (feed.skipped().total() > 0).then(|| feed.skipped().to_string());
    skipped.into_iter().chain((!feed.notes().is_empty()).then(|| feed.notes().to_string()))
}

/// Prints what [`skipped`] says.
pub fn report_skipped(feed: &dyn Feed) {
    skipped(feed).for_each(|text| remark!("{text}"));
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn pumped(account: Account, not_sent: u64) -> Pumped {
        Pumped {
            account,
            not_sent,
            ids: Vec::new(),
            rows: 0,
            elapsed: Duration::from_secs(1),
            end: Ok(()),
        }
    }

    #[test]
    fn unacknowledged_rows_have_a_reason() {
        let all = Account { accepted: 5, settled: 5, ..Account::default() };
        assert_eq!(unacknowledged(&pumped(all, 0)), None);
        let some = Account {
            accepted: 2010,
            refused: BTreeMap::from([(Refusal::Overloaded, 2000)]),
            in_flight: 5,
            parked: 5,
            parked_for: Some(Refusal::NotOwner),
            settled: 0,
        };
        let text = unacknowledged(&pumped(some, 3)).unwrap();
        assert!(text.starts_with("2,000 refused: overloaded, 7 unknown"), "{text}");
        assert!(text.ends_with("3 not sent: not the owner of the partition"), "{text}");
    }
}
