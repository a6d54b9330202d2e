//! Signs a request with Signature Version 4 of AWS.
//!
//! `aws-sigv4` would add twelve crates to the first build, for the sake of a hundred lines.

use super::error::HeaderError;
use crate::grant::{Credentials, SigningGrant, Target};
use hyper::header::{AUTHORIZATION, HOST};
use hyper::http::{HeaderMap, HeaderValue, Method};
use jiff::Timestamp;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};
use ring::digest::{Digest, SHA256, digest};
use ring::hmac;

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const DATE: &str = "x-amz-date";
const CONTENT_HASH: &str = "x-amz-content-sha256";
const TOKEN: &str = "x-amz-security-token";
/// The characters that a signature escapes.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// What a signature covers beside the headers.
pub(super) struct Signed<'a> {
    pub method: &'a Method,
    pub target: &'a Target,
    /// SHA-256 of the body.
    pub body: Digest,
    pub time: Timestamp,
}

/// Sets the headers of the signature. It covers all others.
///
/// # Errors
/// The credentials do not fit into a header.
pub(super) fn sign(
    headers: &mut HeaderMap,
    request: &Signed<'_>,
    grant: &SigningGrant,
    key: &Credentials,
) -> Result<(), HeaderError> {
    let value = |text: &str| {
        let mut value = HeaderValue::try_from(text).map_err(HeaderError::Credentials)?;
        value.set_sensitive(true);
        Ok::<_, HeaderError>(value)
    };
    let origin = &request.target.origin;
    let body = hex::encode(request.body);
    let time = request.time.strftime("%Y%m%dT%H%M%SZ").to_string();
    // Proxies remove the default port, and the signature would not match any more.
    let authority = origin.authority();
    let port = if origin.is_tls { ":443" } else { ":80" };
    headers.insert(HOST, value(authority.strip_suffix(port).unwrap_or(&authority))?);
    headers.insert(DATE, value(&time)?);
    headers.insert(CONTENT_HASH, value(&body)?);
    headers.remove(AUTHORIZATION);
    match &key.token {
        Some(token) => headers.insert(TOKEN, value(token)?),
        None => headers.remove(TOKEN),
    };

    let mut names: Vec<&str> = headers.keys().map(|name| name.as_str()).collect();
    names.sort_unstable();
    let lines: String = names.iter().map(|name| line(headers, name)).collect();
    let names = names.join(";");
    let path = canonical_path(&request.target.path, &grant.service);
    let query = canonical_query(&request.target.path_and_query);
    let canonical = format!("{}\n{path}\n{query}\n{lines}\n{names}\n{body}", request.method);

    let day = request.time.strftime("%Y%m%d");
    let scope = format!("{day}/{}/{}/aws4_request", grant.region, grant.service);
    let hash = hex::encode(digest(&SHA256, canonical.as_bytes()));
    let text = format!("{ALGORITHM}\n{time}\n{scope}\n{hash}");
    // Each part of the scope makes the next key, and the last key signs the text.
    let chain = scope.split('/').chain([text.as_str()]);
    let signature = chain.fold(format!("AWS4{}", key.secret).into_bytes(), |key, part| {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), part.as_bytes()).as_ref().to_vec()
    });
    let id = &key.id;
    let signature = hex::encode(signature);
    let authorization = format!(
        "{ALGORITHM} Credential={id}/{scope}, SignedHeaders={names}, Signature={signature}"
    );
    headers.insert(AUTHORIZATION, value(&authorization)?);
    Ok(())
}

/// A header with all its values, and with single spaces in them.
fn line(headers: &HeaderMap, name: &str) -> String {
    let values = headers.get_all(name).iter().map(|value| {
        String::from_utf8_lossy(value.as_bytes()).split_whitespace().collect::<Vec<_>>().join(" ")
    });
    format!("{name}:{}\n", values.collect::<Vec<_>>().join(","))
}

/// A part of a URL with exactly the escapes that a signature has.
fn escaped(part: &str) -> String {
    percent_encode(&percent_decode_str(part).collect::<Vec<u8>>(), ESCAPED).to_string()
}

/// S3 escapes the path once, all other services twice.
fn canonical_path(path: &str, service: &str) -> String {
    let once = path.split('/').map(escaped).collect::<Vec<_>>().join("/");
    if service == "s3" { once } else { once.replace('%', "%25") }
}

fn canonical_query(path_and_query: &str) -> String {
    let query = path_and_query.split_once('?').map_or("", |(_, query)| query);
    let pairs = query.split('&').filter(|pair| !pair.is_empty());
    let pairs = pairs.map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    let mut pairs: Vec<_> = pairs.map(|(key, value)| (escaped(key), escaped(value))).collect();
    pairs.sort();
    pairs.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join("&")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected signatures are those that botocore computes for the same requests.
    #[test]
    fn signatures_are_those_of_the_reference_client() {
        let signature = |service, (method, url): (Method, &str), note, body: &str, token| {
            let grant = format!("eu-west-1/{service}=env@https://a").parse().unwrap();
            let token = Option::map(token, str::to_owned);
            let key = Credentials { id: "id".into(), secret: "secret".into(), token };
            let mut headers = HeaderMap::new();
            if let Some(note) = note {
                headers.insert("x-note", HeaderValue::from_static(note));
            }
            let target = url.parse().unwrap();
            let time = "2026-12-20T08:15:00Z".parse().unwrap();
            let body = digest(&SHA256, body.as_bytes());
            let request = Signed { method: &method, target: &target, body, time };
            sign(&mut headers, &request, &grant, &key).unwrap();
            headers[AUTHORIZATION].to_str().unwrap().to_owned()
        };
        let url = "https://b.example/p/date%3D1/a%20b?uploadId=a%2Bb%2F&partNumber=2";
        assert_eq!(
            signature("s3", (Method::PUT, url), Some("a   b"), "abc", None),
            "AWS4-HMAC-SHA256 Credential=id/20261220/eu-west-1/s3/aws4_request, \
             SignedHeaders=host;x-amz-content-sha256;x-amz-date;x-note, \
             Signature=c943f15f3c80cfd0b198e5ba198be8c21f092ba58dee6164efbaff168c84db2f"
        );
        let request = (Method::POST, "http://10.0.0.9:8333/b/k?uploads");
        let signed = signature("s3", request, None, "", Some("token"));
        assert!(
            signed.ends_with("6160c96b6a876ff1ce6a3c03e33cbfc419472bd1a41dd2dbc665bdbc5d90e648")
        );
        let request = (Method::GET, "https://b.example/a%20b/?b=2&a=1&a=0");
        let signed = signature("ec2", request, None, "", None);
        assert!(
            signed.ends_with("b745242c96771a16264cdc7512cc445c56e1bbb140ea2531d25b9635e0c764bc")
        );
    }
}
