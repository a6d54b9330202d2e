//! The warning that an answer may lack ticks: lost ones, and those that are still returning.

use zepto_client::Client;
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
    let check = client.check_gaps(series).await.map_err(|e| Failure::of_client(doing, &e))?;
    let warn =
        |text: &String| eprintln!("zepto-host: warning: the {result} may be incomplete: {text}");
    // A known gap comes first, because the output may end early.
    check.known.iter().for_each(warn);
    let done = work.await?;
    check.end().await.iter().for_each(warn);
    Ok(done)
}
