//! Limits the memory and the tables of an instance, and remembers whether memory was refused.

use wasmtime::{ResourceLimiter, Result};

/// Largest number of elements in a table. Go needs one for each function, and 4,096 more.
const TABLE_ELEMENTS_MAX: usize = 1 << 16;
const TABLES_MAX: usize = 8;

/// The limits of one instance.
pub(super) struct Limiter {
    memory_max: usize,
    /// Whether the instance has asked for more memory than it may have.
    pub has_refused: bool,
}

impl Limiter {
    pub fn new(memory_max: usize) -> Self {
        Self { memory_max, has_refused: false }
    }
}

impl ResourceLimiter for Limiter {
    fn memory_growing(&mut self, _: usize, desired: usize, _: Option<usize>) -> Result<bool> {
        let fits = desired <= self.memory_max;
        self.has_refused |= !fits;
        Ok(fits)
    }

    fn table_growing(&mut self, _: usize, desired: usize, _: Option<usize>) -> Result<bool> {
        Ok(desired <= TABLE_ELEMENTS_MAX)
    }

    fn tables(&self) -> usize {
        TABLES_MAX
    }
}
