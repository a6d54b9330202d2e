//! The login of the admin server: a key as bearer token or as password, or a certificate.

use super::pages::{PLAIN, answer};
use crate::access::Access;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::http::header::{AUTHORIZATION, HeaderValue, WWW_AUTHENTICATE};
use axum::middleware::Next;
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use std::net::SocketAddr;
use std::sync::Arc;
use zepto_rpc::secure::Chain;

/// The pages that need no login.
const PROBES: [&str; 2] = ["/healthz", "/readyz"];

/// The client of one connection.
#[derive(Clone)]
pub(super) struct Visitor {
    pub access: Arc<Access>,
    pub address: SocketAddr,
    pub chain: Option<Chain>,
}

/// Passes on the requests of identities that have all symbols. A probe tells others no reason.
pub(super) async fn check(
    State(visitor): State<Visitor>,
    request: Request,
    next: Next,
) -> Response {
    let Visitor { access, address, chain } = visitor;
    let key = request.headers().get(AUTHORIZATION).and_then(key_in);
    let is_probe = PROBES.contains(&request.uri().path());
    let caller = match is_probe && key.is_none() && chain.is_none() {
        true => Err(String::new()),
        false => access.web_caller((key.as_deref(), chain), address).await,
    };
    match caller {
        Ok(caller) if caller.restriction().is_none() => next.run(request).await,
        _ if is_probe => match next.run(request).await {
            failed if failed.status().is_server_error() => {
                answer(failed.status(), PLAIN, "unavailable; a login shows why\n".into())
            }
            passed => passed,
        },
        Ok(caller) => {
            let (_, why) = caller.deny("http", "the right to all symbols; use a monitor");
            answer(StatusCode::FORBIDDEN, PLAIN, why + "\n")
        }
        Err(why) => {
            let text = format!("{why}; give a key as bearer token or as password\n");
            let mut response = answer(StatusCode::UNAUTHORIZED, PLAIN, text);
            let challenge = HeaderValue::from_static("Basic realm=\"zepto\"");
            response.headers_mut().insert(WWW_AUTHENTICATE, challenge);
            response
        }
    }
}

fn key_in(header: &HeaderValue) -> Option<Vec<u8>> {
    let (scheme, rest) = header.to_str().ok()?.split_once(' ')?;
    match scheme.to_ascii_lowercase().as_str() {
        "bearer" => Some(rest.trim().into()),
        "basic" => {
            Some(STANDARD.decode(rest.trim()).ok()?.splitn(2, |it| *it == b':').nth(1)?.into())
        }
        _ => None,
    }
}
