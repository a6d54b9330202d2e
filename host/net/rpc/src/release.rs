//! The protocol of this release, and the refusal of a program that speaks another one.

use core::fmt;

/// The protocol that this program speaks. It changes only with a release that cannot run beside
/// the one before.
pub const PROTOCOL: u16 = 27;

const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// The two ends of a connection speak different protocols.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub struct OtherProtocol {
    /// The protocol of the side that connects.
    pub caller: u16,
    /// The protocol of the node that it connects to.
    pub node: u16,
}

impl OtherProtocol {
    /// Checks the protocol of a program that connects to this one.
    pub(crate) fn check_caller(caller: u16) -> Result<(), Self> {
        if caller == PROTOCOL { Ok(()) } else { Err(Self { caller, node: PROTOCOL }) }
    }

    /// Checks the protocol of a node that this program connects to.
    pub(crate) fn check_node(node: u16) -> Result<(), Self> {
        if node == PROTOCOL { Ok(()) } else { Err(Self { caller: PROTOCOL, node }) }
    }
}

/// The release of a program that speaks a protocol.
fn release_of(protocol: u16) -> String {
    match protocol {
        ..=14 => "zepto 0.1.0".into(),
        15..=25 => "zepto 0.2.0".into(),
        26 => "zepto 0.3.0".into(),
        PROTOCOL => format!("zepto {RELEASE}"),
        _ => format!("a release after zepto {RELEASE}"),
    }
}

/// The text is for the user of the side that connects.
impl fmt::Display for OtherProtocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let caller = release_of(self.caller);
        let node = release_of(self.node);
        write!(
            f,
            "that node runs {node}, and this program is {caller}, which cannot talk to it; "
        )?;
        if self.caller < self.node {
            write!(f, "install {node} for this node, command or library")
        } else {
            write!(f, "stop all nodes, install {caller} on each, and start them again")
        }
    }
}
