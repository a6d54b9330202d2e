//! Turns what a module writes to its standard output and standard error into log lines.

use crate::context::{Context, clip};
use zepto_abi::plugin::{LOG_INFO, LOG_WARN};
use zepto_core::limits::PLUGIN_LOG_BYTES_MAX;

/// Bytes of the line that a fault repeats.
const COMPLAINT_BYTES: usize = 256;

/// Where a module prints.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stream {
    Output,
    Error,
}

/// What the current call has printed.
#[derive(Default)]
pub(super) struct Printed {
    /// Whether there is anything.
    pub is_used: bool,
    /// The unfinished line of each stream, as far as the log takes it.
    lines: [Vec<u8>; 2],
    /// The first line on standard error: runtimes say there why they give up.
    complaint: Option<String>,
}

impl Printed {
    /// Logs the lines that these bytes complete.
    pub fn write(&mut self, context: &mut Context, stream: Stream, bytes: &[u8]) {
        self.is_used = true;
        for (index, part) in bytes.split(|byte| *byte == b'\n').enumerate() {
            if index > 0 {
                self.end_line(context, stream);
            }
            let line = &mut self.lines[stream as usize];
            line.extend(part.iter().take(PLUGIN_LOG_BYTES_MAX - line.len()));
        }
    }

    /// Ends a call: logs unfinished lines, and returns its first line on standard error.
    #[cold]
    pub fn finish(&mut self, context: &mut Context) -> Option<String> {
        self.is_used = false;
        self.end_line(context, Stream::Output);
        self.end_line(context, Stream::Error);
        self.complaint.take()
    }

    fn end_line(&mut self, context: &mut Context, stream: Stream) {
        let line = &mut self.lines[stream as usize];
        let text = line.trim_ascii_end();
        if !text.is_empty() {
            let is_error = stream == Stream::Error;
            if is_error {
                self.complaint.get_or_insert_with(|| clip(text, COMPLAINT_BYTES));
            }
            context.print(if is_error { LOG_WARN } else { LOG_INFO }, text);
        }
        line.clear();
    }
}
