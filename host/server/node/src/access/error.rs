//! Why an access file is refused, and why a peer has no identity. No message repeats a key.

use super::file::FORMAT;
use std::io;
use std::path::PathBuf;
use zepto_core::limits::{ACCESS_FILE_BYTES_MAX, IDENTITY_NAME_BYTES_MAX, IDENTITY_SYMBOLS_MAX};
use zepto_core::symbols::SymbolError;
use zepto_rpc::KeyId;
use zepto_rpc::secure::SecureError;

/// Why a node cannot use an access file.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum AccessFileError {
    #[error(transparent)]
    Unreadable(#[from] io::Error),
    #[error("line {line}: {message}")]
    Syntax { line: usize, message: String },
    #[error(transparent)]
    Unprintable(#[from] toml::ser::Error),
    #[error("it would have over {ACCESS_FILE_BYTES_MAX} bytes; remove identities")]
    TooLarge,
    #[error("it has format {0}, and this program knows {FORMAT}")]
    Format(u32),
    #[error("identity {name:?}: {source}")]
    Identity { name: String, source: IdentityError },
}

/// What is wrong with one identity of an access file.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum IdentityError {
    #[error("another identity has the same key or certificate")]
    SharedProof,
    #[error("that name stands for the cluster secret; choose another one")]
    ReservedName,
    #[error(
        "a name has up to {IDENTITY_NAME_BYTES_MAX} bytes: a letter or digit, and then also - _ . \
         and @"
    )]
    InvalidName,
    #[error("it has no key or certificate")]
    NoProof,
    #[error("it may have two keys; remove the old one first")]
    TooManyKeys,
    #[error("a key has 64 hexadecimal digits")]
    InvalidKey,
    #[error("a node needs a certificate, no key")]
    NodeWithKey,
    #[error("a certificate is known by a DNS name, an e-mail address, a UPN or a URI in it")]
    InvalidCertificate,
    #[error("write `expires` like \"2030-01-31T00:00:00Z\"")]
    InvalidExpiry,
    #[error("only readers and producers can be limited to symbols or tables")]
    RestrictedRole,
    #[error("only producers can have Unix users")]
    UnixUsersOfReader,
    #[error("it may list {IDENTITY_SYMBOLS_MAX} symbols; use prefixes")]
    TooManySymbols,
    #[error("{word:?}: {source}")]
    InvalidSymbol { word: String, source: SymbolError },
    #[error("{0:?} is neither a name nor a prefix such as ES*")]
    Pattern(String),
}

/// Why a peer has no identity.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LoginError {
    #[error("a key or a certificate is needed")]
    NoProof,
    #[error("no identity has the key {0}")]
    UnknownKeyId(KeyId),
    #[error("no identity has this key")]
    UnknownKey,
    #[error("the identity {name:?} has expired at {at}; ask for a new one")]
    Expired { name: String, at: String },
    #[error("this node has no certificates")]
    NoCertificates,
    #[error(transparent)]
    InvalidCertificate(#[from] SecureError),
    #[error(
        "no identity has the certificate, whose alternative names are {0:?}; add one with \
         `zepto-host access add --certificate`"
    )]
    UnknownCertificate(Vec<String>),
}

/// Which file of access control a node cannot use.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum AccessError {
    #[error("{0}: a node needs the cluster secret there; give its certificate with --tls-cert")]
    NoSecret(PathBuf),
    #[error("cannot use the access file {path}: {source}")]
    File { path: PathBuf, source: AccessFileError },
    #[error("cannot write the audit log {path}: {source}")]
    Audit { path: PathBuf, source: io::Error },
}
