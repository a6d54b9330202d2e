//! Rows with named fields as ticks, and back. Nodes know only the ticks.
//!
//! * A [`Value`] becomes the 64 bits of its field, its *word*.
//! * [`encode`] makes the ticks of a row's words; `layout.rs` has their format.
//! * An [`Assembler`] finds the whole rows among ticks, and a [`RowBlock`] has them as columns.
//!
//! Architecture invariant: does no I/O, and no ticks make it panic.
#![forbid(unsafe_code)]

mod assembler;
mod block;
mod count;
mod layout;
mod value;

pub use assembler::Assembler;
pub use block::{RowBlock, Words};
pub use count::TickCount;
pub use layout::{
    HEAD, KINDS, NARROW_FIELDS, Row, WIDEST_ROW_TICKS, encode, is_later_in_row, is_of_row, is_part,
    is_wide_head, ticks_of_row, without_values,
};
pub use value::{Misfit, RowError, Value, words_of};
