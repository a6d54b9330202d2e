//! Ends the scans of all symbols that an identity began before it lost some.
//!
//! Owners leave out what a caller may not see, so such a scan would end short. Its steps have only
//! the index of the view of their cut, which stays the same in a quiet cluster. So a step with the
//! index of the narrowing is denied until the identity has taken a new cut. After that, it is left
//! to the client, which counts the ticks of a scan first.

use std::collections::BTreeMap;
use std::sync::Mutex;
use zepto_core::lock::Lock;
use zepto_protocol::message::{ReadRequest, Request};

/// By identity: the last time that it lost series.
#[derive(Default)]
pub(super) struct Narrowings(Mutex<BTreeMap<String, Narrowing>>);

struct Narrowing {
    /// The index of the node's view when the identity lost series.
    index: u64,
    has_new_cut: bool,
}

impl Narrowings {
    pub fn note(&self, identity: &str, index: u64) {
        self.0.locked().insert(identity.into(), Narrowing { index, has_new_cut: false });
    }

    /// Follows the requests of an identity. Returns false for a step of an outdated scan.
    pub fn admits(&self, identity: &str, request: &Request) -> bool {
        let (Request::Read(read) | Request::ReadAt(_, read)) = request else { return true };
        let mut all = self.0.locked();
        let Some(narrowing) = all.get_mut(identity) else { return true };
        match read {
            ReadRequest::Ends { .. } => {
                narrowing.has_new_cut = true;
                true
            }
            ReadRequest::Step(step) if step.parts.iter().any(|part| part.symbols.is_none()) => {
                step.index > narrowing.index
                    || step.index == narrowing.index && narrowing.has_new_cut
            }
            _ => true,
        }
    }
}
