//! Loads plugins, limits what they may do, and checks their answers.
//!
//! Architecture invariant: an answer is data to check, never an action. A plugin may call the host
//! only while the host calls it, gets only what is granted, and has a deadline and (in Wasm) a
//! memory limit. When a plugin fails, its last good answer stays in use.
//!
//! * [`file`], [`verdict`], [`wasm`], [`native`]: from a file to an instance.
//! * [`grant`], [`config`]: what an instance may do and use.
//! * [`context`], [`calls`]: the host functions for both targets, without I/O.
//! * [`vet`]: checks answers.
//! * [`runner`], [`manager`], [`plugins`]: one instance, one plugin, all plugins of a node.
//! * [`direct`]: decoders and transforms, which a command calls outside any node.
//! * [`stock`]: the plugins that come with zepto.
//! * [`http`], [`dns`], [`kv`]: HTTP requests, lookups and stored values.
#![deny(unsafe_op_in_unsafe_fn)]

pub mod calls;
pub mod config;
pub mod context;
pub mod direct;
pub mod dns;
pub mod error;
pub mod file;
pub mod grant;
pub mod http;
pub mod instance;
pub mod kv;
pub mod loader;
pub mod manager;
pub mod native;
pub mod plugins;
pub mod runner;
pub mod stock;
mod text;
pub mod verdict;
pub mod vet;
pub mod wasm;
