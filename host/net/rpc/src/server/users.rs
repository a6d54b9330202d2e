//! Which users of this machine a port on loopback serves, where no key tells who connects.

use nix::unistd::{Gid, Group, Uid, User, getgrouplist};
use rustix::net::netlink::SOCK_DIAG;
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType};
use std::ffi::CString;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

/// The user of this process, the members of its group, root, and some others.
#[derive(Clone, Debug, Default)]
pub struct LocalUsers {
    /// Each is the name or number of a user, `@` and the name of a group, or `*`.
    others: Arc<[String]>,
}

/// Why a connection is not served.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Stranger {
    /// It belongs to another user.
    #[error(
        "without a secret, zepto serves only its own user, that user's group and root; to let the \
         user {0} in, start it with --allow-user {0}, or give the cluster a secret and roles"
    )]
    User(String),
    /// The kernel has not told its user. It may do so for another connection.
    #[error(
        "cannot tell which user has connected: {0}; if that lasts, give the cluster a secret, or \
         serve all users of this machine with --allow-user '*'"
    )]
    Unknown(String),
}

impl LocalUsers {
    /// Serves these besides the usual ones.
    pub fn and(others: &[String]) -> Self {
        Self { others: others.into() }
    }

    /// Checks the user whose socket has the address `peer`, and is connected to `own`.
    ///
    /// # Errors
    /// That user is not served, or not known.
    pub async fn check(&self, peer: SocketAddr, own: SocketAddr) -> Result<(), Stranger> {
        let unknown = |error: &dyn ToString| Stranger::Unknown(error.to_string());
        if self.others.iter().any(|other| other == "*") {
            return Ok(());
        }
        let user = owner_of(peer, own).map_err(|error| unknown(&error))?;
        if user.is_root() || user == Uid::effective() {
            return Ok(());
        }
        // The names may come from a directory service.
        let this = self.clone();
        let checked = tokio::task::spawn_blocking(move || this.check_other(user)).await;
        checked.map_err(|error| unknown(&error))?
    }

    fn check_other(&self, id: Uid) -> Result<(), Stranger> {
        let user = User::from_uid(id).ok().flatten();
        let groups_of = |it: &User| getgrouplist(&CString::new(&*it.name).ok()?, it.gid).ok();
        let groups = user.as_ref().and_then(groups_of).unwrap_or_default();
        let name = user.map_or_else(|| id.to_string(), |user| user.name);
        let names_it = |other: &String| match other.strip_prefix('@').map(Group::from_name) {
            Some(group) => group.ok().flatten().is_some_and(|it| groups.contains(&it.gid)),
            None => *other == name || *other == id.to_string(),
        };
        let is_served = groups.contains(&Gid::effective()) || self.others.iter().any(names_it);
        if is_served { Ok(()) } else { Err(Stranger::User(name)) }
    }
}

/// The user of a TCP socket, as `sock_diag(7)` tells it. `/proc/net/tcp` would list every socket of
/// the machine, and the crates for netlink are many times as long as this one question.
fn owner_of(from: SocketAddr, to: SocketAddr) -> io::Result<Uid> {
    const REQUEST_BYTES: u32 = 72;
    const BY_FAMILY: u16 = 20;
    const IS_REQUEST: u16 = 1;
    const TCP: u8 = 6;
    const LISTENS: u8 = 10;
    let octets = |address: SocketAddr| match address.ip().to_canonical() {
        IpAddr::V4(ip) => [&ip.octets()[..], &[0; 12]].concat(),
        IpAddr::V6(ip) => ip.octets().into(),
    };
    let is_v4 = from.ip().to_canonical().is_ipv4();
    let family = if is_v4 { AddressFamily::INET } else { AddressFamily::INET6 };
    let request: [&[u8]; 12] = [
        // `nlmsghdr`
        &REQUEST_BYTES.to_ne_bytes(),
        &BY_FAMILY.to_ne_bytes(),
        &IS_REQUEST.to_ne_bytes(),
        &[0; 8],
        // `inet_diag_req_v2`, for all states
        &[family.as_raw() as u8, TCP, 0, 0],
        &[0xff; 4],
        &from.port().to_be_bytes(),
        &to.port().to_be_bytes(),
        &octets(from),
        &octets(to),
        // Any interface, and no cookie.
        &[0; 4],
        &[0xff; 8],
    ];
    let (netlink, flags) = (AddressFamily::NETLINK, SocketFlags::CLOEXEC);
    let socket = rustix::net::socket_with(netlink, SocketType::DGRAM, flags, Some(SOCK_DIAG))?;
    rustix::net::send(&socket, &request.concat(), SendFlags::empty())?;
    // The kernel answers within that call: `nlmsghdr`, and then `inet_diag_msg` or an error.
    let mut answer = [0; 88];
    rustix::net::recv(&socket, &mut answer, RecvFlags::DONTWAIT)?;
    let word = |at: usize| u32::from_ne_bytes(answer.as_chunks().0[at / 4]);
    if answer[4..6] != BY_FAMILY.to_ne_bytes() {
        return Err(io::Error::from_raw_os_error(word(16).cast_signed().wrapping_neg()));
    }
    // A socket that its process has closed has no inode, and would pass for one of root.
    let (state, user, inode) = (answer[17], word(80), word(84));
    if inode == 0 || state == LISTENS {
        return Err(io::ErrorKind::NotConnected.into());
    }
    Ok(Uid::from_raw(user))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn socket_has_its_user_only_while_it_is_open() {
        for listener in ["127.0.0.1:0", "[::1]:0"].into_iter().flat_map(TcpListener::bind) {
            let own = listener.local_addr().unwrap();
            let client = TcpStream::connect(own).unwrap();
            let (_served, peer) = listener.accept().unwrap();
            assert_eq!(owner_of(peer, own).unwrap(), Uid::effective());
            drop(client);
            assert!(owner_of(peer, own).is_err());
        }
    }
}
