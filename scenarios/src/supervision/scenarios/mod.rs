//! Supervision scenarios under random faults.

pub(crate) mod boot;
pub(crate) mod flapping;
pub(crate) mod ownership;
pub(crate) mod programs;
pub(crate) mod supervisors;

#[cfg(test)]
use crate::manual::{Names, claims};

#[cfg(test)]
pub(crate) const INVARIANT_NAMES: &[Names] = &[
    Names::new("bystanders", "fault isolation", &[flapping::INVARIANTS]),
    claims(&[boot::INVARIANTS]),
];
