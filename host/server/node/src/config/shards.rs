//! The number of shards of a node.

use super::{Config, ConfigError, value};
use zepto_core::limits::SHARDS_MAX;

/// The most shards that a node chooses. Each has an equal part of the memory, and all ticks of a
/// symbol must fit into one part.
const CHOSEN_MAX: u64 = 4;
/// Cores for each chosen shard. The rest is for producers, queries and the network.
const CORES_EACH: u64 = 2;
/// Least memory of a chosen shard.
const BYTES_EACH: u64 = 512 << 20;
/// Least partitions of the cluster for each chosen shard, so that the shards fill evenly.
const PARTITIONS_EACH: u64 = 64;

impl Config {
    /// The number of shards: as configured, one for each of `cores`, or what suits this process.
    /// The last depends on CPU affinity and quota, which may change, so a node asks once and sets
    /// `shards`.
    pub fn shard_count(&self) -> u16 {
        self.shards.unwrap_or_else(|| match &self.cores {
            Some(cores) => cores.numbers().len() as u16,
            // The cores belong to the program that embeds the node.
            None if !self.chooses_shards() => 1,
            None => self.shards_for(std::thread::available_parallelism().map_or(1, usize::from)),
        })
    }

    /// Whether the number of shards follows the machine.
    pub(crate) fn chooses_shards(&self) -> bool {
        self.shards.is_none() && self.cores.is_none() && !self.embedded && !self.polled
    }

    fn shards_for(&self, cores: usize) -> u16 {
        let bytes = self.retention.bytes.map_or(self.memory, |kept| kept.min(self.memory)).0;
        let partitions = 2u64.saturating_pow(self.cluster.partition_bits.into());
        let most = (cores as u64 / CORES_EACH).min(bytes / BYTES_EACH);
        1 << most.min(partitions / PARTITIONS_EACH).clamp(1, CHOSEN_MAX).ilog2()
    }

    pub(super) fn check_shards(&self) -> Result<(), ConfigError> {
        let is_allowed = |count: usize| count.is_power_of_two() && count <= SHARDS_MAX.into();
        let shards = self.shards.map(usize::from);
        value("shards", shards.is_none_or(is_allowed), || "1, 2, 4, 8 or 16".into())?;
        let Some(cores) = &self.cores else { return Ok(()) };
        value("cores", !self.polled, || {
            "a polled node has no threads for its shards; remove the key, and pin the thread that \
             polls"
                .into()
        })?;
        let count = cores.numbers().len();
        value("cores", is_allowed(count), || {
            format!("{count} are listed, and each runs one shard; list 1, 2, 4, 8 or 16")
        })?;
        let shards = shards.unwrap_or(count);
        value("cores", shards == count, || {
            format!(
                "each core of {cores} runs one shard, but `shards` is {shards}; remove `shards`"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(text: &str) -> Config {
        Config::parse(text).unwrap()
    }

    #[test]
    fn number_follows_cores_and_memory() {
        let chosen = |text| [1, 2, 3, 4, 7, 8, 128].map(|cores| config(text).shards_for(cores));
        assert_eq!(chosen("memory = '64GiB'"), [1, 1, 1, 2, 2, 4, 4]);
        assert_eq!(chosen(""), [1, 1, 1, 2, 2, 2, 2]);
        for small in ["memory = '1023MiB'", "retention.bytes = 1000", "cluster.partition_bits = 6"]
        {
            assert_eq!(chosen(small), [1; 7], "{small}");
        }
    }

    #[test]
    fn configured_number_comes_first() {
        assert_eq!(config("shards = 16").shard_count(), 16);
        assert_eq!(config("cores = '8-15'").shard_count(), 8);
        assert_eq!(Config { embedded: true, ..config("memory = '64GiB'") }.shard_count(), 1);
    }

    #[test]
    fn polled_node_has_no_cores() {
        let error = Config { polled: true, ..config("cores = '1'") }.check_shards().unwrap_err();
        assert!(error.to_string().contains("pin the thread that polls"), "{error}");
    }
}
