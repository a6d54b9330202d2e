//! The host functions, which a plugin may call only inside its handlers.

use crate::error::Error;
use crate::glue::calls;
use zepto_abi::plugin::{self as abi, PluginStatus};
use zepto_message::{FileRange, Mode, Node, RecordType, Request, write_nodes};

/// The severity of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// Every single step.
    Trace,
    /// Details for debugging.
    Debug,
    /// Normal events that operators want to see.
    Info,
    /// Problems that operators should look at.
    Warn,
    /// Failures.
    Error,
}

/// Identifies a request, a lookup or a socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Token(pub u64);

/// Identifies a request from the host, which needs exactly one reply.
#[derive(Debug)]
pub struct Question(pub(crate) u64);

/// The time at which an event was delivered. Handlers need no other clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Moment {
    /// Monotonic time, ns.
    pub mono_ns: u64,
    /// Time since 1970 in UTC, ns.
    pub wall_ns: u64,
    /// Monotonic time by which the handler must return, ns.
    pub deadline_ns: u64,
}

/// The host functions, during one call.
#[derive(Debug)]
pub struct Host {
    ctx: u64,
    granted: u64,
    moment: Moment,
}

fn done(code: i32, call: &str) -> Result<(), Error> {
    if code >= 0 { Ok(()) } else { Err(Error::of_call(code, call)) }
}

impl Host {
    pub(crate) fn new(ctx: u64, granted: u64, moment: Moment) -> Self {
        Self { ctx, granted, moment }
    }

    /// Whether a [`crate::capability`] is granted.
    pub fn has(&self, capability: u64) -> bool {
        self.granted & capability == capability
    }

    /// The time at which this event was delivered.
    pub fn moment(&self) -> Moment {
        self.moment
    }

    /// Writes a log line. After 100 lines in a second, the host drops further lines and logs their
    /// number.
    pub fn log(&self, level: Level, text: &str) {
        let level = match level {
            Level::Trace => abi::LOG_TRACE,
            Level::Debug => abi::LOG_DEBUG,
            Level::Info => abi::LOG_INFO,
            Level::Warn => abi::LOG_WARN,
            Level::Error => abi::LOG_ERROR,
        };
        // A dropped line is not an error.
        let _left_out = calls::log(self.ctx, level, text.as_bytes());
    }

    pub(crate) fn set_error(&self, error: &Error) {
        let _left_out = calls::set_error(self.ctx, error.status.code(), error.text.as_bytes());
    }

    /// The current monotonic time, ns. It advances while a handler runs.
    ///
    /// # Errors
    /// If it is called outside a handler.
    pub fn now_ns(&self) -> Result<u64, Error> {
        let mut ns = 0;
        done(calls::clock(self.ctx, abi::CLOCK_MONO, &mut ns), "clock")?;
        Ok(ns)
    }

    /// Fills a buffer with random bytes.
    ///
    /// # Errors
    /// If [`crate::capability::RANDOM`] is not granted, or the buffer exceeds 64 KiB.
    pub fn random(&self, buffer: &mut [u8]) -> Result<(), Error> {
        done(calls::random(self.ctx, buffer), "random")
    }

    /// Sets the timer `id` (below 2^63). It expires after `delay_ns`, and then every `period_ns`
    /// (at least 10 ms; 0 means only once).
    ///
    /// # Errors
    /// If `id` or `period_ns` is invalid, or the plugin has 64 other timers.
    pub fn set_timer(&self, id: u64, delay_ns: u64, period_ns: u64) -> Result<(), Error> {
        done(calls::timer(self.ctx, id, delay_ns.max(1), period_ns), "timer")
    }

    /// Cancels a timer. Does nothing if it has expired.
    pub fn clear_timer(&self, id: u64) {
        let _was_none = calls::cancel(self.ctx, id);
    }

    /// Cancels a request or closes a socket. Does nothing if it has ended.
    pub fn cancel(&self, token: Token) {
        let _was_none = calls::cancel(self.ctx, token.0);
    }

    /// Reports all nodes. Each revision must be higher than the last one since `start`.
    ///
    /// # Errors
    /// If the host refuses the report. It then ignores all of it, and the text has the reason.
    pub fn emit_all(&self, revision: u64, nodes: &[Node<'_>]) -> Result<(), Error> {
        self.emit(&write_nodes(revision, Mode::Full, nodes, &[]))
    }

    /// Reports new and changed nodes, and the ids of removed ones, since the last report.
    ///
    /// # Errors
    /// As for [`Self::emit_all`].
    pub fn emit_change(
        &self,
        revision: u64,
        nodes: &[Node<'_>],
        removed: &[&str],
    ) -> Result<(), Error> {
        self.emit(&write_nodes(revision, Mode::Delta, nodes, removed))
    }

    pub(crate) fn emit(&self, bytes: &[u8]) -> Result<(), Error> {
        self.explained(calls::emit(self.ctx, bytes), "emit")
    }

    /// Turns a status into a result. An error has the reason that the host gives.
    fn explained(&self, code: i32, call: &str) -> Result<(), Error> {
        if code >= 0 {
            return Ok(());
        }
        let mut error = Error::of_call(code, call);
        if let Ok(why) = self.info(abi::INFO_LAST_ERROR) {
            error.text = format!("{}: {}", error.text, String::from_utf8_lossy(&why));
        }
        Err(error)
    }

    /// Replies with bytes; with an error, they explain it further.
    pub(crate) fn reply(&self, question: Question, error: Option<&Error>, bytes: &[u8]) -> i32 {
        if let Some(error) = error {
            self.set_error(error);
        }
        let status = error.map_or(PluginStatus::Ok, |error| error.status);
        calls::reply(self.ctx, question.0, status.code(), bytes)
    }

    /// Sends an HTTP request. The response arrives at [`crate::Plugin::http`].
    ///
    /// # Errors
    /// If the request is invalid or not granted, or 16 requests are in flight.
    pub fn http(&self, request: &Request<'_>) -> Result<Token, Error> {
        self.request(&request.write())
    }

    /// Sends an HTTP request whose body the host streams from a file of a snapshot. Hosts before
    /// ABI 1.4 cannot.
    ///
    /// # Errors
    /// As for [`Self::http`]; or [`crate::capability::FILES`] is not granted, or the file is not in
    /// a directory that this instance was told.
    pub fn http_file(&self, request: &Request<'_>, file: &FileRange<'_>) -> Result<Token, Error> {
        self.request(&request.write_with(Some(file)))
    }

    fn request(&self, message: &[u8]) -> Result<Token, Error> {
        let mut token = 0;
        self.explained(calls::http(self.ctx, message, &mut token), "http")?;
        Ok(Token(token))
    }

    /// Looks a name up in DNS. The answer arrives at [`crate::Plugin::resolved`]. Hosts before ABI
    /// 1.4 cannot.
    ///
    /// # Errors
    /// If the name is invalid or not granted, or 16 requests and lookups are in flight.
    pub fn resolve(&self, kind: RecordType, name: &str) -> Result<Token, Error> {
        let mut token = 0;
        let code = calls::resolve(self.ctx, kind as u32, name.as_bytes(), &mut token);
        self.explained(code, "resolve")?;
        Ok(Token(token))
    }

    /// The partition of a symbol in a table, also if it has no ticks now; `None` if the cluster has
    /// never seen the name.
    ///
    /// # Errors
    /// If the plugin is not a migration strategy, or the host is older than ABI 1.4.
    pub fn partition_of(&self, table: u16, symbol: &str) -> Result<Option<u64>, Error> {
        let mut partition = 0;
        match calls::partition_of(self.ctx, table.into(), symbol.as_bytes(), &mut partition) {
            code if code == PluginStatus::NotFound.code() => Ok(None),
            code => self.explained(code, "partition_of").map(|()| Some(partition)),
        }
    }

    /// Binds a UDP socket to `ip:port`. Its datagrams arrive at [`crate::Plugin::datagram`].
    ///
    /// # Errors
    /// If the address is invalid or not granted, or the plugin has four sockets.
    pub fn bind(&self, address: &str) -> Result<Token, Error> {
        let mut token = 0;
        self.explained(calls::udp_bind(self.ctx, address.as_bytes(), &mut token), "udp_bind")?;
        Ok(Token(token))
    }

    /// Sends a datagram to `ip:port`.
    ///
    /// # Errors
    /// If the address is invalid or not granted, the datagram exceeds 1,400 bytes, or the plugin
    /// has sent 10,000 datagrams in this second.
    pub fn send(&self, socket: Token, to: &str, bytes: &[u8]) -> Result<(), Error> {
        self.explained(calls::udp_send(self.ctx, socket.0, to.as_bytes(), bytes), "udp_send")
    }

    /// Returns the value of a key, or `None`.
    ///
    /// # Errors
    /// If [`crate::capability::KV`] is not granted.
    pub fn kept(&self, key: &str) -> Result<Option<Vec<u8>>, Error> {
        let mut buffer = vec![0; 1024];
        loop {
            let mut len = 0;
            let code = calls::kv_get(self.ctx, key.as_bytes(), &mut buffer, &mut len);
            match PluginStatus::from_code(code) {
                Some(PluginStatus::Ok) => {
                    buffer.truncate(len as usize);
                    return Ok(Some(buffer));
                }
                Some(PluginStatus::NotFound) => return Ok(None),
                Some(PluginStatus::TooBig) if len as usize > buffer.len() => {
                    buffer.resize(len as usize, 0);
                }
                _ => return Err(Error::of_call(code, "kv_get")),
            }
        }
    }

    /// Stores a value under a key. It survives restarts of the node.
    ///
    /// # Errors
    /// If [`crate::capability::KV`] is not granted, or the storage is full.
    pub fn keep(&self, key: &str, value: &[u8]) -> Result<(), Error> {
        done(calls::kv_put(self.ctx, key.as_bytes(), value), "kv_put")
    }

    /// Deletes a key.
    ///
    /// # Errors
    /// If [`crate::capability::KV`] is not granted.
    pub fn forget(&self, key: &str) -> Result<(), Error> {
        match calls::kv_del(self.ctx, key.as_bytes()) {
            code if code == PluginStatus::NotFound.code() => Ok(()),
            code => done(code, "kv_del"),
        }
    }

    /// Adds to a counter. Does nothing if [`crate::capability::METRIC`] is not granted.
    pub fn count(&self, name: &str, add: i64) {
        self.metric(abi::METRIC_COUNTER, name, add);
    }

    /// Sets a gauge. Does nothing if [`crate::capability::METRIC`] is not granted.
    pub fn gauge(&self, name: &str, value: i64) {
        self.metric(abi::METRIC_GAUGE, name, value);
    }

    fn metric(&self, kind: u32, name: &str, value: i64) {
        if self.has(abi::CAP_METRIC) {
            // The plugin also works without a metric that the host refuses.
            let _left_out = calls::metric(self.ctx, kind, name.as_bytes(), value);
        }
    }

    fn info(&self, what: u32) -> Result<Vec<u8>, Error> {
        let (mut buffer, mut len) = (vec![0; 1024], 0);
        done(calls::info(self.ctx, what, &mut buffer, &mut len), "info")?;
        buffer.truncate(len as usize);
        Ok(buffer)
    }
}
