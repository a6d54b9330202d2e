//! Ticks in compressed columns, as files and fills have them. `docs/dev/journal-format.md` has the
//! bytes.
//!
//! An [`Encoder`] cuts ticks of a store into chunks. A [`Chunk`] decodes one, and its outline
//! is what an index says about it.
//!
//! Architecture invariant: does no I/O, and no bytes make it panic.
#![forbid(unsafe_code)]

mod chunk;
mod column;
mod encoder;
mod interleaved;
mod outline;
mod packing;
mod page;

pub use chunk::{Chunk, ChunkError};
pub use encoder::Encoder;
pub use page::decode_page;
