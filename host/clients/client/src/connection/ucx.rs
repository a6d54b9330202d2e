//! Producers and subscribers over UCX.

use crate::{Client, ClientError};
use std::net::ToSocketAddrs;
use std::sync::Arc;
use zepto_protocol::lane::ucx::{Dialer, LaneList};
use zepto_transport::ucx::UcxOptions;
use zepto_transport::waiting::Poller;
use zepto_transport::{UCX_LIBRARY, Ucx};

impl Client {
    /// The same client, whose producers and subscribers use UCX, and so RDMA where there is a
    /// device. This loads UCX for the rest of the process. UCX does not encrypt, so a node must
    /// allow it. Where it does not, and while the path fails, a lane goes without UCX, with a
    /// warning in the log.
    ///
    /// # Errors
    /// [`ClientError::Failed`] if UCX is missing or unusable, or too little memory may be locked.
    pub async fn over_ucx(&self) -> Result<Self, ClientError> {
        let seeds = self.inner.seeds.addresses.clone();
        let opened = self.inner.runtime.spawn_blocking(move || {
            let options = UcxOptions::in_use().unwrap_or_else(|| {
                UcxOptions::new(UCX_LIBRARY, seeds.iter().all(|seed| is_loopback(seed)))
            });
            Ucx::check(&options, 1).map(|()| options).map_err(|error| error.to_string())
        });
        let opened = opened.await.unwrap_or_else(|error| Err(error.to_string()));
        Ok(Self { ucx: Some(Arc::new(opened.map_err(ClientError::Failed)?)), ..self.clone() })
    }

    /// What opens the lanes of the thread that sleeps on `poller`.
    pub(crate) fn dialer(&self, poller: &Arc<Poller>) -> Arc<Dialer> {
        let peers = self.inner.peers.clone();
        let host = self.inner.host.clone();
        Dialer::new(
            peers,
            host,
            Arc::clone(poller),
            self.ucx.as_deref().cloned(),
            LaneList::default(),
        )
    }
}

fn is_loopback(address: &str) -> bool {
    address.to_socket_addrs().is_ok_and(|mut all| all.all(|it| it.ip().is_loopback()))
}
