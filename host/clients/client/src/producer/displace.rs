//! Ends the producer of a feed from outside, although it may be running or suspended.
//!
//! An owner takes the ticks of a producer id only from the lane that was opened last. So it is
//! enough to open a lane with that id to each owner, and to send nothing.

use super::connect::Connector;
use super::sending::STALLED_AFTER;
use super::{Lanes, Producer, REQUEST_EVERY};
use crate::blocking::Blocking;
use crate::real::Real;
use crate::{ClientError, Durability, TickProducer};
use std::sync::Arc;
use zepto_core::ProducerId;

/// The lanes carry only a few control records.
const LANE_SLOTS: u32 = 64;

impl<L: Lanes> Producer<L> {
    /// Requests the lanes that are missing. Returns whether all owners have bound this producer.
    fn reach_all_owners(&mut self) -> bool {
        let view = Arc::clone(&self.installed);
        let is_owner = |node| view.placement().owned_by(node).next().is_some();
        let all = view.destinations().iter();
        let missing = Vec::from_iter(all.filter(|to| !self.has_lane(**to) && is_owner(to.node)));
        missing.iter().for_each(|to| self.request(**to));
        self.publish();
        missing.is_empty() && self.windows.iter().flatten().all(|it| it.settled() == it.head())
    }
}

impl Blocking<'_> {
    /// Makes the owners refuse all further rows in the open lanes of a feed. That has no effect on
    /// the feed of another identity.
    ///
    /// # Errors
    /// An owner does not answer.
    #[doc(hidden)]
    pub fn displace_feed(&self, feed: ProducerId) -> Result<(), ClientError> {
        let client = self.client;
        let lanes = Connector::new(client.clone(), LANE_SLOTS, Durability::Replicated);
        let producer = Producer::new(feed, Arc::clone(&client.inner.views), lanes);
        let mut own = TickProducer::new(producer, client.clone(), Real::new());
        own.waive_last_flush();
        // Counted rounds do not expire while this process is suspended.
        for _ in 0..STALLED_AFTER.max(client.timeout).as_millis() / REQUEST_EVERY.as_millis() {
            self.check()?;
            own.waiting.until(&mut own.producer, REQUEST_EVERY, Producer::reach_all_owners);
            if own.producer.reach_all_owners() {
                return Ok(());
            }
        }
        let why = "a node does not confirm that the earlier feed of this input has ended";
        Err(ClientError::Unreachable(why.into()))
    }
}
