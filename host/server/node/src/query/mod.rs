//! Queries. The coordinator asks the owners, fenced by epoch, and merges their answers. An owner
//! answers from the stores of its shards.
//!
//! If an owner cannot answer, the query fails with the owner's name. If the client accepts a
//! partial answer, the answer names the missing owners instead. An answer over several partitions
//! has each of them once, from its owner in one view, but not all as of the same moment.

mod admission;
mod coordinator;
mod direct;
mod gather;
mod images;
pub(crate) mod lacks;
mod owner;
mod partial;
mod scan;

pub(crate) use admission::Queries;

pub(crate) use direct::DirectQueries;
pub(crate) use images::{Files as ImageFiles, ImageTally, Images};
