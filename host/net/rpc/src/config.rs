//! Timeouts and limits of clients and servers. The defaults come from `zepto_core::limits`.
//!
//! [`Config::check`] verifies the values and the relations between them. No limit can be disabled.

use std::time::Duration;

use thiserror::Error;
use zepto_core::limits;

use crate::secure::ClusterSecret;

/// Timeouts and limits. Tests shorten timeouts; operators may lower limits.
#[derive(Clone, Debug)]
pub struct Config {
    /// Connections of a server, including those that have not sent a HELLO yet.
    pub connections_max: usize,
    /// Connections of clients among them. The rest is kept for nodes.
    pub clients_max: usize,
    /// Requests in flight on one connection.
    pub requests_per_connection_max: usize,
    /// Bytes of requests in flight in one server. Nodes may exceed this by one payload.
    pub request_bytes_max: usize,
    /// Bytes of responses in one server that their peers have not taken yet. Nodes may exceed this
    /// by one payload.
    pub answer_bytes_max: usize,
    /// Bytes of one request or response.
    pub payload_bytes_max: u32,
    /// Bytes queued to be written on one connection.
    pub queue_bytes_max: usize,
    /// Time to reach one address.
    pub connect_timeout: Duration,
    /// Time for the whole handshake.
    pub hello_timeout: Duration,
    /// Time for the rest of a header after its first byte.
    pub header_timeout: Duration,
    /// Time for a payload after its header; also how long a peer may read nothing.
    pub body_timeout: Duration,
    /// Silence after which a ping is sent.
    pub ping_after: Duration,
    /// Silence after which the connection is dead.
    pub ping_dead: Duration,
    /// Longest deadline of a request; longer ones are shortened.
    pub request_deadline_max: Duration,
    /// Time for requests in flight to finish when a server stops.
    pub drain: Duration,
    /// Time for the peer to close the connection after this side has closed it.
    pub linger: Duration,
    /// First pause after a failed connection attempt, before jitter.
    pub reconnect_min: Duration,
    /// Longest pause after failed connection attempts.
    pub reconnect_max: Duration,
    /// The secret that both sides must prove; there is no fallback. Without a secret, peers are not
    /// authenticated and nothing is encrypted.
    pub secret: Option<ClusterSecret>,
    /// If set, a server takes connections only from these users of its machine.
    pub users: Option<crate::LocalUsers>,
}

impl Default for Config {
    fn default() -> Config {
        let ms = Duration::from_millis;
        Config {
            connections_max: limits::CONNECTIONS_MAX,
            clients_max: limits::CLIENTS_MAX,
            requests_per_connection_max: limits::REQUESTS_PER_CONNECTION_MAX,
            request_bytes_max: limits::REQUEST_BYTES_MAX,
            answer_bytes_max: limits::ANSWER_BYTES_MAX,
            payload_bytes_max: limits::PAYLOAD_BYTES_MAX,
            queue_bytes_max: limits::CONNECTION_QUEUE_BYTES_MAX,
            connect_timeout: ms(limits::CONNECT_TIMEOUT_MS),
            hello_timeout: ms(limits::HELLO_TIMEOUT_MS),
            header_timeout: ms(limits::HEADER_TIMEOUT_MS),
            body_timeout: ms(limits::BODY_TIMEOUT_MS),
            ping_after: ms(limits::PING_AFTER_MS),
            ping_dead: ms(limits::PING_DEAD_MS),
            request_deadline_max: ms(u64::from(limits::REQUEST_DEADLINE_MS_MAX)),
            drain: ms(limits::DRAIN_MS),
            linger: ms(limits::LINGER_MS),
            reconnect_min: ms(limits::RECONNECT_MIN_MS),
            reconnect_max: ms(limits::RECONNECT_MAX_MS),
            secret: None,
            users: None,
        }
    }
}

/// An invalid configuration. Nothing was started; the text names the violated rule.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("rpc configuration: {rule}")]
pub struct ConfigError {
    rule: &'static str,
}

impl Config {
    /// Checks every value against its limit, and the relations between values.
    pub fn check(&self) -> Result<(), ConfigError> {
        let rules = [
            (
                (1..=limits::CONNECTIONS_MAX).contains(&self.connections_max),
                "connections_max must be 1 to 3,072",
            ),
            (
                (1..=limits::CLIENTS_MAX).contains(&self.clients_max),
                "clients_max must be 1 to 1,024",
            ),
            (
                (1..=limits::REQUESTS_PER_CONNECTION_MAX)
                    .contains(&self.requests_per_connection_max),
                "requests_per_connection_max must be 1 to 256",
            ),
            (
                self.payload_bytes_max <= limits::PAYLOAD_BYTES_MAX,
                "payload_bytes_max must be at most 64 MiB",
            ),
            (
                self.queue_bytes_max <= limits::CONNECTION_QUEUE_BYTES_MAX,
                "queue_bytes_max must be at most 128 MiB",
            ),
            (
                self.request_bytes_max >= self.payload_bytes_max as usize,
                "request_bytes_max must hold one payload",
            ),
            (
                self.answer_bytes_max >= self.payload_bytes_max as usize,
                "answer_bytes_max must hold one payload",
            ),
            (
                self.queue_bytes_max > self.payload_bytes_max as usize,
                "queue_bytes_max must exceed payload_bytes_max",
            ),
            (
                self.request_deadline_max.as_millis()
                    <= u128::from(limits::REQUEST_DEADLINE_MS_MAX),
                "request_deadline_max must be at most 10 minutes",
            ),
            (!self.ping_after.is_zero(), "ping_after must not be zero"),
            (self.ping_after * 2 <= self.ping_dead, "ping_dead must be twice ping_after or more"),
            (!self.reconnect_min.is_zero(), "reconnect_min must not be zero"),
            (self.reconnect_min <= self.reconnect_max, "reconnect_min is above reconnect_max"),
        ];
        match rules.iter().find(|(holds, _)| !holds) {
            Some((_, rule)) => Err(ConfigError { rule }),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_are_valid() {
        assert_eq!(Config::default().check(), Ok(()));
    }

    #[test]
    fn error_names_violated_rule() {
        let config = Config { ping_after: Duration::from_secs(5), ..Config::default() };
        let error = config.check().expect_err("must be refused").to_string();
        assert_eq!(error, "rpc configuration: ping_dead must be twice ping_after or more");
    }
}
