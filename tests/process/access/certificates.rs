//! The certificate authority of a firm.

use super::{edit, give_files, key, put};
use core::time::Duration;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd};
use zepto_tests::harness::Site;

pub struct Authority {
    pub pem: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    pub fn new(name: &str) -> Self {
        let mut params = CertificateParams::default();
        let key = KeyPair::generate().expect("a key");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        let pem = params.self_signed(&key).expect("a certificate").pem();
        Self { pem, issuer: Issuer::new(params, key) }
    }

    /// A certificate that ends when a year begins, and its key.
    pub fn issue(&self, names: &[&str], year: i32) -> String {
        let names = Vec::from_iter(names.iter().map(|name| (*name).to_owned()));
        let mut params = CertificateParams::new(names).expect("valid names");
        params.not_after = date_time_ymd(year, 1, 1);
        self.sign(&params)
    }

    /// A certificate that began a year ago and ends after so much time, and its key.
    pub fn issue_for(&self, names: &[&str], left: Duration) -> String {
        let names = Vec::from_iter(names.iter().map(|name| (*name).to_owned()));
        let mut params = CertificateParams::new(names).expect("valid names");
        let since_1970 = Duration::from_secs(jiff::Timestamp::now().as_second() as u64);
        let now = date_time_ymd(1970, 1, 1) + since_1970;
        params.not_before = now - Duration::from_hours(365 * 24);
        params.not_after = now + left;
        self.sign(&params)
    }

    /// A certificate with these fields, and its key.
    pub fn sign(&self, params: &CertificateParams) -> String {
        let key = KeyPair::generate().expect("a key");
        params.signed_by(&key, &self.issuer).expect("a certificate").pem() + &key.serialize_pem()
    }

    /// A list that revokes these serial numbers.
    pub fn revoke(&self, serials: &[u64]) -> rcgen::CertificateRevocationList {
        let revoked = |serial: &u64| rcgen::RevokedCertParams {
            serial_number: (*serial).into(),
            revocation_time: date_time_ymd(2020, 1, 1),
            reason_code: None,
            invalidity_date: None,
        };
        let params = rcgen::CertificateRevocationListParams {
            this_update: date_time_ymd(2020, 1, 1),
            next_update: date_time_ymd(2020, 2, 1),
            crl_number: 1.into(),
            issuing_distribution_point: None,
            revoked_certs: serials.iter().map(revoked).collect(),
            key_identifier_method: rcgen::KeyIdMethod::Sha256,
        };
        params.signed_by(&self.issuer).expect("a list")
    }

    /// Writes the certificate of the nodes.
    pub fn issue_to_nodes(&self, site: &Site, year: i32) {
        put(&site.path().join("nodes.pem"), &self.issue(&["nodes.test", host(site)], year));
    }

    /// Writes the secret file of a client.
    pub fn issue_to(&self, site: &Site, name: &str, year: i32, trusted: &str) {
        put(&key(site, name), &(self.issue(&[&format!("{name}.test")], year) + trusted));
    }

    /// Lets the nodes of a protected cluster use TLS.
    pub fn equip(&self, site: &mut Site, mode: &str) {
        put(&site.path().join("ca.pem"), &self.pem);
        self.issue_to_nodes(site, 2200);
        edit(site, "add nodes --role node --certificate nodes.test").code(0);
        give_files(
            site,
            &[("tls-cert", "nodes.pem"), ("tls-key", "nodes.pem"), ("tls-ca", "ca.pem")],
        );
        site.nodes.iter_mut().for_each(|node| node.more.insert(0, format!("--tls-mode={mode}")));
    }

    /// Adds an identity with a certificate.
    pub fn add(&self, site: &Site, name: &str, rights: &str) {
        edit(site, &format!("add {name} --certificate {name}.test --role {rights}")).code(0);
        self.issue_to(site, name, 2100, &self.pem);
    }
}

/// The IP address of the nodes.
pub fn host(site: &Site) -> &str {
    site.nodes[0].address.split(':').next().expect("a host")
}
