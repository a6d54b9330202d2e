//! Reads and writes the flat messages between host and plugins, with every bound checked.
//!
//! Both sides use this crate: the host to read what hostile plugins send, the Rust SDK to write
//! messages. Architecture invariant: it never reads by casting, never panics on any bytes, never
//! allocates for a count that the bytes do not back, and has no `unsafe`.
//!
//! A message is one little-endian buffer, described in `include/zepto_plugin.h`. `struct_size` and
//! `stride` are the sizes that the sender knows. Fields that the sender does not know read as zero,
//! and fields that the receiver does not know are skipped.
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;

mod batch;
mod details;
mod dns;
mod event;
mod http;
mod info;
mod input;
mod names;
mod nodes;
mod open;
mod plan;
mod read;
mod row;
mod schedule;
mod snap;
mod tick;
mod ticks;
mod udp;
mod write;

pub use batch::{Batch, BatchWriter, NameAt, Time};
pub use details::{Copy, Details, PartitionDetails, SymbolLoad};
pub use dns::{Record, RecordType, Records};
pub use event::Event;
pub use http::{FileRange, Request, Response};
pub use info::Info;
pub use input::Input;
pub use names::{is_dns_name, is_hidden, is_host, is_node_id};
pub use nodes::{Mode, Node, Nodes, write_nodes};
pub use open::Open;
pub use plan::{Move, NodeLoad, Partition, Plan, PlanRequest};
pub use read::{Fields, List, Malformed, Message};
pub use row::{Row, Value};
pub use schedule::{Rest, Schedule, ScheduledMove};
pub use snap::{Snap, SnapDetails, SnapFile, SnapFiles, SnapKept, VetoAnswer};
pub use tick::{MalformedTick, SaleLimits, Side, Tick, TickKind};
pub use ticks::{Note, Refusal, Ticks, TicksWriter};
pub use udp::Datagram;
pub use write::Writer;
