//! What the server, or the host, says to a request.

use crate::xml;
use std::time::{Duration, UNIX_EPOCH};
use zepto_sdk::{Response, Status};

/// The result of a request.
pub struct Answer<'a> {
    pub status: Status,
    pub response: &'a Response<'a>,
}

impl Answer<'_> {
    pub fn is_success(&self) -> bool {
        self.status == Status::Ok && (200..300).contains(&self.response.code)
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        self.response.headers.iter().find(|(key, _)| *key == name).map(|(_, value)| *value)
    }

    pub fn element(&self, name: &str) -> Option<String> {
        xml::text_of(self.response.body, name)
    }

    /// Whether a failure may pass by itself, unlike a refusal or a damaged file.
    pub fn may_pass(&self) -> bool {
        let codes = ["SlowDown", "InternalError", "RequestTimeout", "OperationAborted"];
        matches!(self.status, Status::Io | Status::Timeout)
            || matches!(self.response.code, 408 | 429 | 500 | 502..=504)
            || self.element("Code").is_some_and(|code| codes.contains(&code.as_str()))
    }

    /// The pause that the server asks for, as seconds or as a date.
    pub fn retry_after(&self, wall_ns: u64) -> Option<Duration> {
        let (text, now) = (self.header("retry-after")?, UNIX_EPOCH + Duration::from_nanos(wall_ns));
        let until_date = || httpdate::parse_http_date(text).ok()?.duration_since(now).ok();
        text.parse().ok().map(Duration::from_secs).or_else(until_date)
    }

    /// What went wrong, in the words of the host or the server.
    pub fn why(&self) -> String {
        if self.status != Status::Ok {
            return String::from_utf8_lossy(self.response.body).into_owned();
        }
        let said = ["Code", "Message"].into_iter().filter_map(|name| self.element(name));
        let region = self.header("x-amz-bucket-region").map(|name| format!("region {name}"));
        let code = match self.response.code {
            200 => "the server answers 200, but does not confirm it".to_owned(),
            code => format!("the server answers {code}"),
        };
        [code].into_iter().chain(said).chain(region).collect::<Vec<_>>().join(", ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        let seconds = ["7", "Thu, 01 Jan 1970 00:01:00 GMT", "-1"].map(|text| {
            let response =
                &Response { headers: vec![("retry-after", text)], ..Response::default() };
            Some(Answer { status: Status::Ok, response }.retry_after(1_000_000_000)?.as_secs())
        });
        assert_eq!(seconds, [Some(7), Some(59), None]);
    }
}
