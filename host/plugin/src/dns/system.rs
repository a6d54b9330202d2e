//! The addresses of a name by the resolver of the C library, which also reads /etc/hosts.

use super::{Failed, Found};
use dns_lookup::{AddrFamily, AddrInfoHints, LookupErrorKind, SockType, getaddrinfo};
use tokio::sync::Semaphore;
use zepto_abi::plugin::PluginStatus;

/// Threads of this process that may wait for the resolver at once. A call cannot be interrupted,
/// so it keeps its permit after its caller has given up.
static THREADS: Semaphore = Semaphore::const_new(16);

/// The addresses of one family. The resolver does not tell how long they are valid.
pub(super) async fn addresses(name: &str, family: AddrFamily) -> Result<Vec<Found>, Failed> {
    let (permit, name) = (THREADS.acquire().await.map_err(Failed::io)?, name.to_owned());
    let asking = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        ask(&name, family)
    });
    asking.await.map_err(Failed::io)?
}

fn ask(name: &str, family: AddrFamily) -> Result<Vec<Found>, Failed> {
    // Without a type of socket, each address is returned once for every type.
    let (address, socktype) = (family.into(), SockType::Stream.into());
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
