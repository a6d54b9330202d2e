//! Who may do what at this node.
//!
//! A peer proves a key or a certificate, and the [`AccessFile`] maps the proof to an identity. The
//! two make a *login*, which all its connections and lanes hold. Every second the node reads its
//! files again, and ends the logins that the files no longer allow. `check` decides about requests
//! and lanes.
//!
//! A node without an access file and without a certificate has none of this.

mod audit;
mod caller;
mod check;
mod claims;
mod ends;
mod error;
mod file;
mod hide;
mod lanes;
mod logins;
mod narrowing;

pub(crate) use caller::{Caller, WEB_PAGE};
pub use error::{AccessError, AccessFileError, IdentityError};
pub use file::{AccessFile, Entry};
pub(crate) use hide::hide_text;
pub(crate) use lanes::{Permit, Use, guard_receiver, guard_sender, is_crowding};

use crate::config::Config;
use crate::context::Joined;
use crate::service::refusal::refused;
use crate::start_error::StartError;
use arc_swap::ArcSwap;
use audit::Audit;
use core::time::Duration;
use logins::{Directory, Logins};
use narrowing::Narrowings;
use serde_json::json;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, sleep_until};
use zepto_core::Refusal;
use zepto_core::lock::Lock;
use zepto_protocol::message::{Restriction, Role, Whoami};
use zepto_rpc::secure::{Certificates, Key};
use zepto_rpc::{ClusterSecret, HandlerError, KeyId};
use zepto_shard::ShardCommand;

/// Time between two reads of the files, and between two checks of the logins.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// Least time between two reads because of unknown keys.
const READ_PAUSE: Duration = Duration::from_millis(100);

/// The access control of a node: identities, logins and the audit log.
pub(crate) struct Access {
    /// The name of the node.
    node: String,
    secret: ClusterSecret,
    pub certificates: Option<Certificates>,
    path: Option<PathBuf>,
    directory: ArcSwap<Directory>,
    /// When the last read of the files began. Locked during a read.
    read_at: tokio::sync::Mutex<Instant>,
    /// Why the last read of a kind of file failed, or why the own certificate is of no use.
    problems: Mutex<BTreeMap<&'static str, String>>,
    logins: Logins,
    narrowings: Narrowings,
    pub audit: Audit,
    /// Set once the node is a member.
    pub joined: OnceLock<Joined>,
}

/// Reads the secret, the certificates and the identities of a node, as far as it has them.
pub(crate) fn open(
    config: &Config,
) -> Result<(Option<ClusterSecret>, Option<Arc<Access>>), StartError> {
    let Some(path) = &config.secret_file else { return Ok((None, None)) };
    let mut secret = ClusterSecret::open(path)?;
    if secret.key_ids().is_empty() {
        return Err(AccessError::NoSecret(path.clone()).into());
    }
    let certificates = config.tls_files().map(Certificates::open).transpose()?;
    if let Some(certificates) = certificates.clone().filter(|_| config.tls.ca.is_some()) {
        secret = secret.with_tls(certificates, config.tls.mode.unwrap_or_default());
    }
    let path = config.access_file.clone();
    let mut directory = Directory::default();
    if let Some(path) = &path {
        directory = read(path, &directory)?.unwrap_or_default();
        if path.metadata().is_ok_and(|file| file.mode() & 0o007 != 0) {
            tracing::warn!(path = %path.display(), "all users can read the access file; chmod 600");
        }
    }
    let access = Access {
        node: config.node_id.clone(),
        secret: secret.clone(),
        certificates,
        path,
        directory: ArcSwap::from_pointee(directory),
        read_at: Instant::now().into(),
        problems: Mutex::default(),
        logins: Logins::default(),
        narrowings: Narrowings::default(),
        audit: Audit::new(config),
        joined: OnceLock::new(),
    };
    Ok((Some(secret), Some(Arc::new(access))))
}

/// Reads the access file; `None` if its text is unchanged from `known`.
fn read(path: &Path, known: &Directory) -> Result<Option<Directory>, AccessError> {
    let text = AccessFile::read(path).map_err(AccessFileError::from);
    let changed = |text| (known.text.as_ref() != Some(&text)).then(|| Directory::parse(text));
    text.and_then(|text| changed(text).transpose())
        .map_err(|source| AccessError::File { path: path.into(), source })
}

/// Refuses the name of an identity that the access file lacks, as after a typing error.
pub(crate) async fn check_known(
    access: Option<&Arc<Access>>,
    name: &str,
) -> Result<(), HandlerError> {
    if let Some(access) = access {
        access.reload().await;
        if access.directory.load().file.identities.contains_key(name) {
            return Ok(());
        }
    }
    let why = format!("there is no identity {name:?}; add it with `zepto-host access add` first");
    Err(refused(Refusal::Malformed, &why))
}

/// The identity of every client at a node that checks no roles.
pub(crate) fn unchecked() -> Whoami {
    Whoami {
        name: file::NODE.into(),
        role: Role::Node,
        restriction: Restriction::default(),
        expires: None,
        digest: None,
        problems: Vec::new(),
    }
}

impl Access {
    /// Follows the files, ends logins, and writes the audit log. Never returns.
    pub async fn run(self: Arc<Self>) {
        if self.has_logins() {
            self.note_changes(&Directory::default(), &self.directory.load());
        }
        let reading = async {
            loop {
                sleep(CHECK_EVERY).await;
                self.reload().await;
            }
        };
        // A separate loop, so that keys expire even while a read of the files hangs.
        let checking = async {
            let mut is_due = false;
            loop {
                sleep(CHECK_EVERY).await;
                let this = Arc::clone(&self);
                is_due |= spawn_blocking(move || this.end_logins()).await.unwrap_or(true);
                let shards =
                    self.joined.get().filter(|_| is_due).into_iter().flat_map(|it| &it.shards);
                is_due = shards.filter(|port| !port.send(ShardCommand::RouseLanes)).count() > 0;
            }
        };
        tokio::join!(reading, checking, self.audit.run(&self.joined));
    }

    /// Whether it knows more than the cluster secret. If not, it only ends the connections and
    /// lanes of a key that is removed.
    pub fn has_logins(&self) -> bool {
        self.path.is_some() || self.certificates.is_some()
    }

    /// The key with an id. For an unknown one it reads the file, so a new key works at once.
    pub async fn key(self: &Arc<Self>, id: KeyId) -> Option<Arc<Key>> {
        let find = || self.secret.key(id).or_else(|| self.directory.load().key(id));
        if find().is_none() {
            self.reload().await;
        }
        find()
    }

    /// Why the node does not follow its files, or cannot write its audit log.
    pub fn problems(&self) -> Vec<String> {
        self.problems.locked().values().cloned().chain(self.audit.problem()).collect()
    }

    /// Whether any identity lists a Unix user.
    pub fn lists_user(&self, user: u32) -> bool {
        self.directory.load().file.identities.values().any(|it| it.unix_users.contains(&user))
    }

    /// Writes a failed login to the audit log.
    pub fn note_stranger(&self, address: SocketAddr, why: &str) {
        let line = json!({ "identity": null, "address": address, "request": "login", "why": why });
        self.audit.note_denial("", line);
    }

    async fn reload(self: &Arc<Self>) {
        let asked = Instant::now();
        let this = Arc::clone(self);
        let mut read_at = self.read_at.lock().await;
        if *read_at <= asked {
            sleep_until(*read_at + READ_PAUSE).await;
            *read_at = Instant::now();
            if let Err(error) = spawn_blocking(move || this.read_files()).await {
                tracing::error!(%error, "the access file was not read");
            }
        }
    }

    fn read_files(&self) {
        let known = self.directory.load_full();
        if let Some(path) = &self.path
            && let Some(Some(new)) = self.unless_failed("identities", read(path, &known))
        {
            self.note_changes(&known, &new);
            self.directory.store(Arc::new(new));
        }
        if let Some(certificates) = &self.certificates {
            self.read_certificates(certificates);
        }
    }

    fn read_certificates(&self, certificates: &Certificates) {
        if let Some(Some(count)) =
            self.unless_failed("revocation lists", certificates.reload_lists())
        {
            tracing::info!(revoked = count, "the revocation lists have changed");
            self.audit.note("revocation_lists", json!({ "revoked": count }));
        }
        if self.unless_failed("certificates", certificates.reload()) == Some(true) {
            tracing::info!("the certificates have changed");
            self.audit.note("certificates", audit::of_certificate(&certificates.own()));
        }
        self.report("own certificate", certificates.check_own().err().map(|why| why.to_string()));
    }

    /// Reports the error of a file.
    fn unless_failed<T>(&self, what: &'static str, read: Result<T, impl ToString>) -> Option<T> {
        let why = read.as_ref().err().map(ToString::to_string);
        self.report(what, why.map(|why| format!("{why}; the earlier {what} stay in use")));
        read.ok()
    }

    /// Sets or ends a problem, and logs it once.
    fn report(&self, what: &'static str, why: Option<String>) {
        let Some(why) = why else { return drop(self.problems.locked().remove(what)) };
        if self.problems.locked().insert(what, why.clone()).as_ref() != Some(&why) {
            tracing::error!("{why}");
            self.audit.note("bad_file", json!({ "why": why }));
        }
    }

    fn note_changes(&self, old: &Directory, new: &Directory) {
        let identities = new.file.identities.len();
        tracing::info!(identities, digest = new.digest, "the access file is read");
        self.audit.note("identities", audit::of_changes(&old.file, &new.file, &new.digest));
    }
}
