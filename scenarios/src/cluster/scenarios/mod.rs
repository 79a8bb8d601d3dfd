//! Cluster scenarios under random faults, one per module.

pub(crate) mod remote_messaging;
pub(crate) mod supervisor;

#[cfg(test)]
use crate::manual::{Names, claims};

#[cfg(test)]
pub(crate) const INVARIANT_NAMES: &[Names] = &[
    Names::new(
        "cluster_starts",
        "cluster child starts",
        &[supervisor::INVARIANTS],
    ),
    claims(&[remote_messaging::INVARIANTS, supervisor::claims::INVARIANTS]),
];
