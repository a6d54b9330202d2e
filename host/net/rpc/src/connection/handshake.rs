//! The handshake of a connection: proof of a key or certificate, if there is a secret, and HELLO.
//!
//! Before a valid HELLO, a connection uses only a small buffer, whatever the peer declares or
//! sends. Only this side's configuration decides whether a proof is required, never the peer.

use std::io;
use std::time::Duration;

use tokio::time::timeout;

use crate::connection::wire::Wire;
use crate::frame::{Body, Frame, FrameError, FrameReader, Kind, encode_frame};
use crate::hello::{Hello, HelloError, HelloRefusal, HelloReply};
use crate::secure::noise::{self, Initiator};
use crate::secure::{Authentication, ClusterSecret, KeyId, SecureError, TlsMode};
use crate::server::handler::Handler;

/// Why a handshake failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HandshakeError {
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("the peer closed the connection during the handshake")]
    Closed,
    #[error("{0}")]
    Frame(#[from] FrameError),
    #[error("{0}")]
    Hello(#[from] HelloError),
    #[error("the first frame must be a HELLO")]
    NoHello,
    #[error("the connection of a lane must begin with its request")]
    NoLane,
    #[error("{0}")]
    Secure(#[from] SecureError),
    #[error(
        "this cluster has a secret and the peer gave no proof of it; set \
         ZEPTO_CLUSTER_SECRET_FILE, or give --secret-file"
    )]
    Plain,
    #[error(
        "this node has no cluster secret and the peer uses one; give this node the secret, or \
         start the peer without ZEPTO_CLUSTER_SECRET_FILE and --secret-file"
    )]
    NoSecret,
    #[error(
        "the cluster key {0} of the peer is not known to this node; both need the same cluster \
         secret, or the key an identity in the node's access file"
    )]
    UnknownKey(KeyId),
    #[error("this node requires TLS; give a file with a certificate as the secret file")]
    NeedsTls,
    #[error("the node has ended the connection without TLS; it needs --tls-ca for that")]
    NoTls,
    #[error("the peer answered without a proof of the cluster secret; no HELLO was sent")]
    Downgrade,
    /// The peer's refusal.
    #[error("{text}")]
    Refused { reason: HelloRefusal, text: String },
}

impl HandshakeError {
    /// The reason to send to the peer, or `None` if the peer could not read it.
    pub(crate) fn refusal(&self) -> Option<HelloRefusal> {
        match self {
            HandshakeError::Io(_) | HandshakeError::Closed => None,
            HandshakeError::Frame(FrameError::Magic { .. }) => None,
            HandshakeError::Frame(FrameError::Version { .. }) => Some(HelloRefusal::Version),
            HandshakeError::Hello(HelloError::Protocol(_)) => Some(HelloRefusal::Version),
            HandshakeError::Secure(SecureError::Length(_)) => Some(HelloRefusal::Malformed),
            HandshakeError::Secure(SecureError::Proof | SecureError::Tls(_)) => {
                Some(HelloRefusal::Secret)
            }
            HandshakeError::Secure(_) => None,
            HandshakeError::Plain
            | HandshakeError::NeedsTls
            | HandshakeError::NoSecret
            | HandshakeError::UnknownKey(_) => Some(HelloRefusal::Secret),
            _ => Some(HelloRefusal::Malformed),
        }
    }

    fn count(&self, secret: &ClusterSecret) {
        let counters = secret.counters();
        match self {
            HandshakeError::Plain => counters.refused_plain.one(),
            HandshakeError::UnknownKey(_) => counters.refused_key.one(),
            HandshakeError::Secure(
                SecureError::Length(_) | SecureError::Proof | SecureError::Tls(_),
            ) => {
                counters.refused_proof.one();
            }
            HandshakeError::Secure(_) => counters.refused_record.one(),
            _ => {}
        }
    }
}

/// The accepting side: checks the peer's proof, if there is a secret, and reads its HELLO.
pub(crate) async fn receive_hello(
    wire: &mut Wire,
    reader: &mut FrameReader,
    secret: Option<&ClusterSecret>,
    handler: &impl Handler,
) -> Result<(Hello, Authentication), HandshakeError> {
    wire.stream.set_nodelay(true)?;
    let Some(secret) = secret else {
        let frame = wire.read_frame(reader).await?;
        if frame.header.kind == Kind::Noise {
            return Err(HandshakeError::NoSecret);
        }
        return Ok((hello(frame)?, Authentication::Nothing));
    };
    let received = Box::pin(receive_secure_hello(wire, reader, secret, handler)).await;
    match &received {
        Ok(_) => secret.counters().accepted.one(),
        Err(error) => error.count(secret),
    }
    received
}

async fn receive_secure_hello(
    wire: &mut Wire,
    reader: &mut FrameReader,
    secret: &ClusterSecret,
    handler: &impl Handler,
) -> Result<(Hello, Authentication), HandshakeError> {
    if let Some(certificates) = secret.tls(TlsMode::Accept)
        && wire.is_tls().await?
        && let Some(chain) = Box::pin(wire.begin_tls(certificates.accept()?)).await?
    {
        return Ok((hello(wire.read_frame(reader).await?)?, Authentication::Certificate(chain)));
    }
    let first = wire.read_frame(reader).await?;
    if secret.tls(TlsMode::Require).is_some() {
        return Err(HandshakeError::NeedsTls);
    }
    if first.header.kind != Kind::Noise {
        return Err(HandshakeError::Plain);
    }
    let proof = payload_of(first)?;
    let id = noise::key_id(&proof)?;
    let key = match handler.key(id).await {
        Some(key) => key,
        None => secret.key_with(id).await.ok_or(HandshakeError::UnknownKey(id))?,
    };
    let (records, answer) = noise::respond(&key, &proof)?;
    wire.write_all(&encode_frame(Kind::Noise, 0, 0, &answer)).await?;
    wire.secure(records);
    // Only this frame shows that the peer's proof was not a replay.
    Ok((hello(wire.read_frame(reader).await?)?, Authentication::Key(id)))
}

/// The connecting side: proves the secret, if there is one, sends HELLO and reads the reply.
pub(crate) async fn send_hello(
    wire: &mut Wire,
    reader: &mut FrameReader,
    address: &str,
    hello: &Hello,
    secret: Option<&ClusterSecret>,
) -> Result<HelloReply, HandshakeError> {
    let payload = hello.encode()?;
    if let Some(secret) = secret {
        let proved = Box::pin(prove(wire, reader, address, secret)).await;
        proved.inspect_err(|error| error.count(secret))?;
    }
    wire.write_all(&encode_frame(Kind::Hello, 0, 0, &payload)).await?;
    let answer = wire.read_frame(reader).await;
    if let (Some(secret), Err(error)) = (secret, &answer) {
        error.count(secret);
    }
    reply(answer?)
}

async fn prove(
    wire: &mut Wire,
    reader: &mut FrameReader,
    address: &str,
    secret: &ClusterSecret,
) -> Result<(), HandshakeError> {
    secret.refresh().await;
    let answer = if let Some(certificates) = secret.tls(TlsMode::Connect) {
        match wire.begin_tls(certificates.connect(address)?).await {
            Ok(Some(chain)) => {
                return Ok(certificates.check_not_revoked(&chain).map_err(SecureError::from)?);
            }
            Ok(None) => wire.read_frame(reader).await?,
            Err(HandshakeError::Closed) => return Err(HandshakeError::NoTls),
            Err(error) => return Err(error),
        }
    } else {
        let keys = secret.keys();
        let (initiator, proof) = Initiator::begin(keys.all().next().ok_or(SecureError::Proof)?)?;
        wire.write_all(&encode_frame(Kind::Noise, 0, 0, &proof)).await?;
        let answer = wire.read_frame(reader).await?;
        if answer.header.kind == Kind::Noise {
            wire.secure(initiator.finish(&payload_of(answer)?)?);
            return Ok(());
        }
        answer
    };
    // A refusal may be unencrypted, but an unencrypted acceptance is not valid.
    match reply(answer)? {
        HelloReply::Refused { code, text } => {
            Err(HandshakeError::Refused { reason: HelloRefusal::from_code(code), text })
        }
        HelloReply::Accepted { .. } => Err(HandshakeError::Downgrade),
    }
}

fn hello(frame: Frame) -> Result<Hello, HandshakeError> {
    match frame.header.kind {
        Kind::Hello => Ok(Hello::decode(&payload_of(frame)?)?),
        _ => Err(HandshakeError::NoHello),
    }
}

fn reply(frame: Frame) -> Result<HelloReply, HandshakeError> {
    match frame.header.kind {
        Kind::HelloReply => Ok(HelloReply::decode(&payload_of(frame)?)?),
        kind => {
            let text = format!("the peer answered with a {kind:?} frame");
            Err(HelloError::Malformed(text).into())
        }
    }
}

fn payload_of(frame: Frame) -> Result<Vec<u8>, HandshakeError> {
    match frame.body {
        Body::Whole(payload) => Ok(payload),
        Body::Discarded => Err(io::Error::from(io::ErrorKind::OutOfMemory).into()),
    }
}

/// Longest time for a refused peer to read the reason.
const REFUSE_TIME_MAX: Duration = Duration::from_secs(1);

/// Sends a refusal and gives the peer up to `linger` to read it.
pub(crate) async fn refuse(mut wire: Wire, reason: HelloRefusal, text: &str, linger: Duration) {
    let Ok(payload) = HelloReply::refused(reason, text).encode() else {
        return;
    };
    let frame = encode_frame(Kind::HelloReply, 0, 0, &payload);
    if timeout(linger.min(REFUSE_TIME_MAX), wire.close(&frame, linger)).await.is_err() {
        tracing::debug!("a refused peer did not close in time");
    }
}
