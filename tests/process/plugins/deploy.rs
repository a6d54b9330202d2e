//! `plugin deploy`.
