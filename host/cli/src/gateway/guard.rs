//! Keeps the pages of other web sites from reading and writing through a user's browser.
//!
//! A browser names the site of a script in `Origin`. A site can also point its own name at the
//! gateway, and then it is the same origin; so without TLS, only known names are answered.

use axum::http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS,
    CACHE_CONTROL, ORIGIN, VARY, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, Uri};
use thiserror::Error;

use super::problem::Problem;

const RESOURCE_POLICY: HeaderName = HeaderName::from_static("cross-origin-resource-policy");

/// Who may ask.
pub(super) struct Guard {
    origins: Vec<String>,
    /// `None` with TLS, where the browser checks the name.
    hosts: Option<Vec<String>>,
}

/// Why the value of a flag is invalid.
#[derive(Debug, Error)]
pub(super) enum NameError {
    #[error("write the scheme and the host of one site, such as https://charts.example.com")]
    Origin,
    #[error("write one name without a port, such as gateway.example.com")]
    Host,
}

/// An origin as browsers write it.
pub(super) fn parse_origin(text: &str) -> Result<String, NameError> {
    let uri: Uri = text.parse().map_err(|_| NameError::Origin)?;
    let (Some(scheme), Some(host), "/") = (uri.scheme_str(), uri.host(), uri.path()) else {
        return Err(NameError::Origin);
    };
    let port = match (scheme, uri.port_u16()) {
        _ if host.contains('*') => return Err(NameError::Origin),
        (_, None) | ("http", Some(80)) | ("https", Some(443)) => String::new(),
        (_, Some(port)) => format!(":{port}"),
    };
    Ok(format!("{scheme}://{host}{port}").to_ascii_lowercase())
}

pub(super) fn parse_host(text: &str) -> Result<String, NameError> {
    let is_name = text.parse::<Authority>().is_ok_and(|it| it.host() == text);
    if is_name && !text.contains('*') {
        Ok(text.to_ascii_lowercase())
    } else {
        Err(NameError::Host)
    }
}

impl Guard {
    pub(super) fn new(origins: Vec<String>, hosts: Option<Vec<String>>) -> Self {
        Self { origins, hosts }
    }

    /// Refuses a request that a page of another site may have made.
    pub(super) fn check(&self, request: &HeaderMap) -> Result<(), Problem> {
        let forbidden = |text: String| Err(Problem::new(StatusCode::FORBIDDEN, text));
        if let Some(origin) = request.get(ORIGIN).filter(|origin| !self.allows(origin)) {
            return forbidden(format!(
                "pages of {origin:?} may not use this gateway; start it with --allow-origin"
            ));
        }
        let foreign = |known: &Vec<String>| zepto_node::foreign_host(request, known);
        let Some(host) = self.hosts.as_ref().and_then(foreign) else { return Ok(()) };
        forbidden(format!(
            "this gateway does not know itself as {host:?}; start it with --allow-host, or use its \
             address"
        ))
    }

    /// Tells a browser what a page may do with a response.
    pub(super) fn mark(&self, origin: Option<HeaderValue>, response: &mut HeaderMap) {
        // It replaces the weaker value that a stream of events comes with.
        response.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        let always = [
            (RESOURCE_POLICY, "same-origin"),
            (VARY, "Origin"),
            (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        ];
        response.extend(always.map(|(name, value)| (name, HeaderValue::from_static(value))));
        if let Some(origin) = origin.filter(|origin| self.allows(origin)) {
            let allowed = HeaderValue::from_static(
                "Authorization, Content-Encoding, Content-Type, Last-Event-ID",
            );
            response.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
            response.insert(ACCESS_CONTROL_ALLOW_HEADERS, allowed);
            response.insert(ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static("Zepto-Note"));
        }
    }

    fn allows(&self, origin: &HeaderValue) -> bool {
        self.origins.iter().any(|allowed| allowed == origin)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allowed_origin_is_one_site_as_browsers_write_it() {
        for (text, origin) in [
            ("HTTPS://Charts.Example.com:443/", "https://charts.example.com"),
            ("http://localhost:3000", "http://localhost:3000"),
        ] {
            assert_eq!(parse_origin(text).unwrap(), origin);
        }
        for text in ["*", "null", "example.com", "https://*.example.com", "https://a.com/b", ""] {
            assert!(parse_origin(text).is_err(), "{text}");
        }
    }
}
