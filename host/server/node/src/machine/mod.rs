//! What the machine gives to a node: memory, processor time and cores.

pub(crate) mod container;
pub(crate) mod cores;
