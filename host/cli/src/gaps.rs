//! Answers that may lack ticks: lost ones, and those that are still returning.

use clap::Args;
use zepto_client::Client;
use zepto_client::query::Series;
use zepto_console::failure::Failure;

/// The flag.
#[derive(Args, Clone, Copy, Debug)]
pub struct GapArgs {
    /// Fail instead of warning if ticks may be missing because the cluster has lost some
    #[arg(long)]
    pub fail_on_loss: bool,
}

impl GapArgs {
    /// Does work that reads one series, or any, and warns or fails if its `result`, such as
    /// "answer", may be incomplete. `doing` begins an error.
    pub async fn check<T>(
        self,
        client: &Client,
        series: Option<&Series>,
        doing: &str,
        result: &str,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let check = client.check_gaps(series).await.map_err(|e| Failure::of_client(doing, &e))?;
        let report = |why: &String| {
            let text = format!("the {result} may be incomplete: {why}");
            if self.fail_on_loss {
                return Err(Failure::failed(doing, text));
            }
            eprintln!("zepto-host: warning: {text}");
            Ok(())
        };
        // A known gap comes first, because the output may end early.
        check.known.iter().try_for_each(report)?;
        let done = work.await?;
        check.end().await.iter().try_for_each(report)?;
        Ok(done)
    }
}
