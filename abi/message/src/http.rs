//! HTTP requests that the host makes for a plugin, and their answers.

use crate::read::{Fields, Malformed, Message};
use crate::write::Writer;
use alloc::vec::Vec;
use core::mem::offset_of;
use zepto_abi::plugin::{self as abi, HTTP_FILE, HTTP_STREAM, MSG_BYTES, MSG_HTTP_REQ};

/// Maximum number of headers that are read from one message.
const HEADERS_READ_MAX: u32 = 256;

/// A request. Its texts are UTF-8; nothing else is checked.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Request<'a> {
    /// The method, such as GET.
    pub method: &'a str,
    /// An absolute URL without user info.
    pub url: &'a str,
    /// Names and values. The host replaces `${secret:NAME}` in a value.
    pub headers: Vec<(&'a str, &'a str)>,
    /// The body.
    pub body: &'a [u8],
    /// Time for the whole request; 0 is the host's default.
    pub timeout_ms: u32,
    /// Largest body of the answer in bytes; 0 is the host's default.
    pub max_body: u32,
    /// Whether the answer arrives in parts.
    pub is_stream: bool,
}

/// A range of a file, which the host sends as the body of a request. Since ABI 1.4.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FileRange<'a> {
    /// The directory of a snapshot, a slash, and a path below it.
    pub path: &'a str,
    /// The first byte.
    pub offset: u64,
    /// The number of bytes.
    pub bytes: u64,
}

impl<'a> FileRange<'a> {
    /// Reads the range of a request, if it has one.
    ///
    /// # Errors
    /// The bytes are not a request.
    pub fn read(bytes: &'a [u8]) -> Result<Option<Self>, Malformed> {
        let fields = Message::expect(bytes, MSG_HTTP_REQ)?;
        if fields.u32(offset_of!(abi::HttpRequest, flags)) & HTTP_FILE == 0 {
            return Ok(None);
        }
        Ok(Some(Self {
            path: fields.text(offset_of!(abi::HttpRequest, file))?,
            offset: fields.u64(offset_of!(abi::HttpRequest, file_offset)),
            bytes: fields.u64(offset_of!(abi::HttpRequest, file_bytes)),
        }))
    }
}

impl<'a> Request<'a> {
    /// Reads a request.
    ///
    /// # Errors
    /// The bytes are not a request.
    pub fn read(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let fields = Message::expect(bytes, MSG_HTTP_REQ)?;
        let flags = fields.u32(offset_of!(abi::HttpRequest, flags));
        if flags & !(HTTP_STREAM | HTTP_FILE) != 0 {
            return Err(Malformed::Flags(flags));
        }
        Ok(Self {
            method: fields.text(offset_of!(abi::HttpRequest, method))?,
            url: fields.text(offset_of!(abi::HttpRequest, url))?,
            headers: headers(&fields, offset_of!(abi::HttpRequest, headers))?,
            body: fields.bytes(offset_of!(abi::HttpRequest, body))?,
            timeout_ms: fields.u32(offset_of!(abi::HttpRequest, timeout_ms)),
            max_body: fields.u32(offset_of!(abi::HttpRequest, max_body)),
            is_stream: flags & HTTP_STREAM != 0,
        })
    }

    /// Writes the request.
    pub fn write(&self) -> Vec<u8> {
        self.write_with(None)
    }

    /// Writes the request, whose body may be a range of a file.
    pub fn write_with(&self, file: Option<&FileRange<'_>>) -> Vec<u8> {
        let mut writer = Writer::new(MSG_HTTP_REQ, size_of::<abi::HttpRequest>());
        writer.bytes(offset_of!(abi::HttpRequest, method), self.method.as_bytes());
        writer.bytes(offset_of!(abi::HttpRequest, url), self.url.as_bytes());
        write_headers(&mut writer, offset_of!(abi::HttpRequest, headers), &self.headers);
        writer.bytes(offset_of!(abi::HttpRequest, body), self.body);
        writer.u32(offset_of!(abi::HttpRequest, timeout_ms), self.timeout_ms);
        writer.u32(offset_of!(abi::HttpRequest, max_body), self.max_body);
        let mut flags = if self.is_stream { HTTP_STREAM } else { 0 };
        if let Some(file) = file {
            flags |= HTTP_FILE;
            writer.bytes(offset_of!(abi::HttpRequest, file), file.path.as_bytes());
            writer.u64(offset_of!(abi::HttpRequest, file_offset), file.offset);
            writer.u64(offset_of!(abi::HttpRequest, file_bytes), file.bytes);
        }
        writer.u32(offset_of!(abi::HttpRequest, flags), flags);
        writer.finish()
    }
}

/// An answer, or a part of one: the body of `EV_HTTP`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Response<'a> {
    /// HTTP status code; 0 if there was no answer.
    pub code: u32,
    /// `HTTP_FIRST`, `HTTP_LAST`, `HTTP_TRUNCATED`.
    pub flags: u32,
    /// Names in lower case, and values; only in the first part.
    pub headers: Vec<(&'a str, &'a str)>,
    /// The body, or a part of it.
    pub body: &'a [u8],
}

impl<'a> Response<'a> {
    /// Reads an answer.
    ///
    /// # Errors
    /// The bytes are not an answer.
    pub fn read(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let fields = Message::expect(bytes, MSG_BYTES)?;
        Ok(Self {
            code: fields.u32(offset_of!(abi::HttpResponse, code)),
            flags: fields.u32(offset_of!(abi::HttpResponse, flags)),
            headers: headers(&fields, offset_of!(abi::HttpResponse, headers))?,
            body: fields.bytes(offset_of!(abi::HttpResponse, body))?,
        })
    }

    /// Writes the answer.
    pub fn write(&self) -> Vec<u8> {
        let mut writer = Writer::new(MSG_BYTES, size_of::<abi::HttpResponse>());
        writer.u32(offset_of!(abi::HttpResponse, code), self.code);
        writer.u32(offset_of!(abi::HttpResponse, flags), self.flags);
        write_headers(&mut writer, offset_of!(abi::HttpResponse, headers), &self.headers);
        writer.bytes(offset_of!(abi::HttpResponse, body), self.body);
        writer.finish()
    }

    /// Whether this is the last part.
    pub fn is_last(&self) -> bool {
        self.flags & abi::HTTP_LAST != 0
    }
}

fn headers<'a>(fields: &Fields<'a>, at: usize) -> Result<Vec<(&'a str, &'a str)>, Malformed> {
    let list = fields.list(at, HEADERS_READ_MAX)?;
    let pair = |fields: Fields<'a>| {
        let key = fields.text(offset_of!(abi::KeyValue, key))?;
        Ok((key, fields.text(offset_of!(abi::KeyValue, val))?))
    };
    list.iter().map(pair).collect()
}

fn write_headers(writer: &mut Writer, at: usize, headers: &[(&str, &str)]) {
    let stride = size_of::<abi::KeyValue>();
    let first = writer.list(at, headers.len(), stride);
    for (i, (key, value)) in headers.iter().enumerate() {
        let at = first + i * stride;
        writer.bytes(at + offset_of!(abi::KeyValue, key), key.as_bytes());
        writer.bytes(at + offset_of!(abi::KeyValue, val), value.as_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_and_answer_survive_round_trip() {
        let request = Request {
            method: "GET",
            url: "https://10.96.0.1:443/api",
            headers: alloc::vec![("authorization", "Bearer ${secret:token}"), ("accept", "*/*")],
            body: b"body",
            timeout_ms: 1,
            max_body: 2,
            is_stream: true,
        };
        let range = FileRange { path: "/a/b", offset: 1 << 40, bytes: 3 };
        assert_eq!(FileRange::read(&request.write_with(Some(&range))), Ok(Some(range)));
        assert_eq!(FileRange::read(&request.write()), Ok(None));
        assert_eq!(Request::read(&request.write()), Ok(request));
        let response = Response {
            code: 410,
            flags: abi::HTTP_FIRST | abi::HTTP_LAST,
            headers: alloc::vec![("content-type", "application/json")],
            body: b"{}",
        };
        assert!(response.is_last());
        assert_eq!(Response::read(&response.write()), Ok(response));
    }

    #[test]
    fn unknown_flags_are_refused() {
        let mut bytes = Request { method: "GET", ..Request::default() }.write();
        bytes[offset_of!(abi::HttpRequest, flags)] = 5;
        assert_eq!(Request::read(&bytes), Err(Malformed::Flags(5)));
    }
}
