//! An authenticated peer: its admission, and the denials that it gets.

use super::audit::Visit;
use super::error::LoginError;
use super::logins::{Identity, Login};
use super::{Access, Use};
use serde_json::{Value, json};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use zepto_control::{ControlLog, State};
use zepto_core::Refusal;
use zepto_protocol::host;
use zepto_protocol::message::{AccessFiles, Restriction, Role, Whoami};
use zepto_rpc::Rejection;
use zepto_rpc::secure::{Chain, Key};
use zepto_rpc::{Admission, Authentication, HelloRefusal, PeerInfo, Welcome};

/// The name of the client with which a node answers the requests of its web page.
pub(crate) const WEB_PAGE: &str = "web-page";

/// The sender of a request, or the other end of a lane.
#[derive(Clone)]
pub(crate) struct Caller {
    pub(super) access: Arc<Access>,
    pub(super) login: Arc<Login>,
    address: SocketAddr,
    /// Whether it is a node or its web page, which read for others.
    pub(super) is_relay: bool,
}

impl Access {
    /// Looks up the current login of a peer.
    pub fn caller(self: &Arc<Self>, peer: &PeerInfo) -> Result<Caller, Rejection> {
        // A temporary refusal: the connection is about to end, and the peer may reconnect with
        // another key.
        let login = self
            .login(&peer.authentication)
            .map_err(|why| Rejection::new(Refusal::NotReady, why.to_string()))?;
        let theirs = &peer.hello.identity;
        let is_relay = login.identity.is_node()
            && (theirs.role == zepto_rpc::Role::Node || theirs.name.as_deref() == Some(WEB_PAGE));
        Ok(Caller { access: Arc::clone(self), login, address: peer.address, is_relay })
    }

    /// The state of the files that decide about access.
    pub fn files(&self) -> AccessFiles {
        let directory = self.directory.load();
        let digest = directory.text.as_ref().map(|_| directory.digest.clone());
        AccessFiles { digest, problems: self.problems() }
    }

    /// Who a client of the admin server is, by the text of its key or else by its certificate.
    pub async fn web_caller(
        self: &Arc<Self>,
        text: Option<&[u8]>,
        chain: Option<Chain>,
        address: SocketAddr,
    ) -> Result<Caller, LoginError> {
        let login = match text.map(Key::new) {
            Some(key) if self.key(key.id()).await.is_some_and(|known| *known == key) => {
                self.login(&Authentication::Key(key.id()))
            }
            Some(_) => Err(LoginError::UnknownKey),
            None => self.login(&chain.map_or(Authentication::Nothing, Authentication::Certificate)),
        };
        let login = login.inspect_err(|why| self.note_stranger(address, &why.to_string()))?;
        let access = Arc::clone(self);
        let caller = Caller { access, login, address, is_relay: false };
        caller.note_once("login");
        Ok(caller)
    }

    /// Lets a connection in, for as long as its login lasts.
    pub fn admit(
        self: &Arc<Self>,
        peer: &PeerInfo,
        welcome: &mut Welcome,
    ) -> Result<Admission, (HelloRefusal, String)> {
        let denied = |why: Rejection| (HelloRefusal::Secret, why.text);
        let caller =
            self.caller(peer).inspect_err(|why| self.note_stranger(peer.address, &why.text));
        let caller = caller.map_err(denied)?;
        let theirs = &peer.hello.identity;
        match theirs.role {
            zepto_rpc::Role::Node => caller.need(Role::Node, || "join".into()).map_err(denied)?,
            // The page has logged the login of its reader.
            zepto_rpc::Role::Client if caller.is_relay => {}
            zepto_rpc::Role::Client => caller.note_once("login"),
        }
        let place = caller.take(Use::Connection).map_err(|why| (HelloRefusal::Full, why.text))?;
        let is_beside = |user: &u32| host::is_same(&host::identity_as(*user), &theirs.host);
        if welcome.identity.host != theirs.host
            && caller.identity().unix_users.iter().any(is_beside)
        {
            welcome.identity.host.clone_from(&theirs.host);
            welcome.extra = rustix::process::geteuid().as_raw().to_le_bytes().into();
        }
        Ok(Box::pin(async move {
            caller.login.ended.wait().await;
            drop(place);
        }))
    }
}

impl Caller {
    pub(super) fn identity(&self) -> &Identity {
        &self.login.identity
    }

    pub(super) fn machine(&self) -> IpAddr {
        self.address.ip()
    }

    /// The name of its identity.
    pub fn name(&self) -> &str {
        &self.identity().name
    }

    /// Whether its identity was removed or changed since its login.
    pub fn has_ended(&self) -> bool {
        self.login.ended.initialized()
    }

    pub fn role(&self) -> Role {
        self.identity().role
    }

    /// The symbols and tables to which the caller is limited; `None` if it may use all.
    pub fn restriction(&self) -> Option<&Restriction> {
        Some(&self.identity().restriction).filter(|it| !it.is_none())
    }

    pub fn whoami(&self) -> Whoami {
        let Identity { name, role, restriction, .. } = self.identity();
        let access = &self.access;
        let directory = access.directory.load();
        let AccessFiles { digest, problems } = access.files();
        Whoami {
            name: name.clone(),
            role: *role,
            restriction: restriction.clone(),
            expires: directory.file.identities.get(name).and_then(|it| it.expires.clone()),
            digest,
            problems: if restriction.is_none() { problems } else { Vec::new() },
        }
    }

    /// What the control log has decided, once the node is a member.
    pub(super) fn state(&self) -> Option<&Arc<State>> {
        self.access.joined.get().map(|joined| joined.log.state())
    }

    /// Denies a request unless the caller has a role.
    pub fn need(&self, role: Role, request: impl FnOnce() -> String) -> Result<(), Rejection> {
        match self.role() {
            own if own >= role => Ok(()),
            own => Err(self.deny(&request(), &format!("the role {role}: it has the role {own}"))),
        }
    }

    /// Audits that the caller lacks a right; returns the refusal.
    pub fn deny(&self, request: &str, right: &str) -> Rejection {
        let name = &self.identity().name;
        let why = format!("denied: the identity {name:?} lacks {right}");
        self.access.audit.note_denial(name, self.line(json!({ "request": request, "why": why })));
        Rejection::new(Refusal::Denied, why)
    }

    /// Notes an event, unless the identity has had it from the same machine lately.
    pub(super) fn note_once(&self, event: &'static str) {
        let audit = &self.access.audit;
        let name = &self.identity().name;
        if audit.is_new(Visit { event, identity: name.clone(), machine: self.machine() }) {
            audit.note(event, self.line(json!({})));
        }
    }

    /// Adds the caller's name and address to a line of the audit log.
    pub(super) fn line(&self, mut line: Value) -> Value {
        line["identity"] = json!(self.identity().name);
        line["address"] = json!(self.address);
        line
    }
}
