//! A migration strategy: some symbols belong on one node; the built-in policy places the rest.

use serde_json::Value;
use std::collections::BTreeSet;
use zepto_sdk::abi::{NODE_ACTIVE, PARTITION_COPYING, PARTITION_PINNED};
use zepto_sdk::{
    About, Details, Error, Host, Open, PlanRequest, Plugin, Rest, Schedule, ScheduledMove,
};

const TABLE: u16 = 0;
const FIXED: u32 = PARTITION_PINNED | PARTITION_COPYING;
const SECOND: u64 = 1_000_000_000;

#[derive(Default)]
struct Strategy {
    node: String,
    symbols: Vec<String>,
}

impl Strategy {
    fn read(json: &str) -> Result<Self, Error> {
        if json.is_empty() {
            return Ok(Self::default());
        }
        let config: Value =
            serde_json::from_str(json).map_err(|error| Error::invalid(error.to_string()))?;
        let node = serde_json::from_value(config["node"].clone())
            .map_err(|_| Error::invalid("node must be the id of a node"))?;
        let symbols: Option<_> = serde_json::from_value(config["symbols"].clone())
            .map_err(|_| Error::invalid("symbols must be a list of names"))?;
        Ok(Self { node, symbols: symbols.unwrap_or_default() })
    }
}

impl Plugin for Strategy {
    const ABOUT: About = About::migration(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION"), "me");

    fn open(_: &Host, open: &Open<'_>) -> Result<Self, Error> {
        Self::read(open.config)
    }

    /// Replaces the settings, if all of the new ones are valid.
    fn config(&mut self, _: &Host, json: &str) -> Result<(), Error> {
        *self = Self::read(json)?;
        Ok(())
    }

    fn start(&mut self, _: &Host) -> Result<(), Error> {
        Ok(())
    }

    fn schedule(
        &mut self,
        host: &Host,
        request: &PlanRequest<'_>,
        _: &Details<'_>,
    ) -> Result<Schedule, Error> {
        let plan =
            Schedule { index: request.index, ask_again_ns: 60 * SECOND, ..Schedule::default() };
        let Some((to, node)) = (0..).zip(&request.nodes).find(|(_, node)| node.id == self.node)
        else {
            return Ok(Schedule { why: "its node is no member".into(), ..plan });
        };
        let mut wanted = BTreeSet::new();
        for symbol in &self.symbols {
            // A symbol that the cluster does not know yet has no partition.
            wanted.extend(host.partition_of(TABLE, symbol)?);
        }
        let moves = request
            .partitions
            .iter()
            .filter(|one| wanted.contains(&one.id))
            // A move to the owner says that the partition stays.
            .filter(|one| one.owner == to || (node.state == NODE_ACTIVE && one.flags & FIXED == 0))
            .map(|one| ScheduledMove {
                partition: one.id,
                from: one.owner,
                to,
                ..Default::default()
            })
            .take(request.max_moves as usize)
            .collect();
        Ok(Schedule { moves, why: "the symbols belong on one node".into(), ..plan })
    }

    fn rest(&self) -> Rest {
        Rest::Balanced
    }
}

zepto_sdk::export!(Strategy);
