//! The last tick of a symbol.

use zepto_client::{ClientError, Tick};
use zepto_console::failure::Failure;
use zepto_store::query::TimeRange;

use super::subject::Subject;
use super::{market, show};

/// Asks for the tick and for gaps around it in one round trip, and prints it.
pub(super) async fn checked(subject: &Subject<'_>) -> Result<(), Failure> {
    let Subject { args, client, series, .. } = subject;
    let TimeRange { from_ns, to_ns } = args.times()?;
    let noting = client.noting_gaps(series.clone());
    let last = noting.last(series.clone(), from_ns..to_ns).await;
    let gap = noting.noted_gap(last.is_ok()).await;
    args.gaps.report(gap, &args.cluster.doing("query"), "answer")?;
    show(subject, last).await
}

/// Prints what the owner has answered.
pub(super) async fn show(
    subject: &Subject<'_>,
    last: Result<Option<Tick>, ClientError>,
) -> Result<(), Failure> {
    let (last, missing) = subject.result(last)?;
    if last == Some(None) {
        market::note_unpriced(subject).await?;
    }
    show::last(subject, last.flatten(), &missing)
}
