//! The addresses that a client was given. They must lead to one cluster, or chance would decide
//! where its ticks and commands go.

use crate::ClientError;
use crate::connection::ask::impossible;
use core::time::Duration;
use futures_util::future::join_all;
use tokio::sync::OnceCell;
use zepto_protocol::identify;
use zepto_rpc::ClusterSecret;

/// Longest time for which a silent address delays the first request.
const ANSWER_WITHIN: Duration = Duration::from_millis(500);

pub(crate) struct Seeds {
    pub addresses: Vec<String>,
    pub secret: Option<ClusterSecret>,
    checked: OnceCell<()>,
}

impl Seeds {
    pub fn new(addresses: Vec<String>, secret: Option<ClusterSecret>) -> Self {
        let checked = OnceCell::new_with((addresses.len() < 2).then_some(()));
        Self { addresses, secret, checked }
    }

    /// Compares the clusters of all addresses that answer, unless that has succeeded before. It
    /// takes at most a quarter of the time that is `left`.
    pub async fn check(&self, left: Duration) -> Result<(), ClientError> {
        let compare = || Box::pin(self.compare(ANSWER_WITHIN.min(left / 4)));
        self.checked.get_or_try_init(compare).await.copied()
    }

    async fn compare(&self, within: Duration) -> Result<(), ClientError> {
        let asked = self.addresses.iter().map(|it| identify(it, self.secret.as_ref(), within));
        let answers = self.addresses.iter().zip(join_all(asked).await);
        let mut found = answers.filter_map(|(address, node)| Some((address, node?.cluster?)));
        let Some((one, first)) = found.next() else { return Ok(()) };
        let Some((other, second)) = found.find(|(_, it)| *it != first) else { return Ok(()) };
        Err(impossible(format!(
            "the addresses lead to two clusters: {one} is in {first:032x}, and {other} in \
             {second:032x}; `zepto-host status --at ADDRESS` shows the members of each; give only \
             addresses of the right one"
        )))
    }
}
