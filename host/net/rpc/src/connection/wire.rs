//! The socket of a connection, with encryption if the session is secure.
//!
//! A handshake reads and writes whole frames here. Afterwards, the connection's task uses the
//! socket directly. Bytes that arrived behind the handshake stay in `unread` until that task takes
//! them. A secure session never becomes plain again.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use rustix::net::{SendAncillaryBuffer, SendFlags, sendmsg};
use tokio::io::{AsyncReadExt as _, AsyncWrite as _, AsyncWriteExt as _, Interest};
use tokio::net::TcpStream;

use crate::connection::batch::{Batch, SLICES_MAX};
use crate::connection::handshake::HandshakeError;
use crate::connection::linger::linger;
use crate::frame::{Frame, FrameReader, HEADER_BYTES, Unmetered};
use crate::secure::cipher::{Cipher, begins_tls};
use crate::secure::records::Records;
use crate::secure::{Chain, SecureError};

/// Bytes per read during a handshake.
const HANDSHAKE_READ_BYTES: usize = HEADER_BYTES + 1024;

/// A connection's socket.
pub(crate) struct Wire {
    pub stream: TcpStream,
    records: Option<Box<Records>>,
    /// Received bytes that are not processed yet, as they came from the socket.
    unread: Vec<u8>,
}

impl Wire {
    pub(crate) fn new(stream: TcpStream) -> Wire {
        Wire { stream, records: None, unread: Vec::new() }
    }

    /// Encrypts everything from now on, in both directions.
    pub(crate) fn secure(&mut self, records: Records) {
        self.records = Some(Box::new(records));
    }

    pub(crate) fn is_secure(&self) -> bool {
        self.records.is_some()
    }

    /// True when a part of a record has arrived.
    pub(crate) fn has_partial(&self) -> bool {
        self.records.as_ref().is_some_and(|records| records.has_partial())
    }

    /// Takes the bytes that arrived behind the handshake.
    pub(crate) fn take_unread(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.unread)
    }

    /// Takes the socket away from the runtime. Also returns its encryption and the unread bytes.
    pub(crate) fn into_parts(
        self,
    ) -> io::Result<(std::net::TcpStream, Option<Box<Records>>, Vec<u8>)> {
        Ok((self.stream.into_std()?, self.records, self.unread))
    }

    /// Waits for one handshake frame. An unauthenticated peer can make this side hold only one such
    /// frame. The caller must limit the wait.
    pub(crate) async fn read_frame(
        &mut self,
        reader: &mut FrameReader,
    ) -> Result<Frame, HandshakeError> {
        loop {
            if let Some(frame) = self.take_frame(reader)? {
                return Ok(frame);
            }
            self.read_more().await?;
        }
    }

    async fn read_more(&mut self) -> Result<(), HandshakeError> {
        let mut buffer = [0; HANDSHAKE_READ_BYTES];
        let count = self.stream.read(&mut buffer).await?;
        self.unread.extend_from_slice(&buffer[..count]);
        if count == 0 { Err(HandshakeError::Closed) } else { Ok(()) }
    }

    /// Waits for the first byte of the peer; returns whether it is one of TLS.
    pub(crate) async fn is_tls(&mut self) -> Result<bool, HandshakeError> {
        if self.unread.is_empty() {
            self.read_more().await?;
        }
        Ok(begins_tls(self.unread[0]))
    }

    /// Makes the handshake of TLS, and encrypts everything from then on. Returns the certificates
    /// of the peer; `None` if it answers without TLS.
    pub(crate) async fn begin_tls(
        &mut self,
        connection: rustls::Connection,
    ) -> Result<Option<Chain>, HandshakeError> {
        let mut records = Records::new(Cipher::Tls(Box::new(connection)));
        self.send_pending(&mut records).await?;
        if !self.is_tls().await? {
            return Ok(None);
        }
        loop {
            if let Cipher::Tls(tls) = &records.cipher
                && !tls.is_handshaking()
            {
                let chain = Chain::of_peer(tls).ok_or(SecureError::Proof)?;
                self.secure(records);
                return Ok(Some(chain));
            }
            let mut input = self.unread.as_slice();
            let opened = records.open(&mut input, &mut Vec::new());
            self.unread = input.to_vec();
            // After an error, this is the alert that tells the peer why.
            let sent = self.send_pending(&mut records).await;
            let is_complete = opened?;
            sent?;
            if !is_complete {
                self.read_more().await?;
            }
        }
    }

    async fn send_pending(&mut self, records: &mut Records) -> Result<(), HandshakeError> {
        let mut bytes = Vec::new();
        records.cipher.take_pending(&mut bytes)?;
        Ok(self.stream.write_all(&bytes).await?)
    }

    fn take_frame(&mut self, reader: &mut FrameReader) -> Result<Option<Frame>, HandshakeError> {
        let unread = self.take_unread();
        let mut input = unread.as_slice();
        let mut frame = None;
        if self.records.is_none() {
            frame = reader.read(&mut input, &mut Unmetered)?;
        }
        let mut plain = Vec::new();
        while frame.is_none() && self.open(&mut input, &mut plain)? {
            let mut content = plain.as_slice();
            frame = reader.read(&mut content, &mut Unmetered)?;
            if !content.is_empty() {
                return Err(SecureError::TrailingBytes.into());
            }
        }
        self.unread = input.to_vec();
        Ok(frame)
    }

    /// Takes one record from the front of `input` and decrypts it into `plain`. Returns false if
    /// the record is incomplete or the session is not secure.
    pub(crate) fn open(
        &mut self,
        input: &mut &[u8],
        plain: &mut Vec<u8>,
    ) -> Result<bool, SecureError> {
        match &mut self.records {
            Some(records) => records.open(input, plain),
            None => Ok(false),
        }
    }

    /// Writes frames of a handshake, or the last frame of a connection.
    pub(crate) async fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        let Some(records) = &mut self.records else {
            return self.stream.write_all(bytes).await;
        };
        records.seal([bytes]).map_err(io::Error::other)?;
        self.stream.write_all(records.sealed()).await?;
        records.wrote(records.sealed().len());
        Ok(())
    }

    /// Offers the unwritten part of the batch to the kernel. Returns how many bytes the kernel
    /// accepted; [`Wire::wrote`] converts this number.
    pub(crate) fn poll_write(
        &mut self,
        cx: &mut Context<'_>,
        batch: &Batch,
    ) -> Poll<io::Result<usize>> {
        let mut slices = [IoSlice::new(&[]); SLICES_MAX];
        let Some(records) = &mut self.records else {
            let count = batch.slices(&mut slices);
            return poll_send(&self.stream, cx, &slices[..count]);
        };
        if records.sealed().is_empty() {
            let count = batch.slices(&mut slices);
            records.seal(slices[..count].iter().map(|slice| &**slice)).map_err(io::Error::other)?;
        }
        Pin::new(&mut self.stream).poll_write(cx, records.sealed())
    }

    /// Converts bytes that the kernel accepted into bytes of frames that the peer can read.
    pub(crate) fn wrote(&mut self, bytes: usize) -> usize {
        match &mut self.records {
            Some(records) => records.wrote(bytes),
            None => bytes,
        }
    }

    /// Sends a last frame, and [lingers](linger). An error means that the peer is gone.
    pub(crate) async fn close(&mut self, last_frame: &[u8], silence: Duration) {
        // Without a last frame, nothing more may be written: a partly written record must stay
        // incomplete, because its frames were reported as not sent.
        if !last_frame.is_empty() && self.write_all(last_frame).await.is_err() {
            return;
        }
        linger(&mut self.stream, silence).await;
    }
}

/// A vectored write that never raises SIGPIPE. The one in std does, and kills a process that does
/// not ignore the signal, such as a C program that links this library.
fn poll_send(
    stream: &TcpStream,
    cx: &mut Context<'_>,
    slices: &[IoSlice<'_>],
) -> Poll<io::Result<usize>> {
    loop {
        ready!(stream.poll_write_ready(cx))?;
        let sent = stream.try_io(Interest::WRITABLE, || {
            let nothing = &mut SendAncillaryBuffer::default();
            Ok(sendmsg(stream, slices, nothing, SendFlags::NOSIGNAL)?)
        });
        match sent {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            sent => return Poll::Ready(sent),
        }
    }
}
