//! Native plugins: shared libraries. They are trusted code, so the operator has to allow them. The
//! descriptor is read from the file before any of their code runs.

mod current;
mod elf;
mod instance;
mod library;
mod table;

pub use elf::descriptor;
pub use instance::NativeInstance;
pub use library::Library;
