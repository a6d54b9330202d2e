//! The admin HTTP server: the web page, and metrics, health, readiness and status for monitoring.
//!
//! It has its own address, apart from the RPC. It only reads. Without TLS and a login, it
//! stays on loopback unless configured otherwise. Connections, their time, the size and time of a
//! request's head, and the size of an answer are limited. A request's body is refused unread. Each
//! connection serves one request. Only a [download] may be larger, and take longer.

mod download;
pub(crate) mod login;
pub(crate) mod loopback;
pub(crate) mod metrics_page;
pub(crate) mod pages;
mod web;

use super::Observer;
use crate::access::Access;
use crate::config::{ADMIN_OFF, Config};
use crate::start_error::StartError;
use axum::middleware::from_fn_with_state;
use axum::{Extension, Router};
use core::time::Duration;
use download::TimeLimit;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use login::{OpenPort, Visitor};
use loopback::Loopback;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use zepto_core::limits::{
    ADMIN_CONNECTION_MS, ADMIN_CONNECTIONS_MAX, ADMIN_HEAD_BYTES_MAX, ADMIN_HEADER_TIMEOUT_MS,
};
use zepto_rpc::secure::Chain;

/// Pause after an error while accepting.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Time to finish open requests when the node ends.
const STOP_WITHIN: Duration = Duration::from_secs(1);

/// The admin HTTP server of a node. Dropping it ends it at once.
#[derive(Debug)]
pub(crate) struct Admin {
    /// The bound address.
    pub address: SocketAddr,
    stop: Option<oneshot::Sender<()>>,
    server: Option<JoinHandle<()>>,
}

impl Admin {
    /// Starts the server at the configured address; `None` if it is turned off.
    ///
    /// # Errors
    /// The address cannot be bound, or other machines could reach it and that is not allowed.
    pub(crate) async fn start(
        config: &Config,
        observer: &Arc<Observer>,
    ) -> Result<Option<Self>, StartError> {
        if config.admin == ADMIN_OFF {
            return Ok(None);
        }
        let failed = |source| StartError::Admin { address: config.admin.clone(), source };
        let listener = zepto_rpc::bind_tcp(&config.admin).and_then(TcpListener::from_std);
        let listener = listener.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        Self::check_address(config, address)?;
        let port = OpenPort {
            is_loopback: address.ip().is_loopback(),
            secret: observer.local.secret.clone(),
        };
        let mut router = pages::router(Arc::clone(observer));
        let access = observer.local.access.clone().filter(|access| access.has_logins());
        if access.is_none() {
            router = router.layer(Extension(port));
        }
        let loopback = address.ip().is_loopback().then(|| Loopback {
            users: config.local_users(address),
            hosts: config.allow_hosts.as_slice().into(),
        });
        let pages = Pages { router, access, loopback };
        tracing::info!(%address, "admin HTTP");
        Ok(Some(Self::serving(address, listener, pages)))
    }

    fn serving(address: SocketAddr, listener: TcpListener, pages: Pages) -> Self {
        let (stop, stopped) = oneshot::channel();
        let server = tokio::spawn(serve(listener, pages, stopped));
        Self { address, stop: Some(stop), server: Some(server) }
    }

    /// Refuses a reachable address without TLS, unless `insecure_bind` is set: others could read
    /// the pages, or the key of a login.
    pub(crate) fn check_address(config: &Config, address: SocketAddr) -> Result<(), StartError> {
        let is_allowed =
            address.ip().is_loopback() || config.tls.cert.is_some() || config.insecure_bind;
        if is_allowed { Ok(()) } else { Err(StartError::InsecureAdmin(address)) }
    }

    /// Accepts no more connections, and waits a moment for open requests.
    pub(crate) async fn stop(mut self) {
        drop(self.stop.take());
        if let Some(server) = self.server.take()
            && server.await.is_err()
        {
            tracing::error!("the admin HTTP server panicked");
        }
    }
}

impl Drop for Admin {
    fn drop(&mut self) {
        if let Some(server) = &self.server {
            server.abort();
        }
    }
}

/// The pages, and who may see them.
#[derive(Clone)]
struct Pages {
    router: Router,
    access: Option<Arc<Access>>,
    /// It counts only without `access`.
    loopback: Option<Loopback>,
}

/// Accepts connections up to the limit; further ones wait in the kernel.
async fn serve(listener: TcpListener, pages: Pages, mut stopped: oneshot::Receiver<()>) {
    let mut connections = JoinSet::new();
    loop {
        let has_room = connections.len() < ADMIN_CONNECTIONS_MAX;
        tokio::select! {
            biased;
            // A dropped sender stops the server, too.
            _ = &mut stopped => break,
            Some(ended) = connections.join_next(), if !connections.is_empty() => log_panic(ended),
            accepted = listener.accept(), if has_room => match accepted {
                Ok((stream, from)) => {
                    connections.spawn(serve_connection(stream, from, pages.clone()));
                }
                Err(error) => {
                    tracing::warn!(%error, "the admin HTTP server cannot accept; retrying");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            },
        }
    }
    drop(listener);
    let rest = async {
        while let Some(ended) = connections.join_next().await {
            log_panic(ended);
        }
    };
    if timeout(STOP_WITHIN, rest).await.is_err() {
        tracing::debug!("open requests of the admin HTTP server were aborted");
    }
    connections.shutdown().await;
}

fn log_panic(ended: Result<(), tokio::task::JoinError>) {
    if let Err(error) = ended
        && error.is_panic()
    {
        tracing::error!(%error, "a connection task of the admin HTTP server panicked");
    }
}

/// Serves one request.
async fn serve_connection(mut socket: TcpStream, address: SocketAddr, pages: Pages) {
    let Pages { mut router, access, loopback } = pages;
    let limit = TimeLimit::after(Duration::from_millis(ADMIN_CONNECTION_MS));
    router = router.layer(Extension(limit.clone()));
    let within = Duration::from_millis(ADMIN_HEADER_TIMEOUT_MS);
    let answer = async |stream: &mut TcpStream| {
        let Some(access) = access else {
            if let Some(loopback) = loopback {
                let neighbour = loopback.neighbour(address, stream.local_addr()?).await;
                router = router.layer(from_fn_with_state(neighbour, loopback::check));
            }
            return serve_request(stream, router).await;
        };
        let tls = access.certificates.as_ref().map(|it| TlsAcceptor::from(it.for_https()));
        let with_login = |chain| {
            router.layer(from_fn_with_state(Visitor { access, address, chain }, login::check))
        };
        let Some(tls) = tls else { return serve_request(stream, with_login(None)).await };
        let stream = timeout(within, tls.accept(stream)).await??;
        let router = with_login(Chain::of_peer(stream.get_ref().1));
        serve_request(stream, router).await
    };
    let served = async {
        if let Err(error) = answer(&mut socket).await {
            // A fault of the client.
            tracing::debug!(%error, "a connection to the admin HTTP server failed");
            if error.kind() == io::ErrorKind::TimedOut {
                return;
            }
        }
        zepto_rpc::linger(&mut socket, within).await;
    };
    tokio::select! {
        () = served => {}
        () = limit.reached() => tracing::debug!("a connection to the admin HTTP server timed out"),
    }
}

async fn serve_request(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    router: Router,
) -> io::Result<()> {
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(Duration::from_millis(ADMIN_HEADER_TIMEOUT_MS))
        .keep_alive(false)
        .max_buf_size(ADMIN_HEAD_BYTES_MAX)
        .serve_connection(TokioIo::new(stream), TowerToHyperService::new(router));
    connection.await.map_err(|error| {
        if error.is_timeout() { io::ErrorKind::TimedOut.into() } else { io::Error::other(error) }
    })
}
