//! The errors of TLS as sentences.

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};

use crate::secure::SecureError;

/// Why a certificate is refused. `which` names it, as in "the certificate".
pub(super) fn of_certificate(which: &str, why: &CertificateError) -> String {
    use CertificateError as Why;
    let words = match why {
        Why::UnknownIssuer | Why::BadSignature => {
            "is not from a trusted authority, or lacks an intermediate one"
        }
        Why::Expired | Why::ExpiredContext { .. } => "has expired",
        Why::NotValidYet | Why::NotValidYetContext { .. } => "is not valid yet; check the clocks",
        Why::Revoked => "is revoked",
        Why::BadEncoding => "is damaged",
        Why::UnhandledCriticalExtension => "has a critical extension that zepto does not know",
        Why::UnsupportedSignatureAlgorithmContext { .. }
        | Why::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "has a signature that zepto cannot check; have it signed with RSA of at least 2048 \
             bits and SHA-2, with P-256 or P-384 and SHA-256 or SHA-384, or with Ed25519"
        }
        Why::InvalidPurpose | Why::InvalidPurposeContext { .. } => {
            "is not for this use; a client needs the extended key usage clientAuth, and a node \
             serverAuth, too"
        }
        Why::NotValidForNameContext { expected, .. } => {
            return format!(
                "{which} is not valid for name {:?}; add that to its alternative names, or \
                 use one of them in the address",
                expected.to_str()
            );
        }
        Why::Other(other) => match other.0.downcast_ref() {
            Some(webpki::Error::CaUsedAsEndEntity) => "is that of an authority",
            Some(webpki::Error::EndEntityUsedAsCa) => "is signed by one that is no authority",
            Some(webpki::Error::UnsupportedCertVersion) => "must be X.509 version 3",
            Some(webpki::Error::NameConstraintViolation) => {
                "has a name that its authority may not issue"
            }
            Some(webpki::Error::PathLenConstraintViolated) => {
                "has more intermediate authorities than its root allows"
            }
            _ => return format!("{which} breaks a rule of X.509 ({other})"),
        },
        why => return format!("{which} is refused ({why})"),
    };
    format!("{which} {words}")
}

/// What a peer means by an alert.
fn of_alert(alert: AlertDescription) -> String {
    use AlertDescription as Alert;
    let words = match alert {
        Alert::UnknownCA | Alert::DecryptError => "is not from an authority that the peer trusts",
        Alert::CertificateExpired => "has expired or is not valid yet, by the clock of the peer",
        Alert::CertificateRevoked => "is revoked",
        Alert::CertificateRequired => "is missing",
        Alert::UnsupportedCertificate => "is not for this use",
        Alert::BadCertificate | Alert::CertificateUnknown => "is refused; the peer's log says why",
        Alert::ProtocolVersion | Alert::HandshakeFailure => {
            return "the peer has no TLS 1.3 with a cipher or key that this side has".into();
        }
        alert => {
            return format!("the peer has ended the session with the alert {}", u8::from(alert));
        }
    };
    format!("the certificate of this side {words}")
}

/// An error about a client, which the client may get to read, too.
pub(super) fn of_client(error: Error) -> SecureError {
    match error {
        Error::InvalidCertificate(why) => {
            SecureError::Tls(of_certificate("the client's certificate", &why))
        }
        error => error.into(),
    }
}

impl From<Error> for SecureError {
    fn from(error: Error) -> Self {
        Self::Tls(match error {
            Error::DecryptError => return Self::Record,
            Error::InvalidCertificate(why) => of_certificate("the peer's certificate", &why),
            Error::AlertReceived(alert) => of_alert(alert),
            Error::NoCertificatesPresented => "the peer has shown no certificate".into(),
            Error::PeerIncompatible(_) => {
                "the peer offers no TLS 1.3 with a cipher or key that this side has".into()
            }
            Error::InvalidMessage(
                InvalidMessage::HandshakePayloadTooLarge
                | InvalidMessage::CertificatePayloadTooLarge,
            ) => "the peer shows over 64 KiB of certificates; it needs only its own path".into(),
            Error::InvalidMessage(_)
            | Error::InappropriateMessage { .. }
            | Error::InappropriateHandshakeMessage { .. }
            | Error::PeerMisbehaved(_) => "the peer does not keep to the protocol".into(),
            error => error.to_string(),
        })
    }
}
