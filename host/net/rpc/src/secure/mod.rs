//! The cluster secret: it authenticates and encrypts connections, and signs heartbeats.
//!
//! Both sides of a connection first prove that they know the same key, with a Noise handshake
//! (`Noise_NNpsk0_25519_ChaChaPoly_BLAKE2s`, from the crate `snow`). It creates new session keys.
//! From then on, everything is sent in [`records`]: encrypted and numbered blocks. A record that
//! was changed, repeated, reordered or dropped ends the connection. The HELLO is sent inside the
//! session and thereby bound to it. Keys that leak later do not decrypt recorded sessions.
//!
//! A server may know further keys, and may take mutual TLS on the same port: the first byte tells.
//! [`Authentication`] in `PeerInfo` says what a peer has proved. The handler gives it rights.

pub(crate) mod cipher;
mod counts;
mod file;
mod heartbeat;
mod key;
pub(crate) mod noise;
pub(crate) mod records;
mod tls;

pub use counts::SecretCounts;
pub use file::{ClusterSecret, SecretError, TlsMode};
pub use heartbeat::HeartbeatKeys;
pub use key::{Key, KeyId};
pub use tls::{Certificates, Chain, Facts, TlsFiles};

use thiserror::Error;

/// How the peer of a session authenticated.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Authentication {
    /// Not at all: there is no cluster secret, and the peer's HELLO is not verified.
    Nothing,
    /// The peer knows the key with this id: one of the cluster secret, or of the handler.
    Key(KeyId),
    /// The peer has the private key of this certificate, which a trusted authority has signed.
    Certificate(Chain),
}

/// Why a session is not, or no longer, secure. The connection ended; nothing that could not be
/// decrypted was executed. A new connection may work, except after [`SecureError::Proof`].
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[non_exhaustive]
pub enum SecureError {
    /// A handshake message has the wrong length.
    #[error(
        "a proof of the cluster secret has {0} bytes, not {bytes}",
        bytes = crate::frame::NOISE_BYTES
    )]
    Length(usize),
    /// The peer does not know the key that it named.
    #[error("the peer did not prove that it knows the cluster secret")]
    Proof,
    /// A record declares an invalid length. Nothing was allocated for it.
    #[error(
        "a record declares {declared} bytes, not {min} to {max}",
        min = cipher::RECORD_BYTES_MIN
    )]
    RecordLength {
        /// The declared length in bytes.
        declared: usize,
        /// The limit in bytes.
        max: usize,
    },
    /// A record was changed, repeated, reordered or dropped in transit, or is of another session.
    #[error("cannot decrypt a record: it was changed, repeated or dropped in transit")]
    Record,
    /// The record of a handshake frame has more bytes than the frame.
    #[error("a handshake record has extra bytes after its frame")]
    TrailingBytes,
    /// TLS has failed, most likely because of a certificate.
    #[error("TLS: {0}")]
    Tls(String),
    /// The cryptography failed, for example because the system has no randomness.
    #[error("cannot secure the connection: {0}")]
    Internal(String),
}
