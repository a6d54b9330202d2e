//! Messages of a client: queries, their answers, and the status of a node.
//!
//! Some types had other names in the first release. Programs from that time still use these names.

pub use zepto_protocol::message::*;
#[doc(hidden)]
pub use zepto_protocol::message::{
    FoundingState as Standing, PartialResult as Part, QueryKind as Ask, SeriesQuery as Of,
    SubQuery as Leg,
};
