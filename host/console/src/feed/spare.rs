//! Keeps a producer between two inputs, so that a small write opens no lanes.

use std::fmt;
use std::sync::{Arc, Mutex};
use zepto_client::{Durability, TickProducer};
use zepto_core::lock::Lock;

/// At most one producer that no input uses now. Clones share it.
#[derive(Clone, Default)]
pub struct SpareProducer(Arc<Mutex<Option<Spare>>>);

struct Spare {
    producer: TickProducer,
    /// The durability that its last user asked for.
    durability: Durability,
}

impl SpareProducer {
    /// Takes the producer, if it can send an input with this durability.
    pub(super) fn take(&self, durability: Durability) -> Option<TickProducer> {
        let mut spare = self.0.locked().take_if(|spare| spare.durability == durability)?;
        spare.producer.begin_again().then_some(spare.producer)
    }

    /// Keeps a producer in place of the last one, if it can send another input.
    pub(super) fn keep(&self, mut producer: TickProducer, durability: Durability) {
        if producer.begin_again() {
            *self.0.locked() = Some(Spare { producer, durability });
        }
    }
}

impl fmt::Debug for SpareProducer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SpareProducer")
    }
}
