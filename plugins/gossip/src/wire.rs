//! The format of a datagram: 16 bytes that identify the cluster, followed by a message of foca.
//! Anyone who can reach the socket can send datagrams, so everything is checked before foca reads
//! it.

use crate::identity::{Peer, fnv};
use foca::{Header, Identity, Member, Message};
use std::borrow::Cow;

/// The first bytes of every datagram, and the version of the format.
const MAGIC: [u8; 4] = *b"ZPGS";
const VERSION: u8 = 1;
const HEAD_BYTES: usize = 16;
/// Maximum size of foca's message. With this head and those of UDP and IPv6, a datagram fits into
/// 1,400 bytes, which pass most tunnels. Three identities of the maximum size fit into a message.
pub(crate) const BODY_BYTES_MAX: usize = 1300;

/// The bytes before foca's message: magic number, version and cluster.
#[derive(Clone, Copy, Debug)]
pub struct Head([u8; HEAD_BYTES]);

impl Head {
    /// The head for a cluster.
    pub fn of(cluster: &str) -> Self {
        let mut bytes = [0; HEAD_BYTES];
        bytes[..4].copy_from_slice(&MAGIC);
        bytes[4] = VERSION;
        bytes[8..].copy_from_slice(&fnv(cluster.as_bytes()).to_le_bytes());
        Self(bytes)
    }

    /// Puts a message of foca into a datagram.
    pub fn seal(&self, body: &[u8]) -> Vec<u8> {
        [&self.0, body].concat()
    }

    /// Returns foca's message if the datagram belongs to this cluster.
    pub fn open<'a>(&self, datagram: &'a [u8]) -> Option<&'a [u8]> {
        datagram.strip_prefix(&self.0).filter(|body| body.len() <= BODY_BYTES_MAX)
    }
}

/// Returns the part of a message that foca may read, or `None` if the message is invalid.
///
/// A sender that knows only the address of this node leaves the id empty; `me` is put in its place.
/// `room` is the number of members that may be added to those that `knows` finds by id. If the
/// message has more new members, all its updates are removed.
pub fn admit<'a>(
    body: &'a [u8],
    me: &Peer,
    room: usize,
    knows: impl Fn(u64) -> bool,
) -> Option<Cow<'a, [u8]>> {
    let (mut header, rest) = postcard1::take_from_bytes::<Header<Peer>>(body).ok()?;
    if !header.src.is_valid() || !third_is_valid(&header.message)? {
        return None;
    }
    let updates = members(rest)?;
    // The search for each member is slow, so it is done only if the room is scarce.
    let has_room = updates.len() < room;
    let is_new = |peer: &Peer| !has_room && !knows(peer.addr());
    let is_new_src = is_new(&header.src);
    if is_new_src && room == 0 {
        return None;
    }
    if header.dst.is_address_only() {
        if header.message != Message::Announce || !rest.is_empty() {
            return None;
        }
        header.dst = me.clone();
        return postcard1::to_allocvec(&header).ok().map(Cow::Owned);
    }
    let new = updates.iter().filter(|member| is_new(member.id())).count();
    if new + usize::from(is_new_src) <= room {
        return Some(Cow::Borrowed(body));
    }
    body.get(..body.len() - rest.len()).map(Cow::Borrowed)
}

/// Whether the third node in a message is valid. `None` for messages that this plugin never sends.
fn third_is_valid(message: &Message<Peer>) -> Option<bool> {
    match message {
        Message::PingReq { target: peer, .. }
        | Message::IndirectPing { origin: peer, .. }
        | Message::IndirectAck { target: peer, .. }
        | Message::ForwardedAck { origin: peer, .. } => Some(peer.is_valid()),
        Message::Broadcast => None,
        _ => Some(true),
    }
}

/// Reads the updates after a message. All of them must be valid, and nothing may follow them.
fn members(mut rest: &[u8]) -> Option<Vec<Member<Peer>>> {
    let mut members = Vec::new();
    let Some((count, after)) = rest.split_first_chunk() else {
        return rest.is_empty().then_some(members);
    };
    rest = after;
    for _ in 0..u16::from_be_bytes(*count) {
        let (member, after) = postcard1::take_from_bytes::<Member<Peer>>(rest).ok()?;
        rest = after;
        if !member.id().is_valid() {
            return None;
        }
        members.push(member);
    }
    rest.is_empty().then_some(members)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(id: &str) -> Peer {
        Peer { id: id.into(), port: 9000, ..Peer::at("10.0.0.1:7946".parse().unwrap()) }
    }

    fn header(message: Message<Peer>) -> Header<Peer> {
        Header { src: peer("a"), src_incarnation: 0, dst: peer("b"), message }
    }

    fn body(header: &Header<Peer>, members: &[Peer]) -> Vec<u8> {
        let mut bytes = postcard1::to_allocvec(header).unwrap();
        if !members.is_empty() {
            bytes.extend((members.len() as u16).to_be_bytes());
        }
        for member in members {
            bytes.extend(postcard1::to_allocvec(&Member::alive(member.clone())).unwrap());
        }
        bytes
    }

    #[test]
    fn datagrams_of_other_clusters_are_dropped() {
        let head = Head::of("blue");
        let datagram = head.seal(b"hello");
        assert_eq!(head.open(&datagram), Some(&b"hello"[..]));
        assert!(Head::of("green").open(&datagram).is_none());
        assert!(head.open(&datagram[..HEAD_BYTES - 1]).is_none() && head.open(b"").is_none());
        for at in 0..HEAD_BYTES {
            let mut other = datagram.clone();
            other[at] ^= 1;
            assert!(head.open(&other).is_none(), "byte {at}");
        }
        assert!(head.open(&head.seal(&[0; BODY_BYTES_MAX + 1])).is_none());
    }

    #[test]
    fn datagram_holds_three_largest_identities() {
        let (id, host) = ("x".repeat(128), format!("{}b", "a.".repeat(126)));
        let largest = Peer {
            id: id.as_str().into(),
            incarnation: u64::MAX,
            generation: u64::MAX,
            gossip: "[fdff:ffff::1]:65535".parse().unwrap(),
            host: host.as_str().into(),
            port: u16::MAX,
        };
        assert!(largest.is_valid());
        let message = Message::PingReq { target: largest.clone(), probe_number: u8::MAX };
        let (src, dst) = (largest.clone(), largest);
        let bytes = body(&Header { src, src_incarnation: u16::MAX, dst, message }, &[]);
        println!("three of the largest identities: {} bytes", bytes.len());
        assert!(bytes.len() <= BODY_BYTES_MAX);
    }

    #[test]
    fn announcement_needs_only_an_address() {
        let dst = Peer::at("10.0.0.2:7946".parse().unwrap());
        let announce = Header { dst: dst.clone(), ..header(Message::Announce) };
        let admitted =
            admit(&body(&announce, &[]), &peer("me"), 9, |_| false).unwrap().into_owned();
        let read: Header<Peer> = postcard1::from_bytes(&admitted).unwrap();
        assert_eq!((read.dst, read.src), (peer("me"), peer("a")));
        let ping = Header { dst, ..header(Message::Ping(1)) };
        assert!(admit(&body(&ping, &[]), &peer("me"), 9, |_| false).is_none());
    }

    #[test]
    fn invalid_messages_are_dropped() {
        let me = peer("b");
        let good = body(&header(Message::Gossip), &[peer("c"), peer("d")]);
        assert_eq!(admit(&good, &me, 9, |_| false).unwrap(), good);
        let from = |src: Peer| body(&Header { src, ..header(Message::Gossip) }, &[]);
        let req = |target: Peer| Message::PingReq { target, probe_number: 1 };
        for bad in [
            good[..good.len() - 1].to_vec(),
            [good.as_slice(), b"x"].concat(),
            [body(&header(Message::Gossip), &[]).as_slice(), b"x"].concat(),
            body(&header(Message::Gossip), &[peer("c"), peer("two words")]),
            from(peer("")),
            from(Peer { port: 0, ..peer("a") }),
            body(&header(req(peer(""))), &[]),
            body(&header(Message::Broadcast), &[]),
            Vec::new(),
        ] {
            assert!(admit(&bad, &me, 9, |_| false).is_none(), "{bad:?}");
        }
    }

    #[test]
    fn full_node_ignores_new_members() {
        let me = peer("b");
        let knows = |ids: &'static [&str]| move |id| ids.iter().any(|one| peer(one).addr() == id);
        let good = body(&header(Message::Ping(1)), &[peer("c"), peer("d")]);
        let bare = body(&header(Message::Ping(1)), &[]);
        for (room, known, admitted) in [
            (0, &["a", "c", "d"][..], Some(&good)),
            (1, &["c", "d"], Some(&good)),
            (2, &["a"], Some(&good)),
            (3, &[], Some(&good)),
            // The message without its updates.
            (0, &["a", "c"], Some(&bare)),
            (2, &[], Some(&bare)),
            (0, &["c", "d"], None),
        ] {
            let result = admit(&good, &me, room, knows(known));
            assert_eq!(result.as_deref(), admitted.map(Vec::as_slice), "{room} {known:?}");
        }
        let announce = Header { dst: Peer::at(me.gossip), ..header(Message::Announce) };
        assert!(admit(&body(&announce, &[]), &me, 0, |_| false).is_none());
        assert!(admit(&body(&announce, &[]), &me, 1, |_| false).is_some());
    }
}
