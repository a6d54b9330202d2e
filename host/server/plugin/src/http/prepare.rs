//! Checks a request against the grants before it is sent. Secrets are filled in only when it is
//! sent, only into header values, and only for their own origin.

use super::FileBody;
use super::error::HeaderError;
use crate::grant::{Grants, SecretGrant, SigningGrant, Target};
use crate::vet::Rejected;
use core::fmt;
use core::time::Duration;
use hyper::header::{HeaderName, HeaderValue};
use std::path::PathBuf;
use zepto_abi::plugin::PluginStatus;
use zepto_core::limits::{
    PLUGIN_HTTP_BODY_BYTES_DEFAULT, PLUGIN_HTTP_BODY_BYTES_MAX, PLUGIN_HTTP_HEADER_BYTES_MAX,
    PLUGIN_HTTP_HEADERS_MAX, PLUGIN_HTTP_TIMEOUT_MS, PLUGIN_HTTP_TIMEOUT_MS_MAX,
};
use zepto_message::Request;

/// Headers that only the host sets: they decide where a request goes and where it ends.
const RESERVED_HEADERS: [&str; 9] = [
    "host",
    "content-length",
    "connection",
    "transfer-encoding",
    "upgrade",
    "te",
    "trailer",
    "proxy-authorization",
    "expect",
];
const SECRET: &str = "${secret:";

/// The value of a header, or the parts that it is made of.
#[derive(Clone)]
enum Value {
    Plain(HeaderValue),
    /// The text before the secret, the secret, and the text after it.
    Secret {
        before: String,
        grant: SecretGrant,
        after: String,
    },
}

/// A request that was checked and may be made.
pub struct Prepared {
    pub(super) method: hyper::Method,
    pub(super) target: Target,
    pub(super) headers: Headers,
    pub(super) body: Vec<u8>,
    /// The file that is sent in place of `body`.
    pub(super) file: Option<FileBody>,
    pub(super) signing: Option<SigningGrant>,
    pub(super) ca: Option<PathBuf>,
    pub(super) timeout: Duration,
    /// Size limit of the answer's body.
    pub(super) body_max: usize,
    /// Size limit of a message with the answer.
    pub(super) message_max: usize,
    pub(super) is_stream: bool,
}

impl fmt::Debug for Prepared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}{}", self.method, self.target.origin, self.target.path_and_query)
    }
}

impl Prepared {
    /// Size of its headers and body in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.headers.bytes + self.body.len()
    }
}

/// The headers of a request, before secrets are filled in.
#[derive(Clone)]
pub(super) struct Headers {
    headers: Vec<(HeaderName, Value)>,
    bytes: usize,
}

impl Headers {
    fn check(request: &Request<'_>, target: &Target, grants: &Grants) -> Result<Self, Rejected> {
        let too_big = |text| Rejected { reason: "too_many", status: PluginStatus::TooBig, text };
        let count = request.headers.len();
        if count > PLUGIN_HTTP_HEADERS_MAX {
            return Err(too_big(format!("{count} headers, at most {PLUGIN_HTTP_HEADERS_MAX}")));
        }
        // Before anything is copied: many headers may refer to the same bytes.
        let bytes = request.headers.iter().map(|(name, value)| name.len() + value.len()).sum();
        if bytes > PLUGIN_HTTP_HEADER_BYTES_MAX {
            let text = format!("headers of {bytes} bytes, at most {PLUGIN_HTTP_HEADER_BYTES_MAX}");
            return Err(too_big(text));
        }
        let headers =
            request.headers.iter().map(|(name, value)| header(name, value, target, grants));
        Ok(Self { headers: headers.collect::<Result<_, _>>()?, bytes })
    }

    /// Fills in the secrets, which are read from files.
    ///
    /// # Errors
    /// When a secret cannot be read.
    pub fn fill(self) -> Result<Vec<(HeaderName, HeaderValue)>, HeaderError> {
        let fill = |(name, value)| {
            let value = match value {
                Value::Plain(value) => value,
                Value::Secret { before, grant, after } => {
                    let text = format!("{before}{}{after}", grant.read()?);
                    let mut value = HeaderValue::try_from(text).map_err(HeaderError::Value)?;
                    value.set_sensitive(true);
                    value
                }
            };
            Ok((name, value))
        };
        self.headers.into_iter().map(fill).collect()
    }
}

/// Checks a request. Its answer has to fit into messages of `message_max` bytes.
///
/// # Errors
/// The reason why the request is refused.
pub fn prepare(
    request: &Request<'_>,
    file: Option<FileBody>,
    target: Target,
    grants: &Grants,
    message_max: usize,
) -> Result<Prepared, Rejected> {
    let allowed = grants.http.iter().find(|grant| grant.allows(request.method, &target));
    let Some(allowed) = allowed else {
        let text = format!("no grant for {} {}{}", request.method, target.origin, target.path);
        return Err(denied(text));
    };
    let elsewhere = [request.url.as_bytes(), request.body];
    if elsewhere.iter().any(|bytes| contains(bytes, SECRET.as_bytes())) {
        return Err(denied("a secret is allowed only in a header's value".into()));
    }
    if file.is_some() && !request.body.is_empty() {
        return Err(invalid("a request has a body or a file, not both".into()));
    }
    let wanted = match request.timeout_ms {
        0 => PLUGIN_HTTP_TIMEOUT_MS,
        ms => u64::from(ms).min(PLUGIN_HTTP_TIMEOUT_MS_MAX),
    };
    let method = hyper::Method::from_bytes(request.method.as_bytes());
    Ok(Prepared {
        method: method.map_err(|error| invalid(error.to_string()))?,
        headers: Headers::check(request, &target, grants)?,
        body: request.body.to_vec(),
        file,
        signing: grants.signing.iter().find(|grant| grant.origin == target.origin).cloned(),
        ca: allowed.ca.clone(),
        timeout: Duration::from_millis(wanted),
        body_max: match request.max_body as usize {
            0 => PLUGIN_HTTP_BODY_BYTES_DEFAULT,
            bytes => bytes.min(PLUGIN_HTTP_BODY_BYTES_MAX),
        },
        message_max,
        is_stream: request.is_stream,
        target,
    })
}

fn header(
    name: &str,
    value: &str,
    target: &Target,
    grants: &Grants,
) -> Result<(HeaderName, Value), Rejected> {
    let lower = name.to_ascii_lowercase();
    if RESERVED_HEADERS.contains(&lower.as_str()) {
        return Err(denied(format!("header {lower} is set by the host")));
    }
    let name = HeaderName::try_from(lower).map_err(|error| invalid(error.to_string()))?;
    let Some((before, rest)) = value.split_once(SECRET) else {
        let value = HeaderValue::try_from(value).map_err(|error| invalid(error.to_string()))?;
        return Ok((name, Value::Plain(value)));
    };
    let Some((secret, after)) = rest.split_once('}') else {
        return Err(denied("a secret needs a closing }".into()));
    };
    if after.contains(SECRET) {
        return Err(denied("a header may have only one secret".into()));
    }
    let known = grants.secrets.iter().filter(|grant| grant.name == secret);
    let grant = known.clone().find(|grant| grant.origin == target.origin);
    let grant = grant.ok_or_else(|| {
        denied(match known.count() {
            0 => format!("no grant for secret {secret:?}"),
            _ => format!("secret {secret:?} is not for {}", target.origin),
        })
    })?;
    Ok((name, Value::Secret { before: before.into(), grant: grant.clone(), after: after.into() }))
}

fn denied(text: String) -> Rejected {
    Rejected { reason: "not_granted", status: PluginStatus::Denied, text }
}

fn invalid(text: String) -> Rejected {
    Rejected { reason: "malformed", status: PluginStatus::Invalid, text }
}

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::grant::Grant;

    fn prepare_one(url: &str, headers: &[(&str, &str)], body: &[u8]) -> Result<Prepared, Rejected> {
        let grants: Vec<Grant> = [
            "http=GET,POST https://api:443/v1/*;ca=/ca.crt",
            "http=GET https://other:443/*",
            "secret=token=file:/no/such/file@https://api:443",
        ]
        .iter()
        .map(|text| text.parse().unwrap())
        .collect();
        let method = if body.is_empty() { "GET" } else { "POST" };
        let headers = headers.to_vec();
        let request = Request { method, url, headers, body, ..Request::default() };
        prepare(&request, None, url.parse().unwrap(), &Grants::of(&grants), 1 << 20)
    }

    fn refused(url: &str, headers: &[(&str, &str)], body: &[u8], text: &str) {
        let wrong = prepare_one(url, headers, body).unwrap_err();
        assert!(wrong.text.contains(text), "{wrong}");
        assert_eq!(wrong.status, PluginStatus::Denied);
    }

    #[test]
    fn granted_request_has_certificates_and_limits() {
        let headers = [("Authorization", "Bearer ${secret:token}"), ("accept", "a/b")];
        let request = prepare_one("https://api/v1/x?y", &headers, b"").unwrap();
        assert_eq!(request.ca.as_deref(), Some("/ca.crt".as_ref()));
        assert_eq!(request.timeout, Duration::from_millis(PLUGIN_HTTP_TIMEOUT_MS));
        assert_eq!(request.body_max, PLUGIN_HTTP_BODY_BYTES_DEFAULT);
        // The secret is read when the request is made, so it may be rotated.
        assert!(request.headers.fill().unwrap_err().to_string().contains("/no/such/file"));
    }

    #[test]
    fn secret_goes_only_to_its_origin() {
        let header = [("authorization", "Bearer ${secret:token}")];
        refused("https://other/x", &header, b"", "\"token\" is not for https://other:443");
        refused("https://api/v1/${secret:token}", &[], b"", "a header's value");
        refused("https://api/v1/x?t=${secret:token}", &[], b"", "a header's value");
        refused("https://api/v1/x", &[], b"t=${secret:token}", "a header's value");
        refused("https://api/v1/x", &[("a", "${secret:none}")], b"", "no grant for secret");
        refused("https://api/v1/x", &[("a", "${secret:token")], b"", "closing }");
    }

    #[test]
    fn routing_headers_are_reserved() {
        for name in ["Host", "content-length", "Connection", "Transfer-Encoding", "upgrade"] {
            refused("https://api/v1/x", &[(name, "x")], b"", "is set by the host");
        }
        for (name, value) in [("a b", "x"), ("a", "x\r\nb: c"), ("", "x")] {
            let wrong = prepare_one("https://api/v1/x", &[(name, value)], b"").unwrap_err();
            assert_eq!(wrong.status, PluginStatus::Invalid, "{name:?}");
        }
    }

    #[test]
    fn total_size_of_headers_is_limited() {
        let value = "x".repeat(2000);
        let headers = [("a", value.as_str()); 33];
        let wrong = prepare_one("https://api/v1/x", &headers, b"").unwrap_err();
        assert_eq!(wrong.status, PluginStatus::TooBig, "{wrong}");
        let request = prepare_one("https://api/v1/x", &headers[..32], b"").unwrap();
        assert_eq!(request.bytes(), 32 * 2001);
        let many = [("a", "x"); PLUGIN_HTTP_HEADERS_MAX + 1];
        assert!(prepare_one("https://api/v1/x", &many, b"").is_err());
    }

    #[test]
    fn request_without_grant_is_denied() {
        refused("https://api/v2/x", &[], b"", "no grant for GET https://api:443/v2/x");
        refused("http://169.254.169.254/latest", &[], b"", "no grant");
        refused("https://other/x", &[], b"body", "no grant for POST");
    }
}
