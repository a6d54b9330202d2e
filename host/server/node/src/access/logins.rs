//! Finds the identity of a key or a certificate, and ends the logins whose identity is gone or
//! changed.

use super::Access;
use super::error::{AccessFileError, LoginError};
use super::file::{AccessFile, NODE, comparable};
use super::lanes::Shares;
use crate::context::Joined;
use jiff::Timestamp;
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};
use tokio::sync::SetOnce;
use zepto_control::ControlLog;
use zepto_core::lock::Lock;
use zepto_core::tables::{TableRef, Tables};
use zepto_protocol::message::{Restriction, Role};
use zepto_rpc::secure::{Chain, Key};
use zepto_rpc::{Authentication, KeyId};
use zepto_shard::Verdicts;

/// An access file, with its identities indexed by key and by certificate name.
#[derive(Default)]
pub(super) struct Directory {
    pub text: Option<String>,
    pub file: AccessFile,
    /// A digest that tells operators whether nodes have the same identities.
    pub digest: String,
    keys: BTreeMap<KeyId, (Arc<Key>, String)>,
    certificates: BTreeMap<String, String>,
}

impl Directory {
    pub fn parse(text: String) -> Result<Self, AccessFileError> {
        let file = AccessFile::parse(&text)?;
        let mut keys = BTreeMap::new();
        let mut certificates = BTreeMap::new();
        for (name, entry) in &file.identities {
            keys.extend(entry.valid_keys().map(|key| (key.id(), (Arc::new(key), name.clone()))));
            certificates.extend(entry.certificate.iter().map(|it| (comparable(it), name.clone())));
        }
        let digest = Key::new(file.print()?.as_bytes()).id().to_string();
        Ok(Self { text: Some(text), file, digest, keys, certificates })
    }

    pub fn key(&self, id: KeyId) -> Option<Arc<Key>> {
        self.keys.get(&id).map(|(key, _)| Arc::clone(key))
    }
}

/// The name and rights of a login. The login ends when any of them changes.
#[derive(PartialEq)]
pub(super) struct Identity {
    pub name: String,
    pub role: Role,
    pub restriction: Restriction,
    pub unix_users: Vec<u32>,
    /// Whether it names a table, and the node has not read the names yet. Its restriction is then
    /// too narrow, so it must be neither served nor denied.
    pub awaits_names: bool,
}

impl Identity {
    pub fn is_node(&self) -> bool {
        self.role == Role::Node
    }
}

/// An identity under one of its keys or certificates.
pub(super) struct Login {
    pub identity: Identity,
    /// The identity's permits at this node. All its logins count against the same limits.
    pub shares: Arc<Shares>,
    pub verdicts: OnceLock<Verdicts>,
    pub ended: SetOnce<()>,
}

pub(super) type Logins = Mutex<BTreeMap<Authentication, Arc<Login>>>;

/// The names of tables, once the node has applied the control log up to its own start. After a
/// crash it begins with an older state.
fn tables_since_start(joined: &Joined) -> Option<Arc<Tables>> {
    joined.log.state().with_topology(|topology| {
        let own = topology.placement.member(joined.node)?;
        (own.incarnation == joined.incarnation).then(|| Arc::clone(&topology.tables))
    })
}

impl Access {
    /// The login of a peer, or why it has none.
    pub(super) fn login(&self, proved: &Authentication) -> Result<Arc<Login>, LoginError> {
        if let Some(login) = self.logins.locked().get(proved) {
            return Ok(Arc::clone(login));
        }
        let identity = self.identity(proved)?;
        let mut all = self.logins.locked();
        let other = all.values().find(|other| other.identity.name == identity.name);
        let shares = other.map(|other| Arc::clone(&other.shares)).unwrap_or_default();
        let login = Login { identity, shares, verdicts: OnceLock::new(), ended: SetOnce::new() };
        Ok(Arc::clone(all.entry(proved.clone()).or_insert(Arc::new(login))))
    }

    /// Ends the logins whose identities are gone or changed; returns whether there were any.
    pub(super) fn end_logins(&self) -> bool {
        self.logins.locked().retain(|_, login| Arc::strong_count(login) > 1);
        let all = self.logins.locked().clone();
        let mut has_ended = false;
        for (proved, login) in all {
            let why = match self.identity(&proved) {
                Ok(now) if now == login.identity => continue,
                Ok(now) => {
                    if let Some(joined) = self.joined.get()
                        && !now.restriction.includes(&login.identity.restriction)
                    {
                        self.narrowings.note(&now.name, joined.log.state().view().index());
                    }
                    "its rights have changed".into()
                }
                Err(error) => error.to_string(),
            };
            self.logins.locked().remove(&proved);
            has_ended |= login.ended.set(()).is_ok();
            tracing::info!(identity = login.identity.name, why, "closing connections and lanes");
            self.audit.note("revoked", json!({ "identity": login.identity.name, "why": why }));
        }
        has_ended
    }

    fn identity(&self, proved: &Authentication) -> Result<Identity, LoginError> {
        let directory = self.directory.load();
        let name = match proved {
            Authentication::Nothing => return Err(LoginError::NoProof),
            Authentication::Key(id) if self.secret.key(*id).is_some() => {
                return Ok(Identity {
                    name: NODE.into(),
                    role: Role::Node,
                    restriction: Restriction::default(),
                    unix_users: Vec::new(),
                    awaits_names: false,
                });
            }
            Authentication::Key(id) => {
                &directory.keys.get(id).ok_or(LoginError::UnknownKeyId(*id))?.1
            }
            Authentication::Certificate(chain) => self.name_in(chain, &directory)?,
        };
        let entry = &directory.file.identities[name];
        if let Some(end) = entry.expires.as_ref().filter(|_| entry.has_expired(Timestamp::now())) {
            return Err(LoginError::Expired { name: name.clone(), at: end.clone() });
        }
        let tables = self.joined.get().and_then(tables_since_start);
        let has_names = entry.tables.iter().flatten().any(|it| matches!(it, TableRef::Name(_)));
        Ok(Identity {
            name: name.clone(),
            role: entry.role,
            awaits_names: has_names && tables.is_none(),
            restriction: entry.restriction(&tables.unwrap_or_default()),
            unix_users: entry.unix_users.clone(),
        })
    }

    /// Finds the first name in a certificate that belongs to an identity, and returns that
    /// identity.
    fn name_in<'a>(
        &self,
        chain: &Chain,
        directory: &'a Directory,
    ) -> Result<&'a String, LoginError> {
        let certificates = self.certificates.as_ref().ok_or(LoginError::NoCertificates)?;
        let names = certificates.names(chain)?;
        let found = names.iter().find_map(|name| directory.certificates.get(&comparable(name)));
        found.ok_or(LoginError::UnknownCertificate(names))
    }
}
