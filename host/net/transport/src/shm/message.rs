//! The two messages of the handshake, and how they cross a socket with their descriptors.
//!
//! The socket keeps message boundaries (SOCK_SEQPACKET). A message is read completely or not at
//! all, so a slow peer cannot leave one half read.
//!
//! All numbers are little-endian. The first eight bytes of each message are the same in every
//! version, so that each side can recognize the other's version.
//!
//! | request, bytes | content | | answer, bytes | content |
//! |---|---|---|---|---|
//! | 0..4 | magic `zknk` | | 0..4 | magic `zans` |
//! | 4..6 | version | | 4..6 | version |
//! | 6..8 | zero | | 6..8 | status: 0 accepted, else the reason of the refusal |
//! | 8..12 | capacity of the lane in slots | | 8.. | the answer, or the text of the refusal |
//! | 12..16 | zero | | | |
//! | 16..32 | nonce of the lane | | | |
//! | 32.. | the application's request | | | |
//! | descriptors | the slots | | descriptors | if accepted: the credit and the wakeup |

use std::io::{IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use rustix::io::Errno;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, ReturnFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags,
};
use zepto_core::limits::SHM_HANDSHAKE_BYTES_MAX;

use super::connect::ConnectError;
use crate::mailbox::LaneSpec;

pub(super) const VERSION: u16 = 1;
const MAGIC_REQUEST: [u8; 4] = *b"zknk";
const MAGIC_ANSWER: [u8; 4] = *b"zans";
const REQUEST_HEAD: usize = 32;
const ANSWER_HEAD: usize = 8;
/// One more than a valid message has, so that a surplus descriptor is noticed.
const DESCRIPTORS_MAX: usize = 3;
const MESSAGE_BYTES_MAX: usize = REQUEST_HEAD + SHM_HANDSHAKE_BYTES_MAX;

/// A client's request.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct RequestMessage {
    pub(super) spec: LaneSpec,
    pub(super) request: Vec<u8>,
}

/// The listener's answer.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct AnswerMessage {
    /// Zero if accepted, else the reason of the refusal.
    pub(super) status: u16,
    pub(super) body: Vec<u8>,
}

impl RequestMessage {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(REQUEST_HEAD + self.request.len());
        bytes.extend_from_slice(&MAGIC_REQUEST);
        bytes.extend_from_slice(&VERSION.to_le_bytes());
        bytes.extend_from_slice(&[0; 2]);
        bytes.extend_from_slice(&self.spec.slots.to_le_bytes());
        bytes.extend_from_slice(&[0; 4]);
        bytes.extend_from_slice(&self.spec.nonce.to_le_bytes());
        bytes.extend_from_slice(&self.request);
        bytes
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, ConnectError> {
        let (_, rest) = decode_head(bytes, MAGIC_REQUEST)?;
        let (slots, rest) = rest.split_first_chunk().ok_or(TOO_SHORT)?;
        let (zero, rest) = rest.split_first_chunk().ok_or(TOO_SHORT)?;
        let (nonce, request) = rest.split_first_chunk().ok_or(TOO_SHORT)?;
        if *zero != [0; 4] {
            return Err(ConnectError::Malformed { what: "reserved bytes are not zero" });
        }
        let spec =
            LaneSpec { nonce: u128::from_le_bytes(*nonce), slots: u32::from_le_bytes(*slots) };
        Ok(Self { spec, request: request.to_vec() })
    }
}

impl AnswerMessage {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(ANSWER_HEAD + self.body.len());
        bytes.extend_from_slice(&MAGIC_ANSWER);
        bytes.extend_from_slice(&VERSION.to_le_bytes());
        bytes.extend_from_slice(&self.status.to_le_bytes());
        bytes.extend_from_slice(&self.body);
        bytes
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, ConnectError> {
        let (status, body) = decode_head(bytes, MAGIC_ANSWER)?;
        Ok(Self { status, body: body.to_vec() })
    }
}

const TOO_SHORT: ConnectError = ConnectError::Malformed { what: "message too short" };

/// Decodes the first eight bytes. Returns the two bytes after the version, and the rest.
fn decode_head(bytes: &[u8], magic: [u8; 4]) -> Result<(u16, &[u8]), ConnectError> {
    let (found, rest) = bytes.split_first_chunk().ok_or(TOO_SHORT)?;
    let (version, rest) = rest.split_first_chunk().ok_or(TOO_SHORT)?;
    let (extra, rest) = rest.split_first_chunk().ok_or(TOO_SHORT)?;
    if *found != magic {
        return Err(ConnectError::Malformed { what: "wrong magic" });
    }
    let found = u16::from_le_bytes(*version);
    if found != VERSION {
        return Err(ConnectError::Version { found, ours: VERSION });
    }
    Ok((u16::from_le_bytes(*extra), rest))
}

/// Sends one message. Never waits, because a new socket has room for it.
pub(super) fn send(
    socket: BorrowedFd<'_>,
    bytes: &[u8],
    descriptors: &[BorrowedFd<'_>],
) -> Result<(), ConnectError> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(DESCRIPTORS_MAX))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    if !descriptors.is_empty() && !control.push(SendAncillaryMessage::ScmRights(descriptors)) {
        return Err(ConnectError::Malformed { what: "too many descriptors" });
    }
    let flags = SendFlags::NOSIGNAL | SendFlags::DONTWAIT;
    loop {
        match rustix::net::sendmsg(socket, &[IoSlice::new(bytes)], &mut control, flags) {
            Ok(_) => return Ok(()),
            Err(Errno::INTR) => (),
            Err(Errno::PIPE | Errno::CONNRESET) => return Err(ConnectError::Closed),
            Err(errno) => return Err(ConnectError::os("sendmsg")(errno)),
        }
    }
}

/// Receives the waiting message with all its descriptors, which are close-on-exec. After an error
/// they are closed.
pub(super) fn receive(socket: BorrowedFd<'_>) -> Result<(Vec<u8>, Vec<OwnedFd>), ConnectError> {
    let mut bytes = vec![0; MESSAGE_BYTES_MAX];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(DESCRIPTORS_MAX))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let flags = RecvFlags::CMSG_CLOEXEC | RecvFlags::DONTWAIT;
    let message = loop {
        let mut io = [IoSliceMut::new(&mut bytes)];
        match rustix::net::recvmsg(socket, &mut io, &mut control, flags) {
            Ok(message) => break message,
            Err(Errno::INTR) => (),
            Err(Errno::CONNRESET) => return Err(ConnectError::Closed),
            Err(errno) => return Err(ConnectError::os("recvmsg")(errno)),
        }
    };
    let mut descriptors = Vec::with_capacity(DESCRIPTORS_MAX);
    for part in control.drain() {
        if let RecvAncillaryMessage::ScmRights(rights) = part {
            descriptors.extend(rights);
        }
    }
    if message.flags.contains(ReturnFlags::TRUNC) {
        return Err(ConnectError::Malformed { what: "message too long" });
    }
    if message.flags.contains(ReturnFlags::CTRUNC) {
        return Err(ConnectError::Malformed {
            what: "too many descriptors, or this process has none left",
        });
    }
    if message.bytes == 0 {
        return Err(ConnectError::Closed);
    }
    bytes.truncate(message.bytes);
    Ok((bytes, descriptors))
}

/// Returns the descriptors of a message if there are exactly `N`.
pub(super) fn exactly<const N: usize>(
    descriptors: Vec<OwnedFd>,
) -> Result<[OwnedFd; N], ConnectError> {
    descriptors
        .try_into()
        .map_err(|_| ConnectError::Malformed { what: "wrong number of descriptors" })
}

/// The effective user of the peer's process, as the kernel recorded it when the peer connected.
///
/// This calls libc directly: the kernel also reports a process id, which is 0 when the peer is in
/// another pid namespace (two containers of one pod), and rustix's type cannot hold 0.
pub(super) fn peer_uid(socket: BorrowedFd<'_>) -> Result<u32, ConnectError> {
    use std::os::fd::AsRawFd;
    let mut credentials = libc::ucred { pid: 0, uid: u32::MAX, gid: u32::MAX };
    let mut length = size_of::<libc::ucred>() as libc::socklen_t;
    // SAFETY: both pointers point to live local variables, and `length` is the size of the first.
    let result = unsafe {
        libc::getsockopt(
            socket.as_fd().as_raw_fd(),
            libc::SOL_SOCKET,
            libc::SO_PEERCRED,
            (&raw mut credentials).cast(),
            &raw mut length,
        )
    };
    if result != 0 {
        let source = std::io::Error::last_os_error();
        return Err(ConnectError::Os { call: "getsockopt(SO_PEERCRED)", source });
    }
    Ok(credentials.uid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_survives_encoding() {
        let spec = LaneSpec { nonce: u128::MAX - 5, slots: 64 };
        let request = RequestMessage { spec, request: b"shard 3".to_vec() };
        assert_eq!(RequestMessage::decode(&request.encode()).unwrap(), request);
    }

    #[test]
    fn truncated_request_is_refused() {
        let spec = LaneSpec { nonce: 1, slots: 64 };
        let bytes = RequestMessage { spec, request: Vec::new() }.encode();
        for length in 0..bytes.len() {
            assert!(RequestMessage::decode(&bytes[..length]).is_err(), "{length} bytes");
        }
    }

    #[test]
    fn error_names_other_version() {
        let mut bytes = AnswerMessage { status: 0, body: Vec::new() }.encode();
        bytes[4] = 9;
        let error = AnswerMessage::decode(&bytes).unwrap_err();
        assert!(matches!(error, ConnectError::Version { found: 9, ours: 1 }), "{error}");
    }
}
