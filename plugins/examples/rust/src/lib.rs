//! Snapshot hooks in Rust for WASI: no two snapshots get the same label. See ../README.md.

use std::collections::HashMap;
use zepto_sdk::{About, Error, Host, Open, Plugin, Snap, Status};

/// A constructor, as some crates have them. It runs once for each instance, before `open`.
#[used]
#[unsafe(link_section = ".init_array")]
static GREET: extern "C" fn() = greet;

extern "C" fn greet() {
    println!("no labels yet");
}

struct Labels {
    /// How often each label was asked for.
    asked: HashMap<String, u32>,
}

impl Plugin for Labels {
    const ABOUT: About = About::snapshot("labels", "1.0", "zepto");

    fn open(_: &Host, _: &Open<'_>) -> Result<Self, Error> {
        Ok(Self { asked: HashMap::new() })
    }

    fn start(&mut self, _: &Host) -> Result<(), Error> {
        Ok(())
    }

    fn snapshot_begins(&mut self, _: &Host, snap: &Snap<'_>) -> Result<(), Error> {
        assert!(snap.label != "crash", "asked to crash");
        let times = self.asked.entry(snap.label.to_owned()).or_default();
        *times += 1;
        println!("label \"{}\", request {times}", snap.label);
        if *times > 1 && !snap.label.is_empty() {
            return Err(Error::new(Status::BadState, "the label is taken"));
        }
        Ok(())
    }
}

zepto_sdk::export!(Labels);
