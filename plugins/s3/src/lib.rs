//! Snapshot hook: uploads every snapshot to an S3 bucket.
