//! When certificates and identities expire.

use super::Access;
use jiff::Timestamp;
use std::collections::BTreeSet;
use zepto_core::lock::Lock;
use zepto_protocol::message::{AccessEnd, Expiring, Expiry};
use zepto_rpc::Authentication;
use zepto_rpc::secure::Facts;

/// How long before an end the operator is told.
const WARNING_S: i64 = 21 * 86_400;
/// A certificate is told at most in the last of so many parts of its time. Programs renew those
/// that last for hours or days before that.
const WARNING_PART: i64 = 4;
/// Most ends of identities and their certificates that are reported.
const ENDS_MAX: usize = 100;

impl Access {
    /// The end of the node's certificate, and the next ends of identities and of the certificates
    /// that are logged in.
    pub fn ends(&self) -> Vec<AccessEnd> {
        let now_s = Timestamp::now().as_second();
        let end = |kind, name: &str, at_s: i64, warning_s: i64| AccessEnd {
            expiry: Expiry { at_s, kind, name: name.into() },
            is_soon: at_s - now_s < warning_s.min(WARNING_S),
        };
        let of_certificate = |kind, name: &str, facts: Facts| {
            end(kind, name, facts.ends_s, (facts.ends_s - facts.begins_s) / WARNING_PART)
        };
        let directory = self.directory.load();
        let mut all =
            Vec::from_iter(directory.file.identities.iter().filter_map(|(name, entry)| {
                let at: Timestamp = entry.expires.as_ref()?.parse().ok()?;
                Some(end(Expiring::Identity, name, at.as_second(), WARNING_S))
            }));
        let logins = self.logins.locked().clone();
        // Each node tells its own certificate.
        for (proved, login) in logins.iter().filter(|(_, login)| !login.identity.is_node()) {
            let Authentication::Certificate(chain) = proved else { continue };
            let name = &login.identity.name;
            all.extend(
                chain.facts().map(|it| of_certificate(Expiring::ClientCertificate, name, it)),
            );
        }
        all.retain(|end| end.expiry.at_s > now_s);
        all.sort();
        let mut seen = BTreeSet::new();
        all.retain(|AccessEnd { expiry, .. }| seen.insert((expiry.kind, expiry.name.clone())));
        all.truncate(ENDS_MAX);
        let own = self.certificates.iter().map(|all| all.first_to_end());
        own.map(|it| of_certificate(Expiring::NodeCertificate, &self.node, it)).chain(all).collect()
    }

    /// Why peers must refuse the node's certificate, if they use it for requests and lanes.
    pub fn refused_by_peers(&self) -> Option<String> {
        let mutual = self.certificates.as_ref().filter(|all| all.are_mutual())?;
        mutual.check_own().err().map(|why| why.to_string())
    }
}
