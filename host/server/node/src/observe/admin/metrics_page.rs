//! The admin HTTP server with only a page of metrics, for a command that runs for long.

use super::{Admin, Pages, pages};
use axum::Router;
use axum::http::HeaderMap;
use axum::middleware::from_fn;
use axum::routing::get;
use core::fmt;
use std::io;
use std::net::SocketAddr;
use tokio::net::TcpListener;

/// Serves `/metrics` until it is dropped.
#[derive(Debug)]
pub struct MetricsPage(Admin);

impl MetricsPage {
    /// Listens at an address. `page` writes the current metrics as OpenMetrics.
    ///
    /// # Errors
    /// The address cannot be bound.
    pub fn start(
        address: &str,
        page: impl Fn() -> Result<String, fmt::Error> + Clone + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let listener = zepto_rpc::bind_tcp(address).and_then(TcpListener::from_std)?;
        let answer = move |headers: HeaderMap| async move { pages::of_metrics(&headers, page()) };
        let router = Router::new().route("/metrics", get(answer));
        let router = router.layer(from_fn(pages::check_request));
        let address = listener.local_addr()?;
        let loopback = address.ip().is_loopback().then(Default::default);
        Ok(Self(Admin::serving(address, listener, Pages { router, access: None, loopback })))
    }

    /// The bound address.
    pub fn address(&self) -> SocketAddr {
        self.0.address
    }
}
