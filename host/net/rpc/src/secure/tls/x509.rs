//! What zepto reads from certificates and revocation lists. `rustls` checks their signatures.

use std::collections::{BTreeMap, BTreeSet};

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer};
use x509_parser::asn1_rs::{Any, FromDer, Oid, oid};
use x509_parser::extensions::GeneralName;
use x509_parser::{parse_x509_certificate, parse_x509_crl};

/// The kind of alternative name that holds a user principal name of Active Directory.
const UPN: Oid<'static> = oid!(1.3.6.1.4.1.311.20.2.3);

/// The fields of a certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Facts {
    /// Its subject, in words.
    pub subject: String,
    /// Its serial number, in hexadecimal digits.
    pub serial: String,
    /// When it begins, in seconds since 1970, UTC.
    pub begins_s: i64,
    /// When it ends.
    pub ends_s: i64,
    /// Its alternative names that are e-mail addresses, user principal names or URIs.
    pub(super) other_names: Vec<String>,
    raw_subject: Vec<u8>,
    raw_issuer: Vec<u8>,
}

impl Facts {
    /// `None` if the bytes are no certificate.
    pub(super) fn of(der: &[u8]) -> Option<Self> {
        let (_, certificate) = parse_x509_certificate(der).ok()?;
        let names = certificate.subject_alternative_name().ok().flatten();
        let names = names.iter().flat_map(|names| &names.value.general_names);
        Some(Self {
            subject: certificate.subject().to_string(),
            serial: certificate.serial.to_str_radix(16),
            begins_s: certificate.validity().not_before.timestamp(),
            ends_s: certificate.validity().not_after.timestamp(),
            other_names: names.filter_map(other_name).collect(),
            raw_subject: certificate.subject().as_raw().into(),
            raw_issuer: certificate.issuer().as_raw().into(),
        })
    }
}

/// The text of a name, if it has the form of its kind. So no kind can pass for another one: only an
/// address has an `@` without a colon, and only a URI has a colon.
fn other_name(name: &GeneralName<'_>) -> Option<String> {
    let address = match name {
        GeneralName::URI(uri) => return uri.contains(':').then(|| (*uri).to_owned()),
        GeneralName::RFC822Name(address) => address,
        GeneralName::OtherName(kind, value) if *kind == UPN => {
            let (_, tagged) = Any::from_der(value).ok()?;
            <&str>::from_der(tagged.data).ok()?.1
        }
        _ => return None,
    };
    (address.contains('@') && !address.contains(':')).then(|| address.to_owned())
}

/// The first certificate, and those of the others that are its authorities, in their order. A file
/// may have hundreds of unrelated ones, which no handshake has room for.
pub(super) fn path<'a>(all: &[CertificateDer<'a>]) -> Vec<CertificateDer<'a>> {
    let facts = Vec::from_iter(all.iter().map(|der| Facts::of(der).unwrap_or_default()));
    let mut path = BTreeSet::new();
    let mut open = Vec::from_iter((!all.is_empty()).then_some(0));
    while let Some(place) = open.pop() {
        if path.insert(place) {
            let issuer = &facts[place].raw_issuer;
            open.extend((0..all.len()).filter(|other| facts[*other].raw_subject == *issuer));
        }
    }
    path.into_iter().map(|place| all[place].clone()).collect()
}

/// The serial numbers that authorities have revoked.
///
/// The operator vouches for the file, as for the access file. So no signature or date of a list is
/// checked: a list that is late or of an odd kind still revokes, and locks nobody else out.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Revoked(BTreeMap<Vec<u8>, BTreeSet<String>>);

impl Revoked {
    /// Reads lists that are all in PEM, or all in DER. `None` if there is none, or a damaged one.
    pub(super) fn parse(bytes: &[u8]) -> Option<Self> {
        let parts = match str::from_utf8(bytes) {
            Ok(_) => CertificateRevocationListDer::pem_slice_iter(bytes).collect(),
            Err(_) => Ok(vec![bytes.into()]),
        };
        let parts: Vec<CertificateRevocationListDer<'_>> = parts.ok()?;
        let mut revoked = Self::default();
        for mut rest in parts.iter().map(|der| &der[..]) {
            while !rest.is_empty() {
                let (after, list) = parse_x509_crl(rest).ok()?;
                let serials = revoked.0.entry(list.issuer().as_raw().into()).or_default();
                let all = list.iter_revoked_certificates();
                serials.extend(all.map(|it| it.serial().to_str_radix(16)));
                rest = after;
            }
        }
        (!revoked.0.is_empty()).then_some(revoked)
    }

    pub(super) fn has(&self, certificate: &Facts) -> bool {
        self.0.get(&certificate.raw_issuer).is_some_and(|all| all.contains(&certificate.serial))
    }

    pub(super) fn len(&self) -> usize {
        self.0.values().map(BTreeSet::len).sum()
    }
}
