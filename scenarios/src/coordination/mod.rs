//! Locks, elections, counters, consensus and barriers over a store.

pub(crate) mod models;
pub(crate) mod scenarios;
pub(crate) mod specimens;
pub(crate) mod workload;
