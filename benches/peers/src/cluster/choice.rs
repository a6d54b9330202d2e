//! Which systems a comparison measures.

use super::nats::{Nats, Storage};
use super::ours::{Ours, Shape};
use super::redis::{Fsync, Redis};
use super::system::System;
use crate::failure::{Result, fail};
use crate::nodes::{self, Setup};
use crate::server;
use clap::Args;
use std::path::PathBuf;

/// Bytes of memory for each tick that a node may have to hold.
const BYTES_PER_TICK: u64 = 64;
const MEMORY_MIN: u64 = 1 << 30;

/// The flags that choose systems.
#[derive(Args, Clone, Debug)]
pub struct Choice {
    /// Path of zepto-host; without it, a program beside this one is used, or built. Repeat it to
    /// compare builds: their rows are numbered in this order
    #[arg(long, value_name = "ZEPTO-HOST")]
    nodes: Vec<PathBuf>,
    /// More configuration for zepto's nodes, such as 'shards = 2'
    #[arg(long, value_name = "TOML", default_value = "", hide_default_value = true)]
    config: String,
    /// Measure only the systems whose names contain this text, such as TCP, Redis or NATS; may be
    /// repeated
    #[arg(long, value_name = "TEXT")]
    only: Vec<String>,
}

impl Choice {
    /// Every build of zepto in every shape, with room for `ticks`, and the installed peers. Without
    /// `--only`, the systems whose names contain one of `usual`.
    pub fn systems(
        &self,
        shapes: &[Shape],
        ticks: u64,
        usual: &[&str],
    ) -> Result<Vec<Box<dyn System>>> {
        let mut systems = self.ours(shapes, ticks)?;
        if let Some(program) = peer("redis-server") {
            let fsync = nodes::keep_journals().then_some(Fsync::EverySecond);
            systems.push(Box::new(Redis { program, fsync }));
        }
        if let Some(program) = peer("nats-server") {
            systems.push(Box::new(Nats { program: program.clone(), storage: Storage::Memory }));
            systems.push(Box::new(Nats { program, storage: Storage::File }));
        }
        self.select(systems, usual)
    }

    /// Every build of zepto in every shape, with room for `ticks`.
    pub fn ours(&self, shapes: &[Shape], ticks: u64) -> Result<Vec<Box<dyn System>>> {
        let mut programs = Vec::new();
        for index in 0..self.nodes.len().max(1) {
            let program = nodes::program(self.nodes.get(index).map(PathBuf::as_path))?;
            eprintln!("{}: {}", program.display(), server::version(&program));
            programs.push(program);
        }
        let memory = ((ticks + 1_000_000) * BYTES_PER_TICK).max(MEMORY_MIN);
        let mut systems: Vec<Box<dyn System>> = Vec::new();
        for &shape in shapes {
            for (program, number) in programs.iter().zip(1..) {
                // With a journal, a node evicts ticks.
                let memory = if shape.journal.is_some() { MEMORY_MIN } else { memory };
                let mut setup = Setup::new(program.clone(), shape.copies, "default", memory);
                (setup.config, setup.is_apart) = (self.config.clone(), shape.is_apart);
                setup.flags.extend(shape.shards.map(|shards| format!("--shards={shards}")));
                // A release that has no journal refuses the flag, so no row gets a wrong name.
                match shape.journal {
                    Some(_) => setup.flags.push("--journal=on".into()),
                    None if nodes::keep_journals() => setup.flags.push("--journal=off".into()),
                    None => {}
                }
                let build = (programs.len() > 1).then_some(number);
                systems.push(Box::new(Ours { setup, shape, build }));
            }
        }
        Ok(systems)
    }

    /// The systems that `--only` names, or without it those whose names contain one of `usual`.
    pub fn select(
        &self,
        mut systems: Vec<Box<dyn System>>,
        usual: &[&str],
    ) -> Result<Vec<Box<dyn System>>> {
        let only: Vec<&str> = self.only.iter().map(String::as_str).collect();
        let wanted = if only.is_empty() { usual } else { &only };
        let names: Vec<String> = systems.iter().map(|system| system.name()).collect();
        systems.retain(|system| wanted.iter().any(|text| system.name().contains(text)));
        if systems.is_empty() {
            return fail(format!("--only matches none of these:\n  {}", names.join("\n  ")));
        }
        Ok(systems)
    }
}

/// Finds the program of a peer, or says how to install it.
pub fn peer(name: &str) -> Option<PathBuf> {
    let found = server::find(name);
    match &found {
        Some(program) => eprintln!("{}: {}", program.display(), server::version(program)),
        None => eprintln!("left out: apt-get install -y --no-install-recommends {name}"),
    }
    found
}
