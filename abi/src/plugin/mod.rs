//! The binary interface of plugins, as declared in `include/zepto_plugin.h`, for both targets.
//!
//! The header is the contract. It is written by hand, because no generator can make its X-macros; a
//! test compares every size, offset, constant and function with this module.

mod constants;
mod functions;
mod layout;
mod messages;
mod status;

pub use constants::*;
pub use functions::{FUNCTIONS, Function, IMPORT_MODULE, IMPORT_MODULE_PREFIX, Value};
pub use layout::{Field, Layout};
pub use messages::{
    Batch, BatchTick, Copy, Event, FieldValue, HttpRequest, HttpResponse, Input, KeyValue, LAYOUTS,
    List, Move, Msg, Node, NodeLoad, Nodes, Note, Open, Partition, Plan, PlanRequest, PluginInfo,
    Record, Records, Row, Snap, SnapFile, Span, SymbolLoad, Tick, Ticks, UdpDatagram, Veto,
};
pub use status::PluginStatus;
