//! Numbers that a node counts, each described once: the comment of a field is its description in
//! the metrics, too.

use crate::refusals::Refusals;
use serde::{Deserialize, Serialize};

/// Whether a number can fall.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricKind {
    /// It only grows, from zero when the process starts.
    Counter,
    /// It rises and falls.
    Gauge,
}

/// A number of a struct of counters, as a metric.
#[derive(Clone, Copy, Debug)]
pub struct Metric<T> {
    /// The name of its family, without `_total`.
    pub name: &'static str,
    /// What it counts.
    pub help: &'static str,
    /// Whether it can fall.
    pub kind: MetricKind,
    /// Reads the number.
    pub value: fn(&T) -> u64,
}

/// Declares a struct of counters. A field with `= Counter "name"` or `= Gauge "name"` behind its
/// type is a metric of that name, described by the comment of the field.
#[macro_export]
macro_rules! counters {
    (
        $(#[$meta:meta])*
        pub struct $name:ident {
            $(
                $(#[doc = $doc:literal])*
                $(#[serde($serde:meta)])?
                pub $field:ident: $type:ty $(= $kind:ident $metric:literal)?,
            )*
        }
    ) => {
        $(#[$meta])*
        pub struct $name {
            $($(#[doc = $doc])* $(#[serde($serde)])? pub $field: $type,)*
        }

        impl $name {
            /// The fields that are metrics.
            pub fn metrics() -> Vec<$crate::counters::Metric<Self>> {
                let fields = [
                    $($crate::counters!(@metric $field concat!($($doc),*) $(, $kind $metric)?),)*
                ];
                fields.into_iter().flatten().collect()
            }
        }
    };
    (@metric $field:ident $help:expr) => {
        None
    };
    (@metric $field:ident $help:expr, $kind:ident $metric:literal) => {
        Some($crate::counters::Metric {
            name: $metric,
            help: $help,
            kind: $crate::counters::MetricKind::$kind,
            value: |counters: &Self| counters.$field.into(),
        })
    };
}

counters! {
    /// What one shard did since it started.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    pub struct ShardCounters {
        /// Open lanes from producers
        pub lanes: u64 = Gauge "zepto_lanes",
        /// Ticks appended as owner
        pub appended: u64 = Counter "zepto_ticks_appended",
        /// Ticks that were stored already, and not stored again
        pub duplicates: u64 = Counter "zepto_ticks_duplicate",
        /// Refused ticks
        pub refused: u64,
        /// Refused ticks by reason
        pub refused_by: Refusals,
        /// Ticks appended as replica
        pub replicated: u64 = Counter "zepto_ticks_replicated",
        /// Lanes closed because the peer broke the protocol
        pub corrupt_lanes: u64 = Counter "zepto_lanes_corrupt",
        /// Lanes refused because there were too many
        pub refused_lanes: u64 = Counter "zepto_lanes_refused",
        /// Slots taken from lanes of producers: ticks and control records
        pub slots_taken: u64 = Counter "zepto_lane_slots_taken",
        /// Slots in lanes of producers that are settled: the producer may reuse them
        pub slots_settled: u64 = Counter "zepto_lane_slots_settled",
        /// Published slots in open lanes that are not settled yet: how full the lanes are
        pub slots_open: u64 = Gauge "zepto_lane_slots_open",
        /// Index of the view that the shard works by; 0 before the first view
        pub view_index: u64 = Gauge "zepto_shard_view_index",
        /// Replicas that owners began to fill on this node
        pub fills_begun: u64 = Counter "zepto_fills_begun",
        /// Earlier ticks received while replicas were filled or repaired
        pub rows_filled: u64 = Counter "zepto_fill_ticks_received",
        /// Earlier ticks sent to fill or repair replicas
        pub rows_copied: u64 = Counter "zepto_fill_ticks_sent",
        /// Lanes to replicas that broke; unconfirmed ticks are sent again
        pub broken_lanes: u64 = Counter "zepto_replica_lanes_broken",
        /// Producers that wait, because the shard or their identity has too many
        pub waiting_producers: u64 = Gauge "zepto_producers_waiting",
    }
}
