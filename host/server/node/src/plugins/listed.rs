//! Removes a member that is DEAD if discovery lists neither its id nor its address, unless the
//! others wait for its restart. Discovery changes the membership in no other way, and an empty
//! answer changes nothing.

use super::seeds::Listed;
use crate::log::{Log, wait};
use core::time::Duration;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::net::lookup_host;
use zepto_cluster::topology::{Member, MemberState};
use zepto_control::ControlLog;
use zepto_core::NodeId;
use zepto_plugin::plugins::Plugins;
use zepto_plugin::vet::Discovered;
use zepto_protocol::message::Operation;

use crate::service::operate::operate;

/// Time between two checks.
const CHECK_EVERY: Duration = Duration::from_secs(10);
/// Time for the log to remove a member.
const REMOVE_WITHIN: Duration = Duration::from_secs(5);
/// Time to find the addresses of a name.
const RESOLVE_WITHIN: Duration = Duration::from_secs(2);
/// Consecutive checks that must find a member dead and not listed before it is removed.
const CHECKS: u32 = 3;

/// Removes dead members that discovery does not list, while this node leads the log.
pub(crate) async fn forget_unlisted(log: Log, mut nodes: Listed) {
    let mut pending = Vec::new();
    while let Some(named) = listed_until_check(&mut nodes).await {
        if !log.is_leader() {
            pending.clear();
            continue;
        }
        pending = check(&log, &named, &pending).await;
    }
}

/// Tells discovery how many other members are active, whenever that changes. Never returns.
pub(crate) async fn tell_members(log: Log, me: NodeId, plugins: Arc<Plugins>) {
    let mut told = None;
    loop {
        let index = log.state().index();
        let view = log.state().view();
        let members = view.placement().members.iter();
        let others = members.filter(|member| member.id != me && member.is_active()).count();
        if told.replace(others) != Some(others) {
            plugins.tell_members(others).await;
        }
        wait::for_change(log.state(), index, Duration::from_mins(1)).await;
    }
}

/// Waits until the next check is due, and returns all that discovery has listed meanwhile, however
/// briefly; `None` once discovery has ended. A new answer does not trigger a check: several quick
/// answers would remove a node whose pod is being recreated.
async fn listed_until_check(nodes: &mut Listed) -> Option<Vec<Discovered>> {
    let time = tokio::time::sleep(CHECK_EVERY);
    tokio::pin!(time);
    let mut all = BTreeMap::new();
    loop {
        let answer = Arc::clone(&nodes.borrow_and_update());
        all.extend(answer.iter().map(|entry| ((entry.id.clone(), entry.address()), entry.clone())));
        tokio::select! {
            biased;
            () = &mut time => return Some(all.into_values().collect()),
            changed = nodes.changed() => changed.ok()?,
        }
    }
}

/// Removes members that were found dead and unlisted `CHECKS` times. Returns the others, with their
/// number of checks.
async fn check(log: &Log, listed: &[Discovered], before: &[(String, u32)]) -> Vec<(String, u32)> {
    let view = log.state().view();
    let members = view.placement().members.to_vec();
    let is_missing = |member: &&Member| {
        member.state == MemberState::Dead
            && !view.placement().is_restarting(member.id)
            && !listed.iter().any(|entry| entry.id == member.name)
    };
    let missing: Vec<&str> = members.iter().filter(is_missing).map(|m| m.name.as_str()).collect();
    let Some(leader) = log.leader().filter(|_| !missing.is_empty()) else { return Vec::new() };
    let mut known = Vec::new();
    let mut entries = Vec::new();
    for member in &members {
        known.push(Endpoint::resolve(&member.name, &member.address).await);
    }
    for entry in listed {
        entries.push(Endpoint::resolve(&entry.id, &entry.address()).await);
    }
    let gone = unlisted(&known, &entries, &leader.name);
    let mut pending = Vec::new();
    for name in gone.into_iter().filter(|name| missing.contains(name)).map(str::to_owned) {
        let checks =
            before.iter().find(|(other, _)| *other == name).map_or(0, |(_, checks)| *checks);
        if checks + 1 < CHECKS {
            pending.push((name, checks + 1));
            continue;
        }
        let remove = Operation::Remove { node: name.clone() };
        match operate(log, remove, 0, REMOVE_WITHIN).await {
            Ok(_) => {
                tracing::info!(node = name, "removed: the node is dead and no longer in discovery")
            }
            Err(error) => tracing::info!(node = name, ?error, "not removed yet"),
        }
    }
    pending
}

/// A member, or an entry of discovery.
struct Endpoint {
    id: String,
    /// Empty if its host name does not resolve.
    addresses: Vec<SocketAddr>,
}

impl Endpoint {
    async fn resolve(id: &str, address: &str) -> Self {
        let addresses = match tokio::time::timeout(RESOLVE_WITHIN, lookup_host(address)).await {
            Ok(Ok(addresses)) => addresses.collect(),
            Ok(Err(_)) | Err(_) => Vec::new(),
        };
        Self { id: id.to_owned(), addresses }
    }

    fn shares_address(&self, other: &Self) -> bool {
        self.addresses.iter().any(|address| other.addresses.contains(address))
    }

    fn matches(&self, other: &Self) -> bool {
        self.id == other.id || self.shares_address(other)
    }
}

/// The members that certainly have no entry. `own` is the id of this node.
fn unlisted<'a>(members: &'a [Endpoint], entries: &[Endpoint], own: &str) -> Vec<&'a str> {
    // A list without any other member does not prove that one is gone.
    let mut others = members.iter().filter(|member| member.id != own);
    if !others.any(|member| entries.iter().any(|entry| entry.matches(member))) {
        return Vec::new();
    }
    let mut gone: Vec<&Endpoint> = members.iter().collect();
    for entry in entries {
        // A node may have taken over the address of another. Then the id says which one is meant.
        let named = members.iter().find(|m| m.id == entry.id && m.shares_address(entry));
        let is_unclaimed = !members.iter().any(|member| entry.matches(member));
        gone.retain(|member| {
            let is_unknown = member.addresses.is_empty() || entry.addresses.is_empty();
            let may_be_it = entry.matches(member) || (is_unclaimed && is_unknown);
            !named.map_or(may_be_it, |named| named.id == member.id)
        });
    }
    gone.into_iter().map(|member| member.id.as_str()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The members without an entry, as `a` sees them. A place is `ID:PORT`, or only `ID` if its
    /// name does not resolve.
    fn gone(members: &str, entries: &str) -> String {
        let place = |text: &str| {
            let mut parts = text.split(':');
            let id = parts.next().unwrap().to_owned();
            let address = |port: &str| SocketAddr::from(([10, 0, 0, 1], port.parse().unwrap()));
            Endpoint { id, addresses: parts.map(address).collect() }
        };
        let [members, entries] =
            [members, entries].map(|all| all.split_whitespace().map(place).collect::<Vec<_>>());
        unlisted(&members, &entries, "a").join(" ")
    }

    #[tokio::test(start_paused = true)]
    async fn node_counts_as_listed_if_any_answer_since_the_last_check_had_it() {
        let answer = |id: &str| {
            let host = "10.0.0.1".into();
            Arc::new(vec![Discovered {
                id: id.into(),
                host,
                port: 1,
                incarnation: 0,
                meta: "".into(),
            }])
        };
        let (answers, mut nodes) = tokio::sync::watch::channel(answer("a"));
        let discovery = async {
            for id in ["b", "c"] {
                tokio::time::sleep(Duration::from_secs(1)).await;
                answers.send_replace(answer(id));
            }
        };
        let (first, ()) = tokio::join!(listed_until_check(&mut nodes), discovery);
        let second = listed_until_check(&mut nodes).await;
        let ids = |all: Option<Vec<Discovered>>| {
            String::from_iter(all.unwrap().into_iter().map(|it| it.id))
        };
        assert_eq!([ids(first), ids(second)], ["abc", "c"]);
    }

    #[test]
    fn member_is_listed_by_id_or_by_address() {
        let members = "a:1 b:2 c:3:33";
        for entries in ["a:1 b:2 c:9", "x:1 y:2 z:3", "x:1 y:2 z:33", "b:1 c:2 a:3"] {
            assert_eq!(gone(members, entries), "", "{entries}");
        }
        for entries in ["a:1 b:2", "x:1 y:2", "x:1 y:2 z:4"] {
            assert_eq!(gone(members, entries), "c", "{entries}");
        }
    }

    #[test]
    fn list_without_another_member_proves_nothing() {
        for entries in ["", "a:1", "x:1", "x:1 y:11", "x:7 y:8 z:9"] {
            assert_eq!(gone("a:1 b:2 c:3", entries), "", "{entries}");
        }
    }

    #[test]
    fn name_without_an_address_may_be_any_unclaimed_entry() {
        assert_eq!(gone("a:1 b:2 c", "x:1 y:2 z:3"), "");
        assert_eq!(gone("a:1 b:2 c:3", "x:1 y:2 z"), "");
        assert_eq!(gone("a:1 b:2 c", "x:1 y:2"), "c");
        assert_eq!(gone("a:1 b:2 c:3", "a b"), "c");
    }

    #[test]
    fn only_an_id_gives_an_address_to_its_next_node() {
        assert_eq!(gone("a:1 b:2 c:3 d:3", "a:1 b:2 d:3"), "c");
        assert_eq!(gone("a:1 b:2 c:3 d:3", "x:1 y:2 z:3"), "");
    }
}
