//! The store through its public calls, except for tests that measure the whole process.

mod bytes;
mod delete;
mod long_series;
mod model;
mod reading;
