//! The client's side of opening a lane, in whichever direction its slots go.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use super::socket::LaneSocket;
use super::{FIRST_LANE, LaneEnd, OWN_CONNECTION};
use crate::client::call::{CallError, NotSent, Unknown};
use crate::client::greet;
use crate::config::Config;
use crate::counters::Traffic;
use crate::frame::{Body, Kind, decode_reason, encode_frame};
use crate::hello::Hello;

/// What a client needs to open a lane over a new connection.
pub(crate) struct Dial<'a> {
    pub address: &'a str,
    pub hello: Hello,
    pub config: &'a Config,
    /// Counts the bytes of the connection.
    pub traffic: Arc<Traffic>,
    /// The description of the lane, which only the server's handler interprets.
    pub open: &'a [u8],
    /// Time for connecting, the handshake and the server's answer together.
    pub deadline: Duration,
}

pub(super) fn failed(text: String) -> CallError {
    CallError::Unknown(Unknown::Peer(text))
}

/// Connects, and asks the server to open the lane that `dial` describes. Returns the payload of its
/// LaneOpened frame, too.
pub(super) async fn connect(dial: Dial<'_>) -> Result<(LaneSocket, Vec<u8>), CallError> {
    let Dial { address, hello, config, traffic, open, deadline } = dial;
    let bytes_max = Kind::LaneOpen.payload_bytes_max() as usize;
    if open.len() > bytes_max {
        return Err(CallError::NotSent(NotSent::TooLong { bytes: open.len(), bytes_max }));
    }
    let until = Instant::now() + deadline;
    let hello = Hello { extra: OWN_CONNECTION.to_vec(), ..hello };
    let mut greeted = greet(address, &hello, config, until).await?;
    let deadline_ms = u32::try_from(deadline.as_millis() + 1).unwrap_or(u32::MAX);
    let asked = timeout_at(until, async {
        let request = encode_frame(Kind::LaneOpen, FIRST_LANE, deadline_ms, open);
        greeted.wire.write_all(&request).await?;
        greeted.wire.read_frame(&mut greeted.reader).await
    });
    let answer = asked.await.map_err(|_| CallError::Unknown(Unknown::Deadline))?;
    let answer = answer.map_err(|error| failed(error.to_string()))?;
    let opened = match (answer.header.kind, answer.body) {
        (Kind::LaneOpened, Body::Whole(payload)) => payload,
        (Kind::LaneClose, Body::Whole(payload)) => {
            let (code, text) = decode_reason(&payload).unwrap_or_default();
            return Err(match zepto_abi::Refusal::from_code(code) {
                Some(reason) => CallError::Refused { reason, text },
                None => failed(text),
            });
        }
        (kind, _) => return Err(failed(LaneEnd::unexpected(kind).to_string())),
    };
    let socket = LaneSocket::new(greeted.wire, greeted.reader, config, traffic);
    Ok((socket.map_err(|error| failed(error.to_string()))?, opened))
}
