//! Feeds of every format.

mod columns;
mod csv_feed;
mod dbn_feed;
mod decoders;
mod line_protocol;
mod samples;
