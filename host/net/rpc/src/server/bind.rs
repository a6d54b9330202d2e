//! Binds TCP (requests) and UDP (heartbeats) to the same port number.
//!
//! Either both sockets are bound or none is. Names are resolved in the calling thread, so this is
//! only for the start of a process.

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};

use socket2::{Domain, Protocol, Socket, Type};
use thiserror::Error;

use crate::client::resolve::try_addresses;

/// Attempts to find a port that is free for both protocols.
const ATTEMPTS_MAX: usize = 64;
/// Connections that the kernel queues until they are accepted.
const BACKLOG: i32 = 1024;

/// Why a port could not be bound. Neither socket stays bound.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum BindError {
    /// The text is not an address. Correct it.
    #[error(
        "cannot listen on {address}: {text}; write HOST:PORT, such as 127.0.0.1:9000 or [::1]:9000"
    )]
    Address {
        /// The address as given.
        address: String,
        /// What is wrong with it.
        text: String,
    },
    /// Another process uses the port.
    #[error(
        "port {} of {} is in use by another process ({protocol}); choose another --listen",
        .address.port(),
        .address.ip()
    )]
    InUse {
        /// The address.
        address: SocketAddr,
        /// "tcp" or "udp".
        protocol: &'static str,
    },
    /// The address belongs to another machine.
    #[error("{} is not an address of this machine; choose another --listen", .address.ip())]
    NotLocal {
        /// The address.
        address: SocketAddr,
    },
    /// Only privileged processes may bind this port.
    #[error("port {} needs privileges; choose one above 1023 for --listen", .address.port())]
    Denied {
        /// The address.
        address: SocketAddr,
    },
    /// Any other error of the operating system.
    #[error("cannot listen on {address} ({protocol}): {source}")]
    Io {
        /// The address.
        address: SocketAddr,
        /// "tcp" or "udp".
        protocol: &'static str,
        /// The error.
        source: io::Error,
    },
}

/// A TCP and a UDP socket with the same port, both non-blocking.
#[derive(Debug)]
pub struct Bound {
    /// Listens for connections. Inside a runtime, convert it with
    /// `tokio::net::TcpListener::from_std`.
    pub tcp: TcpListener,
    /// For heartbeats.
    pub udp: UdpSocket,
    /// The address of both sockets, with the chosen port.
    pub address: SocketAddr,
}

/// Binds TCP and UDP to `address`: `127.0.0.1:9000`, `[::1]:0` or `host:9000`. Port 0 chooses one
/// that is free for both. Of a name's addresses, the first that can be bound is used.
pub fn bind(address: &str) -> Result<Bound, BindError> {
    let invalid = |text: String| BindError::Address { address: address.to_owned(), text };
    try_addresses(address, invalid, |wanted| bind_both(available(wanted, has_ipv6)))
}

/// Binds only TCP, with the same rules as [`bind`].
pub fn bind_tcp(address: &str) -> io::Result<TcpListener> {
    try_addresses(address, io::Error::other, |wanted| listen(available(wanted, has_ipv6)))
}

/// `[::]` means all addresses of the machine. Without IPv6, these are its IPv4 addresses.
fn available(wanted: SocketAddr, has_ipv6: impl Fn() -> bool) -> SocketAddr {
    if wanted.is_ipv6() && wanted.ip().is_unspecified() && !has_ipv6() {
        return (Ipv4Addr::UNSPECIFIED, wanted.port()).into();
    }
    wanted
}

/// Whether the kernel has IPv6, which a boot parameter can turn off.
fn has_ipv6() -> bool {
    Socket::new(Domain::IPV6, Type::DGRAM, Some(Protocol::UDP)).is_ok()
}

fn bind_both(wanted: SocketAddr) -> Result<Bound, BindError> {
    let mut attempt = 1;
    loop {
        let tcp = listen(wanted).map_err(|error| explain(wanted, "tcp", error))?;
        let address = tcp.local_addr().map_err(|error| explain(wanted, "tcp", error))?;
        match datagram(address) {
            Ok(udp) => return Ok(Bound { tcp, udp, address }),
            // The port is free for TCP but not for UDP: try another one.
            Err(error)
                if wanted.port() == 0
                    && error.kind() == ErrorKind::AddrInUse
                    && attempt < ATTEMPTS_MAX =>
            {
                attempt += 1;
            }
            Err(error) => return Err(explain(address, "udp", error)),
        }
    }
}

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    // Lets a restarted node bind its port while old connections are in TIME_WAIT.
    socket.set_reuse_address(true)?;
    prepare(&socket, address)?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

fn datagram(address: SocketAddr) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::for_address(address), Type::DGRAM, Some(Protocol::UDP))?;
    prepare(&socket, address)?;
    Ok(socket.into())
}

fn prepare(socket: &Socket, address: SocketAddr) -> io::Result<()> {
    if address.is_ipv6() {
        // On every machine, an IPv6 address accepts only IPv6, except that [::] accepts both.
        socket.set_only_v6(!address.ip().is_unspecified())?;
    }
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())
}

fn explain(address: SocketAddr, protocol: &'static str, source: io::Error) -> BindError {
    match source.kind() {
        ErrorKind::AddrInUse => BindError::InUse { address, protocol },
        ErrorKind::AddrNotAvailable => BindError::NotLocal { address },
        ErrorKind::PermissionDenied => BindError::Denied { address },
        _ => BindError::Io { address, protocol, source },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tcp_and_udp_share_port() {
        for address in ["127.0.0.1:0", "[::1]:0", "localhost:0"] {
            let bound = bind(address).expect(address);
            assert_ne!(bound.address.port(), 0);
            assert_eq!(bound.tcp.local_addr().expect("bound"), bound.address);
            assert_eq!(bound.udp.local_addr().expect("bound"), bound.address);
        }
    }

    #[test]
    fn all_addresses_are_available_without_ipv6() {
        let given = |text: &str| text.parse::<SocketAddr>().expect(text);
        assert_eq!(available(given("[::]:9000"), || false), given("0.0.0.0:9000"));
        assert_eq!(available(given("[::]:9000"), || true), given("[::]:9000"));
        assert_eq!(available(given("[::1]:9000"), || false), given("[::1]:9000"));
    }

    #[test]
    fn all_addresses_include_ipv4() {
        let bound = bind("[::]:0").expect("free");
        let port = bound.address.port();
        let admin = bind_tcp("[::]:0").expect("free");
        let admin = admin.local_addr().expect("bound").port();
        for port in [port, admin] {
            std::net::TcpStream::connect((Ipv4Addr::LOCALHOST, port)).expect("reachable");
        }
        let from = UdpSocket::bind("127.0.0.1:0").expect("free");
        from.send_to(b"a", (Ipv4Addr::LOCALHOST, port)).expect("sent");
        bound.udp.set_nonblocking(false).expect("a socket");
        assert_eq!(bound.udp.recv(&mut [0; 8]).expect("received"), 1);
        // Members may have IPv4 addresses, too.
        bound.udp.send_to(b"bc", from.local_addr().expect("bound")).expect("sent");
        assert_eq!(from.recv(&mut [0; 8]).expect("received"), 2);
    }

    #[test]
    fn taken_port_is_reported() {
        let first = bind("127.0.0.1:0").expect("free");
        let port = first.address.port();
        let error = bind(&format!("127.0.0.1:{port}")).expect_err("taken").to_string();
        let expected = format!(
            "port {port} of 127.0.0.1 is in use by another process (tcp); choose another --listen"
        );
        assert_eq!(error, expected);
    }

    #[test]
    fn udp_conflict_releases_tcp_port() {
        // The TCP socket is dropped here, so only UDP is taken.
        let Bound { udp, address, .. } = bind("127.0.0.1:0").expect("free");
        let error = bind(&address.to_string()).expect_err("taken");
        assert!(matches!(error, BindError::InUse { protocol: "udp", .. }), "{error}");
        drop(udp);
        bind(&address.to_string()).expect("free again, so TCP was not left bound");
    }

    #[test]
    fn invalid_address_is_explained() {
        let cases = [
            ("192.0.2.1:0", "192.0.2.1 is not an address of this machine"),
            ("nonsense", "cannot listen on nonsense"),
            ("127.0.0.1", "write HOST:PORT"),
            ("127.0.0.1:70000", "cannot listen on 127.0.0.1:70000"),
        ];
        for (address, text) in cases {
            let error = bind(address).expect_err(address).to_string();
            assert!(error.contains(text), "{error}");
        }
    }
}
