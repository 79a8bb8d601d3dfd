//! The runtime contract, durability under disk faults, and requests under node faults.

pub(crate) mod contract;
pub(crate) mod journal;
pub(crate) mod node_crash;
