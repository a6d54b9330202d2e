//! Warnings about answers that may lack ticks: lost ones, and those that an automatic restore has
//! not brought back yet.

use clap::Args;
use zepto_client::Client;
use zepto_client::query::Series;
use zepto_console::failure::{Cause, Failure};
use zepto_console::remark;

/// The flag.
#[derive(Args, Clone, Copy, Debug)]
pub struct GapArgs {
    /// Fail instead of warning if ticks may be missing because the cluster has lost some
    #[arg(long)]
    pub fail_on_loss: bool,
}

impl GapArgs {
    /// Runs `work`, which reads `series` or else any series, and looks for gaps before and after
    /// it. A gap is a warning, or with `--fail-on-loss` an error that begins with `doing`. `result`
    /// is what the message calls the output, such as "answer".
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
            let text = incomplete(result, why);
            if self.fail_on_loss {
                return Err(Failure::Because(Cause::Gap, text).during(doing));
            }
            warn(&text);
            Ok(())
        };
        // A known gap comes first, because the output may end early.
        check.known.iter().try_for_each(report)?;
        let done = work.await?;
        check.end().await.iter().try_for_each(report)?;
        Ok(done)
    }
}

/// Warns if a `result` that exists already, such as "snapshot", may be incomplete. A failed check
/// is only a warning too, because the command has succeeded.
pub async fn warn_afterwards(client: &Client, result: &str) {
    match client.check_gaps(None).await.map(|check| check.known) {
        Ok(None) => {}
        Ok(Some(why)) => warn(&incomplete(result, &why)),
        Err(error) => warn(&format!("the check for lost ticks failed: {error}")),
    }
}

fn incomplete(result: &str, why: &str) -> String {
    format!("the {result} may be incomplete: {why}")
}

fn warn(text: &str) {
    remark!("zepto-host: warning: {text}");
}
