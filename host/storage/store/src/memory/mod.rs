//! Where the memory of a store comes from, and how much of it is left.

#[cfg_attr(target_env = "gnu", expect(unsafe_code, reason = "a setting of the C library"))]
pub(crate) mod allocator;
#[expect(unsafe_code, reason = "memory on huge pages")]
pub(crate) mod arena;
pub(crate) mod budget;
pub(crate) mod full;
pub(crate) mod prepare;
