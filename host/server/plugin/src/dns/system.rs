//! The addresses of a name by the resolver of the C library, which also reads /etc/hosts.

use super::servers::Servers;
use super::{Failed, Found, read_setting};
use dns_lookup::{AddrFamily, AddrInfoHints, LookupErrorKind, SockType, getaddrinfo};
use tokio::sync::Semaphore;
use zepto_abi::plugin::PluginStatus;

const HOSTS: &str = "/etc/hosts";

/// Threads of this process that may wait for the resolver at once. A call cannot be interrupted,
/// so it keeps its permit after its caller has given up.
static THREADS: Semaphore = Semaphore::const_new(16);

/// The addresses of one family. The resolver does not tell how long they are valid.
pub(super) async fn addresses(name: &str, family: AddrFamily) -> Result<Vec<Found>, Failed> {
    let candidates = Servers::of_system().await?.candidates(name);
    let permit = THREADS.acquire().await.map_err(Failed::io)?;
    let name = name.to_owned();
    let asking = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        if is_listed(&String::from_utf8_lossy(&read_setting(HOSTS)?), &name, family) {
            return ask(&name, family);
        }
        search(&name, &candidates, |name| ask(name, family))
    });
    asking.await.map_err(Failed::io)?
}

/// Whether a file like /etc/hosts has an address of this family for a name.
pub(super) fn is_listed(hosts: &str, name: &str, family: AddrFamily) -> bool {
    hosts.lines().any(|line| {
        let mut words = line.split('#').next().unwrap_or_default().split_whitespace();
        words.next().is_some_and(|ip| ip.contains(':') == (family == AddrFamily::Inet6))
            && words.any(|word| word.eq_ignore_ascii_case(name))
    })
}

/// The C library goes on to the next search domain when a server fails. So it gets full names,
/// until only one is left. Then it gets the name itself, which it may know from elsewhere.
pub(super) fn search(
    name: &str,
    candidates: &[String],
    ask: impl Fn(&str) -> Result<Vec<Found>, Failed>,
) -> Result<Vec<Found>, Failed> {
    for candidate in candidates.iter().take(candidates.len().saturating_sub(1)) {
        match ask(candidate) {
            Err(failed) if failed.status == PluginStatus::NotFound => {}
            ended => return ended.map_err(|failed| failed.of(candidate)),
        }
    }
    ask(name)
}

fn ask(name: &str, family: AddrFamily) -> Result<Vec<Found>, Failed> {
    // Without a type of socket, each address is returned once for every type.
    let address = family.into();
    let socktype = SockType::Stream.into();
    let hints = AddrInfoHints { address, socktype, ..AddrInfoHints::default() };
    let all = getaddrinfo(Some(name), None, Some(hints)).map_err(|error| match error.kind() {
        LookupErrorKind::NoName | LookupErrorKind::NoData => Failed::not_found(),
        LookupErrorKind::Again => {
            Failed::new(PluginStatus::Timeout, "the name servers of the system fail or are silent")
        }
        _ => Failed::io(error),
    })?;
    all.map(|one| Ok(Found::address(one.map_err(Failed::io)?.sockaddr.ip(), 0))).collect()
}
