//! Cluster scenarios under random faults, one per module.

pub(crate) mod remote_messaging;
pub(crate) mod supervisor;
