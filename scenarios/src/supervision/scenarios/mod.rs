//! Supervision scenarios under random faults, one per module.

pub(crate) mod boot;
pub(crate) mod flapping;
pub(crate) mod ownership;
pub(crate) mod processes;
pub(crate) mod restart_loop;
pub(crate) mod shutdown;
pub(crate) mod storm;
pub(crate) mod supervisors;
pub(crate) mod tasks;

#[cfg(test)]
use crate::manual::{Names, claims};

#[cfg(test)]
pub(crate) const INVARIANT_NAMES: &[Names] = &[
    Names::new("bystanders", "fault isolation", &[flapping::INVARIANTS]),
    claims(&[boot::INVARIANTS, processes::INVARIANTS, tasks::INVARIANTS]),
];
