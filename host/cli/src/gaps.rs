//! Warnings about answers that may lack ticks: lost ones, and those that an automatic restore has
//! not brought back yet.

use clap::Args;
use zepto_client::Client;
use zepto_client::query::{FailedCheck, Series};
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
        // A known gap comes first, because the output may end early.
        self.report(Ok(check.known.clone()), doing, result)?;
        let done = work.await?;
        self.report(check.try_end().await, doing, result)?;
        Ok(done)
    }

    /// Warns of what a check has found, or fails as [`Self::check`] does.
    pub fn report(
        self,
        found: Result<Option<String>, FailedCheck>,
        doing: &str,
        result: &str,
    ) -> Result<(), Failure> {
        let failure = match found {
            Ok(None) => return Ok(()),
            Ok(Some(why)) => Failure::Because(Cause::Gap, incomplete(result, &why)),
            // Unlike a gap, this may pass.
            Err(failed) => Failure::Failed(incomplete(result, &failed.to_string())),
        };
        if self.fail_on_loss {
            return Err(failure.during(doing));
        }
        warn(&failure.to_string());
        Ok(())
    }
}

/// Warns if a `result` that exists already, such as "snapshot", may be incomplete. A failed check
/// is only a warning too, because the command has succeeded.
pub async fn warn_afterwards(client: &Client, result: &str) {
    match client.check_gaps(None).await.map(|check| check.known) {
        Ok(None) => {}
        Ok(Some(why)) => warn(&incomplete(result, &why)),
        Err(error) => warn(&FailedCheck::from(error).to_string()),
    }
}

fn incomplete(result: &str, why: &str) -> String {
    format!("the {result} may be incomplete: {why}")
}

fn warn(text: &str) {
    remark!("zepto-host: warning: {text}");
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_client::ClientError;

    #[test]
    fn failed_check_is_no_gap() {
        let report = |found| GapArgs { fail_on_loss: true }.report(found, "query", "answer");
        let failed = ClientError::Unreachable("h:1".into()).into();
        assert!(matches!(report(Err(failed)), Err(Failure::Failed(_))));
        assert!(matches!(report(Ok(Some("lost".into()))), Err(Failure::Because(Cause::Gap, _))));
    }
}
