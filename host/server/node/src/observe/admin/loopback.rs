//! Keeps other users of the machine, and the pages of web sites, away from a port on loopback that
//! has no login.

use super::login::{PROBES, without_reason};
use super::pages::forbidden;
use axum::extract::{Request, State};
use axum::http::HeaderMap;
use axum::http::header::HOST;
use axum::http::uri::Authority;
use axum::middleware::Next;
use axum::response::Response;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use zepto_rpc::{LocalUsers, Stranger};

/// The clients that such a port serves.
#[derive(Clone, Default)]
pub(super) struct Loopback {
    /// `None` for all.
    pub users: Option<LocalUsers>,
    pub hosts: Arc<[String]>,
}

/// The client of one connection.
#[derive(Clone)]
pub(super) struct Neighbour {
    hosts: Arc<[String]>,
    stranger: Option<Stranger>,
}

impl Loopback {
    pub async fn neighbour(self, peer: SocketAddr, own: SocketAddr) -> Neighbour {
        let stranger = match &self.users {
            Some(users) => users.check(peer, own).await.err(),
            None => None,
        };
        Neighbour { hosts: self.hosts, stranger }
    }
}

/// Middleware that refuses other names and users. Another user gets the status of a probe.
pub(super) async fn check(State(from): State<Neighbour>, request: Request, next: Next) -> Response {
    if let Some(host) = foreign_host(request.headers(), &from.hosts) {
        return forbidden(format!(
            "this port does not know itself as {host:?}; use its address, or start the node with \
             --allow-host"
        ));
    }
    match from.stranger {
        None => next.run(request).await,
        Some(_) if PROBES.contains(&request.uri().path()) => {
            without_reason(next.run(request).await)
        }
        Some(stranger) => forbidden(stranger.to_string()),
    }
}

/// The name in `Host`, unless that is `localhost`, an address or a known name. A web site can point
/// its own name at loopback, and its pages could then read the answers. Browsers always send it.
pub fn foreign_host(headers: &HeaderMap, known: &[String]) -> Option<String> {
    let host = Authority::try_from(headers.get(HOST)?.as_bytes());
    let host = host.as_ref().map_or("", Authority::host);
    let mut names = known.iter().map(String::as_str).chain(["localhost"]);
    let is_address = host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    (!is_address && !names.any(|name| name.eq_ignore_ascii_case(host))).then(|| host.into())
}
