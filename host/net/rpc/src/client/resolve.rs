//! Resolves a name and tries its addresses.

use std::net::{SocketAddr, ToSocketAddrs};

/// Why a name that exists cannot be used.
pub(crate) const NO_ADDRESS: &str = "the name has no address";

/// Calls `attempt` with one address of a name after another, until it succeeds. This may block for
/// as long as the name server takes.
///
/// # Errors
/// The error of the last attempt. If there is no address, `unresolved` makes the error from a text.
pub fn try_addresses<T, E>(
    name: impl ToSocketAddrs,
    unresolved: impl Fn(String) -> E,
    mut attempt: impl FnMut(SocketAddr) -> Result<T, E>,
) -> Result<T, E> {
    let addresses = name.to_socket_addrs().map_err(|error| unresolved(error.to_string()))?;
    let mut last = None;
    for address in addresses {
        match attempt(address) {
            Ok(done) => return Ok(done),
            Err(error) => last = Some(error),
        }
    }
    Err(last.unwrap_or_else(|| unresolved(NO_ADDRESS.to_owned())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_attempt_gives_the_error() {
        let addresses = [1, 2, 3].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        let from = |first: u16| {
            try_addresses(
                &addresses[..],
                |text| text,
                |address| match address.port() {
                    port if port >= first => Ok(port),
                    port => Err(format!("port {port}")),
                },
            )
        };
        assert_eq!(from(2), Ok(2), "later addresses are not tried");
        assert_eq!(from(4), Err("port 3".to_owned()));
        let none: &[SocketAddr] = &[];
        assert_eq!(try_addresses(none, |text| text, Ok), Err(NO_ADDRESS.to_owned()));
    }
}
