//! Exchanges the token of a role for a temporary key, with `AssumeRoleWithWebIdentity` of STS.

use super::body::Body;
use super::connection::{Connection, Server, collect};
use super::error::{HttpError, failure, io};
use crate::grant::{Credentials, Role};
use core::time::Duration;
use hyper::header::{CONTENT_LENGTH, CONTENT_TYPE, HOST};
use hyper::{Request, StatusCode};
use jiff::{SignedDuration, Timestamp};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use roxmltree::{Document, ParsingOptions};
use std::collections::BTreeMap;
use tokio::sync::Mutex;
use tokio::time::timeout;
use zepto_abi::plugin::PluginStatus;

const ANSWER_WITHIN: Duration = Duration::from_secs(10);
/// Limits of an answer. The second one also bounds the recursion of its parser.
const ANSWER_BYTES_MAX: usize = 64 << 10;
const XML_NODES_MAX: u32 = 128;
/// A key is not used in its last minute: a request takes time, and clocks differ.
const MARGIN: SignedDuration = SignedDuration::from_mins(1);
/// Errors that pass, although they have the code 400.
const PASSING: [&str; 2] = ["Throttling", "IDPCommunicationError"];
/// Errors with which a server refuses a key that has ended early.
const ENDED: [&str; 3] = ["ExpiredToken", "InvalidToken", "InvalidAccessKeyId"];

struct Session {
    key: Credentials,
    /// When the service was last asked.
    asked: Timestamp,
    expires: Timestamp,
}

impl Session {
    fn is_valid(&self, now: Timestamp) -> bool {
        self.expires.duration_since(now) > MARGIN
    }

    /// The service is asked again when half of the remaining time is over.
    fn is_fresh(&self, now: Timestamp) -> bool {
        self.is_valid(now) && now.duration_since(self.asked) < self.expires.duration_since(now)
    }
}

/// The keys of roles. Requests wait for the one that fetches a key.
#[derive(Default)]
pub(super) struct Roles(Mutex<BTreeMap<Role, Session>>);

impl Roles {
    /// Forgets the key with this session token, if the body of a refusal says that it has ended.
    pub async fn hear_refusal(&self, session_token: &[u8], body: &[u8]) {
        let body = String::from_utf8_lossy(body);
        if ENDED.iter().any(|code| body.contains(code)) {
            self.0.lock().await.retain(|_, session| {
                session.key.token.as_ref().is_none_or(|token| token.as_bytes() != session_token)
            });
        }
    }

    /// A key for requests to a server. While the service fails, the last one is used to its end.
    pub async fn key(
        &self,
        role: Role,
        token: &str,
        to: &Server,
    ) -> Result<Credentials, HttpError> {
        let mut all = self.0.lock().await;
        let now = Timestamp::now();
        if let Some(session) = all.get(&role).filter(|session| session.is_fresh(now)) {
            return Ok(session.key.clone());
        }
        let late =
            |_| Err(failure(PluginStatus::Timeout, format!("no answer in {ANSWER_WITHIN:?}")));
        let error =
            match timeout(ANSWER_WITHIN, assume(&role, token, to)).await.unwrap_or_else(late) {
                Ok((key, expires)) => {
                    all.insert(role, Session { key: key.clone(), asked: now, expires });
                    return Ok(key);
                }
                Err(error) => error,
            };
        // The plugin gets this text, and a service may quote the token or the form.
        let why = error.text.replace(&encoded(token), "...").replace(token, "...");
        let why = format!("{} gives no key for the role {}: {why}", role.service, role.arn);
        let last = all.get_mut(&role).filter(|session| session.is_valid(now));
        let last = last.ok_or_else(|| failure(error.status, &why))?;
        tracing::warn!("{why}; the last key is valid until {}", last.expires);
        last.asked = now;
        Ok(last.key.clone())
    }
}

fn encoded(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

async fn assume(
    role: &Role,
    token: &str,
    to: &Server,
) -> Result<(Credentials, Timestamp), HttpError> {
    let [arn, token] = [&role.arn, token].map(encoded);
    let form = format!(
        "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleSessionName=zepto&RoleArn={arn}\
         &WebIdentityToken={token}"
    );
    let message = Request::post("/")
        .header(HOST, role.service.authority())
        .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
        .header(CONTENT_LENGTH, form.len())
        .body(Body::Bytes(form.into()));
    let ca = to.ca.clone().filter(|_| to.origin.host == role.service.host);
    let mut connection = Connection::open(&Server { origin: role.service.clone(), ca }).await?;
    let (head, body) = connection.send(message.map_err(io)?).await?.into_parts();
    let (body, _) = collect(body, ANSWER_BYTES_MAX).await?;
    read(head.status, &String::from_utf8_lossy(&body))
}

/// The key in an answer, and when it expires.
fn read(code: StatusCode, body: &str) -> Result<(Credentials, Timestamp), HttpError> {
    let options = ParsingOptions { nodes_limit: XML_NODES_MAX, ..ParsingOptions::default() };
    let document = Document::parse_with_options(body, options).ok();
    let text = |name: &str| {
        let found = document.as_ref()?.descendants().find(|node| node.tag_name().name() == name);
        Some(found?.text()?.trim().to_owned())
    };
    if !code.is_success() {
        let is_passing = code.is_server_error()
            || code == StatusCode::TOO_MANY_REQUESTS
            || text("Code").is_some_and(|code| PASSING.contains(&code.as_str()));
        let mut said = vec![format!("it answers {}", code.as_u16())];
        said.extend(["Code", "Message"].into_iter().filter_map(text));
        let status = if is_passing { PluginStatus::Io } else { PluginStatus::Denied };
        return Err(failure(status, said.join(", ")));
    }
    let needed = |name| text(name).ok_or_else(|| io(format!("its answer has no {name}")));
    let id = needed("AccessKeyId")?;
    let secret = needed("SecretAccessKey")?;
    let key = Credentials { id, secret, token: Some(needed("SessionToken")?) };
    Ok((key, needed("Expiration")?.parse().map_err(io)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_is_renewed_long_before_its_end() {
        let at = |minute: i64| Timestamp::from_second(60 * minute).unwrap();
        let key = Credentials { id: "a".into(), secret: "b".into(), token: None };
        let session = Session { key, asked: at(0), expires: at(60) };
        let states = [29, 30, 59].map(at).map(|now| (session.is_fresh(now), session.is_valid(now)));
        assert_eq!(states, [(true, true), (false, true), (false, false)]);
    }

    #[test]
    fn refusal_differs_from_a_failure_that_passes() {
        for (code, body, status) in [
            (403, "<Code>AccessDenied</Code>", PluginStatus::Denied),
            (400, "<Code>Throttling</Code>", PluginStatus::Io),
            (503, "", PluginStatus::Io),
            (200, &"<a>".repeat(20_000), PluginStatus::Io),
        ] {
            let error = read(StatusCode::from_u16(code).unwrap(), body).err().unwrap();
            assert_eq!(error.status, status, "{error:?}");
        }
    }
}
