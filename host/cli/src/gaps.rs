//! The warning that an answer may lack ticks: lost ones, and those that are still returning.

use zepto_client::Client;
use zepto_client::admin::Problem;
use zepto_client::query::Series;
use zepto_console::failure::Failure;

/// Does work that reads one series, or any, and warns if its `result`, such as "answer", may be
/// incomplete. `doing` begins an error.
pub async fn with_warning<T>(
    client: &Client,
    series: Option<&Series>,
    (doing, result): (&str, &str),
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let gaps = async || client.known_gaps(series).await.map_err(|e| Failure::of_client(doing, &e));
    let before = gaps().await?;
    let warn =
        |text: &str| eprintln!("zepto-host: warning: the {result} may be incomplete: {text}");
    // A known gap comes first, because the output may end early.
    let known = client.explain_gaps(&before).await.inspect(|gap| warn(&gap.text));
    let done = work.await?;
    if known.is_none() {
        // Partitions may have come back empty meanwhile.
        match gaps().await {
            Ok(after) => {
                let gap = client.explain_gaps(&after).await;
                gap.or_else(|| Problem::between(&before, &after)).inspect(|gap| warn(&gap.text));
            }
            Err(failure) => warn(&format!("the check for lost ticks failed: {failure}")),
        }
    }
    Ok(done)
}
