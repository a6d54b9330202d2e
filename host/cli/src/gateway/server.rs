//! Accepts connections, with or without TLS, and ends them in order.

use core::pin::pin;
use core::time::Duration;
use std::io;
use std::sync::Arc;

use axum::body::Body;
use axum::http::Method;
use futures_util::FutureExt as _;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use rustix::net::sockopt::set_tcp_user_timeout;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::RwLock;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use zepto_rpc::Stranger;
use zepto_rpc::secure::Certificates;

use super::limits::{
    BODY_WITHIN, CONNECTIONS_MAX, HEAD_BYTES_MAX, HEAD_WITHIN, REFUSED_SILENT_FOR, STALLED_AFTER,
};
use super::{Gateway, router};

/// Pause after an error while accepting.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Time between two looks at the certificate and at idle sessions.
const TIDY_EVERY: Duration = Duration::from_secs(10);
/// Time to finish open requests after a signal. Then their responses break.
const STOP_WITHIN: Duration = Duration::from_secs(5);

/// Serves until `end`.
pub(super) async fn serve(
    listener: TcpListener,
    certificates: Option<Certificates>,
    gateway: Arc<Gateway>,
    end: impl Future<Output = ()>,
) {
    allow_many_files();
    let mut end = pin!(end);
    let mut tidying = pin!(tidy(&gateway, certificates.clone()));
    let mut connections = JoinSet::new();
    loop {
        let has_room = connections.len() < CONNECTIONS_MAX + gateway.streams.all();
        tokio::select! {
            () = &mut end => break,
            () = &mut tidying => {}
            // A panic has printed its message, and ends only its connection.
            Some(_) = connections.join_next() => {}
            accepted = listener.accept(), if has_room => match accepted {
                Ok((socket, _)) => {
                    let tls = certificates.as_ref().map(|it| it.for_https().into());
                    connections.spawn(serve_socket(socket, tls, Arc::clone(&gateway)));
                }
                Err(error) => {
                    tracing::warn!(%error, "the gateway cannot accept a connection; retrying");
                    sleep(ACCEPT_PAUSE).await;
                }
            },
        }
    }
    drop(listener);
    gateway.stop.send_replace(true);
    let finished = async { while connections.join_next().await.is_some() {} };
    if timeout(STOP_WITHIN, finished).await.is_err() {
        tracing::warn!(
            responses = connections.len(),
            "the gateway ends, and breaks open responses"
        );
    }
}

/// The usual soft limit of 1,024 open files is less than the connections need.
fn allow_many_files() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
        tracing::warn!(%error, "cannot raise the limit of open files");
    }
}

/// Forgets idle sessions, and reads a renewed certificate. It never returns.
async fn tidy(gateway: &Gateway, certificates: Option<Certificates>) {
    let mut reported = None;
    loop {
        sleep(TIDY_EVERY).await;
        gateway.sessions.forget_idle();
        let Some(certificates) = certificates.clone() else { continue };
        let read = spawn_blocking(move || certificates.reload().and(certificates.check_own()));
        let error = read.await.ok().and_then(Result::err).map(|error| error.to_string());
        if let Some(error) = error.as_ref().filter(|_| error != reported) {
            tracing::warn!(error, "the gateway keeps its last valid certificate");
        }
        reported = error;
    }
}

async fn serve_socket(mut socket: TcpStream, tls: Option<TlsAcceptor>, gateway: Arc<Gateway>) {
    let mut stop = gateway.stop.subscribe();
    let served = async {
        socket.set_nodelay(true)?;
        set_tcp_user_timeout(&socket, STALLED_AFTER.as_millis() as u32)?;
        let stranger = match &gateway.users {
            Some(users) => users.check(socket.peer_addr()?, socket.local_addr()?).await.err(),
            None => None,
        };
        match tls {
            Some(tls) => {
                let secure = timeout(HEAD_WITHIN, tls.accept(&mut socket)).await??;
                serve_http(secure, stranger, gateway).await
            }
            None => serve_http(&mut socket, stranger, gateway).await,
        }
    };
    if let Err(error) = served.await {
        tracing::debug!(%error, "a connection to the gateway has failed");
    }
    // Many callers read a refusal only when they have sent their whole body.
    tokio::select! {
        _ = timeout(BODY_WITHIN, zepto_rpc::linger(&mut socket, REFUSED_SILENT_FOR)) => {}
        _ = stop.wait_for(|is_stopped| *is_stopped) => {}
    }
}

async fn serve_http(
    socket: impl AsyncRead + AsyncWrite + Unpin,
    stranger: Option<Stranger>,
    gateway: Arc<Gateway>,
) -> io::Result<()> {
    let mut stop = gateway.stop.subscribe();
    // Each write holds it, so that a connection counts until its write has ended.
    let writes = Arc::new(RwLock::new(()));
    let service = service_fn(|request: hyper::Request<hyper::body::Incoming>| {
        let gateway = Arc::clone(&gateway);
        let (mut head, body) = request.into_parts();
        head.extensions.insert(stranger.clone());
        let is_write = head.method == Method::POST;
        if let Some(why @ Stranger::Unknown(_)) = stranger.as_ref().filter(|_| is_write) {
            tracing::warn!(%why, "a write has no known user, perhaps because its caller has left");
        }
        let response = async move { router::respond(&gateway, &head, Body::new(body)).await };
        if !is_write {
            return response.map(Ok).left_future();
        }
        // A response is dropped when its caller leaves, but a body that has arrived is stored.
        let running = Arc::clone(&writes).try_read_owned();
        tokio::spawn(response.inspect(|_| drop(running))).right_future()
    });
    let served = async {
        let mut connection = pin!(
            http1::Builder::new()
                .timer(TokioTimer::new())
                .header_read_timeout(HEAD_WITHIN)
                .max_buf_size(HEAD_BYTES_MAX)
                .serve_connection(TokioIo::new(socket), service)
        );
        tokio::select! {
            served = &mut connection => return served,
            _ = stop.wait_for(|is_stopped| *is_stopped) => {}
        }
        connection.as_mut().graceful_shutdown();
        connection.await
    };
    let served = served.await;
    drop(writes.write().await);
    served.map_err(io::Error::other)
}
