//! The login of the admin server: a key as bearer token or as password, or a certificate.

use super::pages::{failure, forbidden};
use super::web::allows_restricted;
use crate::access::{Access, Caller};
use axum::extract::{FromRequestParts, Request, State};
use axum::http::header::{AUTHORIZATION, HOST, HeaderValue, WWW_AUTHENTICATE};
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{StatusCode, Version};
use axum::middleware::Next;
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use zepto_protocol::message::Role;
use zepto_rpc::Rejection;
use zepto_rpc::secure::{Chain, ClusterSecret, Key};

/// The pages that need no login.
pub(super) const PROBES: [&str; 2] = ["/healthz", "/readyz"];

/// The client of one connection.
#[derive(Clone)]
pub(super) struct Visitor {
    pub access: Arc<Access>,
    pub address: SocketAddr,
    pub chain: Option<Chain>,
}

/// Middleware that requires a login. A restricted identity gets only the pages about its symbols.
/// Without a login, a probe gives its status but no reason.
pub(super) async fn check(
    State(visitor): State<Visitor>,
    mut request: Request,
    next: Next,
) -> Response {
    let Visitor { access, address, chain } = visitor;
    let key = request.headers().get(AUTHORIZATION).and_then(key_in);
    let is_probe = PROBES.contains(&request.uri().path());
    let caller = if is_probe && key.is_none() && chain.is_none() {
        Err(String::new())
    } else {
        access.web_caller(key.as_deref(), chain, address).await.map_err(|error| error.to_string())
    };
    match caller {
        Ok(caller) if caller.restriction().is_none() || allows_restricted(request.uri().path()) => {
            request.extensions_mut().insert(caller);
            next.run(request).await
        }
        _ if is_probe => without_reason(next.run(request).await),
        Ok(caller) => {
            let why = caller.deny("http", "the right to all symbols; use a monitor");
            forbidden(why.text + ", or the view Ticks of the web page")
        }
        Err(why) => challenge(&why),
    }
}

/// The answer of a probe, for a visitor who may not see more than its status.
pub(super) fn without_reason(answer: Response) -> Response {
    if answer.status().is_server_error() {
        return failure(answer.status(), "unavailable; a login shows why");
    }
    answer
}

/// The admin port of a node that has no identities.
#[derive(Clone)]
pub(super) struct OpenPort {
    pub is_loopback: bool,
    pub secret: Option<ClusterSecret>,
}

/// A visitor who may see ticks: an identity from the role reader on, or a user of this machine who
/// could also query the node.
pub(super) struct Reader(Option<Caller>);

impl<S: Sync> FromRequestParts<S> for Reader {
    type Rejection = Response;

    async fn from_request_parts(request: &mut Parts, _: &S) -> Result<Self, Response> {
        if let Some(caller) = request.extensions.remove::<Caller>() {
            caller.need(Role::Reader, || "http".into()).map_err(forbidden)?;
            return Ok(Self(Some(caller)));
        }
        let port = request.extensions.get::<OpenPort>();
        let Some(port) = port.filter(|it| it.is_loopback && is_local(request)) else {
            return Err(forbidden(
                "beyond loopback, ticks need the login of a reader; add one with `zepto-host \
                 access add`, and start the node with --access-file and --tls-cert",
            ));
        };
        let key = request.headers.get(AUTHORIZATION).and_then(key_in).map(|text| Key::new(&text));
        let is_proved = |secret: &ClusterSecret| {
            key.is_some_and(|key| secret.key(key.id()).is_some_and(|known| *known == key))
        };
        if port.secret.as_ref().is_none_or(is_proved) {
            Ok(Self(None))
        } else {
            Err(challenge("ticks need the cluster secret"))
        }
    }
}

impl Reader {
    /// Its login, if the node has identities.
    pub fn into_caller(self) -> Option<Caller> {
        self.0
    }

    pub fn has_symbol(&self, name: &str) -> bool {
        self.0.as_ref().and_then(Caller::restriction).is_none_or(|own| own.has_symbol(name))
    }

    pub fn has_table(&self, number: u16) -> bool {
        self.0.as_ref().and_then(Caller::restriction).is_none_or(|own| own.has_table(number))
    }

    /// Denies a series that the reader may not read.
    pub fn check(&self, table: u16, symbol: &str) -> Result<(), Rejection> {
        let checked = self.0.as_ref().map(|caller| caller.check_series("http", table, symbol));
        checked.unwrap_or(Ok(()))
    }
}

/// Whether a request has come through no proxy, and names loopback. The name matters because of DNS
/// rebinding: a web site could point its own name at loopback and read the answers.
fn is_local(Parts { headers, version, .. }: &Parts) -> bool {
    let host = headers.get(HOST).and_then(|it| Authority::try_from(it.as_bytes()).ok());
    let is_loopback = |host: &str| {
        host.eq_ignore_ascii_case("localhost")
            || host.trim_matches(['[', ']']).parse().is_ok_and(|it: IpAddr| it.is_loopback())
    };
    let is_of_proxy =
        |name: &str| name.contains("forwarded") || matches!(name, "via" | "x-real-ip");
    // By default nginx adds no header, but speaks HTTP/1.0, which no browser does.
    *version > Version::HTTP_10
        && host.is_some_and(|it| is_loopback(it.host()))
        && !headers.keys().any(|it| is_of_proxy(it.as_str()))
}

fn challenge(why: &str) -> Response {
    let text = format!("{why}; give a key as bearer token or as password");
    let mut response = failure(StatusCode::UNAUTHORIZED, text);
    response
        .headers_mut()
        .insert(WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"zepto\""));
    response
}

/// The key in a header `Authorization`: a bearer token, or the password of a basic login.
pub fn key_in(header: &HeaderValue) -> Option<Vec<u8>> {
    let (scheme, rest) = header.to_str().ok()?.split_once(' ')?;
    match scheme.to_ascii_lowercase().as_str() {
        // The clients of InfluxDB call it a token.
        "bearer" | "token" => Some(rest.trim().into()),
        "basic" => {
            Some(STANDARD.decode(rest.trim()).ok()?.splitn(2, |it| *it == b':').nth(1)?.into())
        }
        _ => None,
    }
}
