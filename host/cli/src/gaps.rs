//! Acknowledged ticks that answers may lack: lost ticks, and ticks that are still returning from
//! snapshots. Queries, `status` and `member list` say this in the same words.

use core::time::Duration;
use jiff::Timestamp;
use zepto_client::message::{Emptied, Gaps, Response};
use zepto_client::{Client, ClientError, unexpected};
use zepto_console::format;

/// Time between two questions whether ticks are still returning.
const ASK_EVERY: Duration = Duration::from_millis(100);

/// The gaps in the response of a node. An older program reports none.
pub(crate) fn of(response: Result<Response, ClientError>) -> Result<Gaps, ClientError> {
    match response {
        Ok(Response::Gaps(gaps)) => Ok(gaps),
        Ok(other) => Err(unexpected(&other)),
        Err(ClientError::Unsupported(_)) => Ok(Gaps::default()),
        Err(error) => Err(error),
    }
}

/// Waits until no ticks are returning, and says so. What a command sends meanwhile could be among
/// them.
pub(crate) async fn wait_for_return(client: &Client, within: Duration) -> Result<(), ClientError> {
    let mut is_said = false;
    loop {
        match client.gaps(None, within).await {
            Ok(gaps) if gaps.returning > 0 => {
                if !core::mem::replace(&mut is_said, true) {
                    eprintln!("zepto-host: waiting: {}", returning(&gaps, None));
                }
            }
            Ok(_) | Err(ClientError::Unsupported(_)) => return Ok(()),
            Err(error) => return Err(error),
        }
        tokio::time::sleep(ASK_EVERY).await;
    }
}

/// Says that ticks are returning, and what that waits for.
pub(crate) fn returning(gaps: &Gaps, waits: Option<&str>) -> String {
    let partitions = format::counted(gaps.returning.into(), "partition");
    let next = match waits {
        Some(waits) => format!(
            "the return {waits}; or give the ticks up with `zepto-host snapshot cancel-return`"
        ),
        None => "`zepto-host snapshot list` shows how far they are".to_owned(),
    };
    format!("ticks of {partitions} are still returning from snapshots; {next}")
}

/// What is missing and what helps, if anything is missing.
pub(crate) fn describe(gaps: &Gaps) -> Option<String> {
    if gaps.returning > 0 {
        return Some(returning(gaps, None));
    }
    let at = time(gaps.lost.first()?);
    let partitions = gaps.lost.iter().map(|one| u64::from(one.partitions)).sum();
    let ticks = match gaps.lost.iter().map(|one| one.ticks).sum::<Option<u64>>() {
        Some(ticks @ 1..) => format!(" ({} at the last count)", format::count(ticks)),
        _ => String::new(),
    };
    Some(format!(
        "{} lost their ticks{ticks}, noticed at {at}; to bring them back, repeat the feeds or run \
         `zepto-host snapshot restore`",
        format::counted(partitions, "partition")
    ))
}

/// The same for an answer that was made between two reports, the first without a gap.
pub(crate) fn describe_between(before: &Gaps, after: &Gaps) -> Option<String> {
    let was_emptied = before.generation != 0 && after.generation > before.generation;
    let returned = || "ticks returned from snapshots during the query; repeat it".into();
    describe(after).or_else(|| was_emptied.then(returned))
}

/// When the node noticed a loss.
pub(crate) fn time(loss: &Emptied) -> Timestamp {
    Timestamp::from_second((loss.at_ms / 1000) as i64).unwrap_or(Timestamp::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_have_partitions_time_and_ticks() {
        let loss = |at_ms, ticks| Emptied { at_ms, node: "b".into(), partitions: 600, ticks };
        let text = |lost, returning| {
            describe(&Gaps { lost, returning, generation: 1 }).unwrap_or_default()
        };
        assert_eq!(text(vec![], 0), "");
        let both = text(vec![loss(61_000, Some(5)), loss(0, Some(6))], 0);
        assert!(both.starts_with("1,200 partitions lost their ticks (11 at the last"), "{both}");
        assert!(both.contains("1970-01-01T00:01:01Z"), "{both}");
        let unknown = text(vec![loss(0, Some(5)), loss(0, None)], 0);
        assert!(!unknown.contains("count"), "{unknown}");
        assert!(text(vec![loss(0, None)], 7).starts_with("ticks of 7 partitions are still"));
    }

    #[test]
    fn ticks_that_return_during_a_query_are_reported() {
        let gaps = |(returning, generation)| Gaps { lost: vec![], returning, generation };
        let warns = |before, after| describe_between(&gaps(before), &gaps(after)).is_some();
        assert!(warns((0, 5), (1, 9)) && warns((0, 5), (0, 9)));
        assert!(!warns((0, 5), (0, 5)));
        assert!(!warns((0, 0), (0, 5)), "the symbol is new");
    }
}
