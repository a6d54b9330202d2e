//! The upload of one file, a request at a time. Before each part it asks whether the bucket has the
//! file, because a node that shares the folder may have been faster.

use crate::answer::Answer;
use crate::earlier::copy_source;
use crate::multiparts::{Multipart, Multiparts};
use crate::{pause, xml};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use zepto_sdk::{Error, FileRange, Host, Request, Status, Token};

/// Failed requests, without any progress between them, that end a transfer.
const FAILURES_MAX: u32 = 3;
/// The most parts that S3 joins.
const PARTS_MAX: u64 = 10_000;
/// Time for a request, besides that for its body; and for the one that joins parts or copies.
const WITHIN_MS: u64 = 30_000;
const JOIN_WITHIN_MS: u64 = 600_000;
/// The slowest upload that is not given up, in bytes per millisecond.
const SLOWEST: u64 = 64;
/// The same for the disk: the host may check the whole file before it sends a part.
const SLOWEST_DISK: u64 = 10_000;
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// A segment of a path, or a value of a query, as a URL has it.
pub fn escaped(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// What follows an answer.
#[derive(Debug, PartialEq, Eq)]
pub enum Next {
    /// Nothing: the file is in the bucket.
    Done,
    /// Another request.
    Step,
    /// Another request, after a pause.
    Retry,
    /// Nothing for now. The status is `Timeout` if the failure may pass by itself.
    Failed(Error),
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    /// Does the bucket have the file?
    Check,
    /// Does it have the last of the sources?
    Find,
    /// Have the server copy that.
    Copy,
    /// Send all of it.
    Whole,
    /// Begin an upload in parts.
    Begin,
    /// Send the next part.
    Part,
    /// Join the parts.
    Join,
    /// Give the parts up; with the reason, unless the bucket has the file.
    Abort(Option<Error>),
}

/// The upload of a file.
#[derive(Clone, Debug)]
pub struct Transfer {
    path: String,
    url: String,
    bytes: u64,
    part_bytes: u64,
    /// The URLs of objects that have the same bytes if they exist, the likeliest last.
    sources: Vec<String>,
    step: Step,
    failures: u32,
}

impl Transfer {
    pub fn new(path: String, url: String, bytes: u64, part_bytes: u64) -> Self {
        let part_bytes = part_bytes.max(bytes.div_ceil(PARTS_MAX));
        Self { path, url, bytes, part_bytes, sources: Vec::new(), step: Step::Check, failures: 0 }
    }

    /// The same, unless the server can copy one of these objects.
    pub fn or_copy_of(self, sources: Vec<String>) -> Self {
        Self { sources, ..self }
    }

    /// The size of the file, if the next request copies it.
    pub fn bytes_of_copy(&self) -> Option<u64> {
        (self.step == Step::Copy).then_some(self.bytes)
    }

    /// The next step for a file of which the bucket has nothing.
    fn first_step(&self) -> Step {
        match self.sources.last() {
            Some(_) => Step::Find,
            None if self.bytes <= self.part_bytes => Step::Whole,
            None => Step::Begin,
        }
    }

    /// The bytes of the file that the next request sends.
    fn range(&self, open: &Multiparts) -> Option<FileRange<'_>> {
        let (offset, most) = match (&self.step, open.0.get(&self.url)) {
            (Step::Whole, _) => (0, self.bytes),
            (Step::Part, Some(one)) => (one.sent_bytes(), one.part_bytes),
            _ => return None,
        };
        let bytes = most.min(self.bytes.saturating_sub(offset));
        Some(FileRange { path: &self.path, offset, bytes })
    }

    /// How many they are.
    pub fn bytes_of_request(&self, open: &Multiparts) -> u64 {
        self.range(open).map_or(0, |range| range.bytes)
    }

    /// The method, the query and the body of the next request.
    fn request(&self, open: &Multiparts) -> (&'static str, String, String) {
        let multipart = open.0.get(&self.url);
        let (id, tags) = multipart.map_or(("", &[][..]), |one| (&one.id, &one.tags));
        let (id, number) = (escaped(id), tags.len() + 1);
        match self.step {
            Step::Check | Step::Find => ("HEAD", String::new(), String::new()),
            Step::Whole | Step::Copy => ("PUT", String::new(), String::new()),
            Step::Begin => ("POST", "?uploads=".into(), String::new()),
            Step::Part => ("PUT", format!("?partNumber={number}&uploadId={id}"), String::new()),
            Step::Join => ("POST", format!("?uploadId={id}"), xml::completion(tags)),
            Step::Abort(_) => ("DELETE", format!("?uploadId={id}"), String::new()),
        }
    }

    /// Makes the next request. `storing` are the headers that say how an object is stored.
    pub fn send(
        &self,
        host: &Host,
        open: &Multiparts,
        storing: &[(&str, &str)],
    ) -> Result<Token, Error> {
        let (method, query, body) = self.request(open);
        let within_ms = match self.step {
            Step::Join | Step::Copy => JOIN_WITHIN_MS,
            Step::Whole | Step::Part => {
                WITHIN_MS + self.bytes_of_request(open) / SLOWEST + self.bytes / SLOWEST_DISK
            }
            _ => WITHIN_MS,
        };
        // S3 refuses them in other requests.
        let creates = matches!(self.step, Step::Whole | Step::Begin | Step::Copy);
        let source_in = |step| self.sources.last().filter(|_| self.step == step);
        let copied = source_in(Step::Copy).map(|url| copy_source(url));
        let mut headers = if creates { storing.to_vec() } else { Vec::new() };
        headers.extend(copied.as_deref().map(|source| ("x-amz-copy-source", source)));
        let request = Request {
            method,
            url: &format!("{}{query}", source_in(Step::Find).unwrap_or(&self.url)),
            headers,
            body: body.as_bytes(),
            timeout_ms: within_ms.try_into().unwrap_or(u32::MAX),
            max_body: 64 << 10,
            ..Request::default()
        };
        match self.range(open) {
            Some(range) => host.http_file(&request, &range),
            None => host.http(&request),
        }
    }

    /// Takes the answer to the last request.
    pub fn hear(&mut self, answer: &Answer<'_>, open: &mut Multiparts, now_ns: u64) -> Next {
        let (is_success, code) = (answer.is_success(), answer.response.code);
        // Any web server may answer with 200, but S3 has a tag for what it stores.
        let is_stored = is_success && answer.header("etag").is_some();
        let size = answer.header("content-length").and_then(|text| text.parse().ok());
        self.step = match (&self.step, open.0.get_mut(&self.url)) {
            (Step::Abort(why), _) => {
                open.0.remove(&self.url);
                return why.clone().map_or(Next::Done, Next::Failed);
            }
            (Step::Check, multipart) if is_stored && size == Some(self.bytes) => match multipart {
                Some(_) => Step::Abort(None),
                None => return Next::Done,
            },
            // Without the right to list the bucket, a missing file is forbidden. The answer has no
            // body, so the next request has to show what else may be wrong.
            (Step::Check, multipart) if (200..500).contains(&code) && !answer.may_pass() => {
                match multipart {
                    None => self.first_step(),
                    Some(one) if one.sent_bytes() < self.bytes => Step::Part,
                    Some(_) => Step::Join,
                }
            }
            (Step::Find, _) if is_stored && size == Some(self.bytes) => Step::Copy,
            (Step::Find, _) if !answer.may_pass() || self.failures > 0 => {
                self.sources.pop();
                self.first_step()
            }
            (Step::Copy, _) if is_success && answer.element("CopyObjectResult").is_some() => {
                return Next::Done;
            }
            // The server cannot copy, or the source is in an archive.
            (Step::Copy, _) if !answer.may_pass() || self.failures > 0 => {
                self.sources.clear();
                Step::Check
            }
            (Step::Whole, _) if is_stored => return Next::Done,
            (Step::Begin, _) if is_success && let Some(id) = answer.element("UploadId") => {
                let (part_bytes, tags) = (self.part_bytes, Vec::new());
                let multipart = Multipart { id, begun_ns: now_ns, part_bytes, tags };
                open.0.insert(self.url.clone(), multipart);
                Step::Part
            }
            (Step::Part, Some(one)) if is_success && let Some(tag) = answer.header("etag") => {
                one.tags.push(tag.to_owned());
                self.failures = 0;
                Step::Check
            }
            // This answer can have an error in spite of its code.
            (Step::Join, _)
                if is_success && answer.element("CompleteMultipartUploadResult").is_some() =>
            {
                open.0.remove(&self.url);
                return Next::Done;
            }
            _ => return self.fail(answer, open, now_ns),
        };
        Next::Step
    }

    fn fail(&mut self, answer: &Answer<'_>, open: &mut Multiparts, now_ns: u64) -> Next {
        let why = format!("{} {}: {}", self.request(open).0, self.url, answer.why());
        let status = match answer.status {
            _ if answer.may_pass() => Status::Timeout,
            Status::Invalid => Status::Invalid,
            _ => Status::Io,
        };
        let why = Error::new(status, why);
        let is_open = open.0.contains_key(&self.url);
        // The file is gone or damaged, or the server will never join these parts.
        let is_hopeless = matches!(answer.status, Status::NotFound | Status::Invalid)
            || answer.element("Code").is_some_and(|code| {
                ["InvalidPart", "InvalidPartOrder", "EntityTooSmall"].contains(&code.as_str())
            });
        if is_hopeless && is_open {
            self.step = Step::Abort(Some(why));
            return Next::Step;
        }
        if answer.response.code == 404 {
            // The server has dropped the parts, or has joined them.
            open.0.remove(&self.url);
        }
        // The request may have had its effect.
        (self.step, self.failures) = (Step::Check, self.failures + 1);
        // Operators learn the reason for a long pause before it, not after three of them.
        let is_long = answer.retry_after(now_ns) > Some(pause::LONGEST);
        if is_hopeless || is_long || self.failures >= FAILURES_MAX {
            Next::Failed(why)
        } else {
            Next::Retry
        }
    }
}

#[cfg(test)]
mod tests;
