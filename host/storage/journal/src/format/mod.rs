//! The names and the bytes of the files. `docs/dev/journal-format.md` describes them.

pub(crate) mod block;
pub(crate) mod catalog_log;
pub(crate) mod dense;
pub(crate) mod manifest;
pub(crate) mod names;
pub(crate) mod position;
pub(crate) mod record;
pub(crate) mod root;
pub(crate) mod rows;
pub(crate) mod sealed;
pub(crate) mod symbols;
