//! The flag `--star`: whether a word such as `ES*` is a prefix or a name.

use clap::Args;
use zepto_client::scan::Symbols;
use zepto_client::{Client, ClientError, Star};
use zepto_console::remark;

/// The flag.
#[derive(Args, Clone, Copy, Debug)]
pub struct StarArgs {
    /// What a SYMBOL that ends with * is [default: a prefix, unless a symbol with this name has
    /// ticks in the table]
    #[arg(long, value_name = "prefix|name")]
    pub star: Option<Star>,
}

impl StarArgs {
    /// Resolves the SYMBOL arguments into names and prefixes. It warns if an argument such as `ES*`
    /// is taken as the name of a symbol, so that it does not act as a prefix.
    pub async fn resolve(
        self,
        client: &Client,
        table: u16,
        words: &[String],
    ) -> Result<Vec<Symbols>, ClientError> {
        let resolved = client.resolve_in_table(table, words, self.star.unwrap_or_default()).await?;
        for warning in resolved.warnings {
            remark!("zepto-host: warning: {warning}; choose with --star prefix or --star name");
        }
        Ok(resolved.parts)
    }
}
