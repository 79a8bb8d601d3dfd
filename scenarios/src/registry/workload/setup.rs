//! The registry settings of a run.

use std::time::Duration;

use steadfast::process::Node;
use steadfast::registry::backend::SharedHost;
use steadfast::registry::consistent::ConsistentConfig;
use steadfast::registry::replicated::{OnConflict, ReplicatedConfig};
use steadfast::registry::{
    BackendConfig, FailOver, Local, MemoryOptions, MonitorConfig, RegistryConfig,
};

use super::exerciser::SCOPES;
use crate::common::Rng;

/// Name of the registry in every scenario.
pub(crate) const NAMES: &str = "names";
/// The scope of the clients' private names, which is never cleared.
pub(crate) const SERVICES: &str = "services";
/// The exerciser's scope of groups, which is never cleared either.
pub(crate) const GROUPS: &str = SCOPES[1].0;

/// Time for which the names of an unreachable node stay in the store.
const TTL: Duration = Duration::from_secs(3);

/// The registry settings of a run. They are generated from the seed and identical on all
/// nodes.
#[derive(Clone, Copy)]
pub(crate) struct Setup {
    /// The number of partitions of a node-local backend. One selects the `memory` backend.
    pub(super) partitions: usize,
    /// Whether only the holder may modify an entry.
    pub(super) owner_only: bool,
    /// The indexed metadata fields.
    indexed: &'static [&'static str],
    /// Whether the loser of a conflict keeps running without the name.
    pub(super) keeps_losers: bool,
    /// Queue capacity of each subscription, in configured registries.
    watch_capacity: usize,
    /// Whether replication uses small batches and a short change log.
    small_batches: bool,
}

impl Setup {
    /// Generates the setup for a seed.
    pub(super) fn generate(seed: u64) -> Self {
        let mut rng = Rng::new(seed, "registry");
        Self {
            partitions: rng.one_of(&[1, 1, 2, 3, 8]),
            owner_only: rng.chance(0.3),
            indexed: rng.one_of(&[&[][..], &["x"], &["y", "x"]]),
            keeps_losers: rng.chance(0.5),
            watch_capacity: rng.one_of(&[2, 4, 16, 1_024]),
            small_batches: rng.chance(0.4),
        }
    }

    pub(super) fn registry(self) -> RegistryConfig {
        let config = RegistryConfig::new().watch_capacity(self.watch_capacity);
        if self.owner_only {
            config.owner_only()
        } else {
            config
        }
    }

    /// Returns a monitor that replaces an unhealthy backend with the local one.
    pub(super) fn monitor(self) -> MonitorConfig {
        let to = match self.partitions {
            1 => BackendConfig::memory(),
            count => BackendConfig::partitioned(count),
        };
        let monitor = MonitorConfig::new().interval_ms(100).threshold(2);
        monitor.fail_over(FailOver::to(to))
    }

    /// Creates the local backend that the setup selects.
    pub(crate) fn local(self, node: &Node, host: SharedHost) -> Local {
        let mut options = MemoryOptions::new();
        for field in self.indexed {
            options = options.indexed(*field);
        }
        if self.owner_only {
            options = options.owner_only();
        }
        match self.partitions {
            1 => Local::memory(host, node.runtime(), options),
            count => Local::partitioned(host, node.runtime(), options, count),
        }
    }

    pub(crate) fn replicated(self) -> ReplicatedConfig {
        let mut config = ReplicatedConfig::default()
            .sync_timing(Duration::from_millis(500), Duration::from_millis(500))
            .owner_only(self.owner_only);
        for field in self.indexed {
            config = config.index(*field);
        }
        if self.small_batches {
            config = config.log(6, 1_000);
            config.apply_batch_max = 3;
            config.pending_max = 4;
            config.pulls_max = 1;
        }
        if self.keeps_losers {
            config = config.on_conflict(OnConflict::Tell);
        }
        config
    }

    pub(super) fn consistent(self) -> ConsistentConfig {
        let mut config = ConsistentConfig::default().ttl(TTL);
        config.owner_only = self.owner_only;
        config.indexes = self.indexed.iter().map(|field| (*field).into()).collect();
        config
    }
}
