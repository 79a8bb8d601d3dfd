//! Random options, with which valid calls succeed unless there is a fault.

use std::panic::resume_unwind;

use steadfast::process::ProcessId;
use steadfast::registry::replicated::{OnConflict, ReplicatedConfig, Resolver};
use steadfast::registry::{BackendConfig, MonitorConfig, RegistryConfig};

use super::domain::{Domain, FIELDS, SCOPES};
use crate::common::Rng;
use crate::common::model::ms;

/// Returns the options that all backends have, and the exerciser's scopes.
pub(crate) fn common(rng: &mut Rng) -> RegistryConfig {
    let mut config = RegistryConfig::new().watch_capacity(rng.one_of(&[1, 2, 5, 20, 1_024]));
    config.owner_only = rng.chance(0.3);
    config.scopes = SCOPES.map(|(scope, keys)| (scope.into(), keys)).into();
    let indexed = FIELDS.into_iter().filter(|_| rng.chance(0.6));
    config.indexes = indexed.map(Into::into).collect();
    let monitor = MonitorConfig::new()
        .threshold(rng.one_of(&[1, 3]))
        .latency_max_ms(rng.one_of(&[1, 1_000]));
    config.monitor = rng.chance(0.3).then_some(monitor);
    config
}

pub(crate) fn local(rng: &mut Rng) -> BackendConfig {
    match rng.one_of(&[0, 0, 1, 2, 5, 64]) {
        0 => BackendConfig::memory(),
        partitions => BackendConfig::partitioned(partitions),
    }
}

pub(crate) fn replicated(domain: &Domain, rng: &mut Rng) -> ReplicatedConfig {
    let mut config = ReplicatedConfig::default()
        .sync_timing(ms(rng.one_of(&[300, 500])), ms(rng.one_of(&[100, 500])))
        .log(
            rng.one_of(&[1, 4, 16, 16_384]),
            rng.one_of(&[500, 1 << 22, 1 << 22]),
        )
        .on_conflict(rng.one_of(&[OnConflict::Exit, OnConflict::Tell]));
    config.sync_fanout = rng.one_of(&[2, 4]);
    config.push_delay = ms(rng.one_of(&[0, 2, 20]));
    config.pulls_max = rng.one_of(&[1, 16]);
    // A pull that overflows the buffer is repeated only after `answer_limit`.
    config.pending_max = rng.one_of(&[config.log_steps_max, 4_096]);
    config.apply_batch_max = rng.one_of(&[1, 2, 5, 256]);
    config.lag_max = ms(rng.one_of(&[1_000, 10_000]));
    config.resolver = domain.has_resolver.then(|| {
        Resolver::new(|claim| {
            rank(claim.process).unwrap_or_else(|| resume_unwind(Box::new("injected panic")))
        })
    });
    config
}

/// Returns the rank of a process's claims, or `None` if the resolver panics on them.
pub(super) const fn rank(process: ProcessId) -> Option<u64> {
    (process.local % 3).checked_sub(1)
}
