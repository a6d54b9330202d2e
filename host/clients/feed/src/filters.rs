//! Readers that tolerate two input quirks: CR line endings, and zero padding after gzip data.

use std::io::{self, BufRead, Read};

use flate2::bufread::GzDecoder;
use memchr::memchr2;

/// Turns CR into LF, if the first line ends with a CR alone.
pub(super) struct LineEnds<R> {
    inner: R,
    /// Whether lines end with CR, once that is known.
    has_returns: Option<bool>,
    /// A byte that was read to see what follows a CR.
    ahead: Option<u8>,
}

impl<R> LineEnds<R> {
    pub(super) fn new(inner: R) -> Self {
        Self { inner, has_returns: None, ahead: None }
    }
}

impl<R: Read> Read for LineEnds<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes = match (buffer.first_mut(), self.ahead) {
            (Some(first), Some(ahead)) => {
                *first = ahead;
                self.ahead = None;
                1
            }
            _ => self.inner.read(buffer)?,
        };
        let read = &mut buffer[..bytes];
        if self.has_returns.is_none()
            && let Some(end) = memchr2(b'\r', b'\n', read)
        {
            if read[end..] == *b"\r" {
                let mut next = Vec::new();
                self.inner.by_ref().take(1).read_to_end(&mut next)?;
                self.ahead = next.pop();
            }
            let next = read.get(end + 1).copied().or(self.ahead);
            self.has_returns = Some(read[end] == b'\r' && next != Some(b'\n'));
        }
        if self.has_returns == Some(true) {
            read.iter_mut().filter(|byte| **byte == b'\r').for_each(|byte| *byte = b'\n');
        }
        Ok(bytes)
    }
}

/// The members of a gzip file. Zeros may follow them, as tapes and some servers add them.
/// The `MultiGzDecoder` of flate2 fails at such zeros.
pub(super) struct Members<R>(Option<GzDecoder<R>>);

impl<R: BufRead> Members<R> {
    pub(super) fn new(compressed: R) -> Self {
        Self(Some(GzDecoder::new(compressed)))
    }
}

impl<R: BufRead> Read for Members<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while let Some(member) = &mut self.0 {
            let bytes = member.read(buffer)?;
            if bytes > 0 || buffer.is_empty() {
                return Ok(bytes);
            }
            let rest = member.get_mut().fill_buf()?;
            match (rest.is_empty(), rest.iter().take_while(|byte| **byte == 0).count()) {
                (true, _) => self.0 = None,
                (_, 0) => self.0 = self.0.take().map(|done| GzDecoder::new(done.into_inner())),
                (_, zeros) => member.get_mut().consume(zeros),
            }
        }
        Ok(0)
    }
}
