//! The runtime contract, durability under disk faults, and requests under node faults.

pub(crate) mod contract;
pub(crate) mod journal;
pub(crate) mod node_crash;

#[cfg(test)]
use crate::manual::{Names, claims};

#[cfg(test)]
pub(crate) const INVARIANT_NAMES: &[Names] = &[claims(&[journal::INVARIANTS])];
