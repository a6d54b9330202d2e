//! Answers that may lack ticks, or come from a flawed book. They fail, unless the user allows them.

use clap::Args;
use zepto_client::Client;
use zepto_client::query::Series;
use zepto_console::failure::{Cause, Failure};
use zepto_console::remark;

/// The flags.
#[derive(Args, Clone, Copy, Debug)]
pub struct GapArgs {
    /// Give what there is, with a warning, if ticks may be lost or a book has a gap, a mixture or
    /// no beginning
    #[arg(long)]
    pub allow_gaps: bool,
    /// Fail in these cases [default]
    #[arg(long, conflicts_with = "allow_gaps")]
    fail_on_loss: bool,
}

impl GapArgs {
    /// The client for the reads of the command.
    pub fn client(self, client: &Client) -> Client {
        if self.allow_gaps { client.allowing_gaps() } else { client.clone() }
    }

    /// Runs `work`, which reads `series` or else any series. If gaps are allowed, it warns of those
    /// before and after the work; otherwise the nodes refuse. An error begins with `doing`.
    /// `result` is what a warning calls the output, such as "answer".
    pub async fn check<T>(
        self,
        client: &Client,
        series: Option<&Series>,
        doing: &str,
        result: &str,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        if !self.allow_gaps {
            return work.await;
        }
        let check = client.check_gaps(series).await.map_err(|e| Failure::of_client(doing, &e))?;
        // A known gap comes first, because the output may end early.
        check.known.iter().for_each(|why| warn(result, why));
        let done = work.await?;
        check.end().await.iter().for_each(|why| warn(result, why));
        Ok(done)
    }
}

/// Adds the flag that helps to the error of a command.
pub fn with_flag(failure: Failure) -> Failure {
    match failure {
        Failure::Because(Cause::Gap, why) => {
            Failure::Because(Cause::Gap, format!("{why}; --allow-gaps gives what there is"))
        }
        failure => failure,
    }
}

/// Warns if a `result` that exists already, such as "snapshot", may be incomplete. A failed check
/// is only a warning too, because the command has succeeded.
pub async fn warn_afterwards(client: &Client, result: &str) {
    match client.check_gaps(None).await.map(|check| check.known) {
        Ok(None) => {}
        Ok(Some(why)) => warn(result, &why),
        Err(error) => remark!("zepto-host: warning: the check for lost ticks failed: {error}"),
    }
}

fn warn(result: &str, why: &str) {
    remark!("zepto-host: warning: the {result} may be incomplete: {why}");
}
