//! The key-value store and its engines.
//!
//! The `outages` and `rolling_restart` scenarios also run the clients of `coordination`.

pub(crate) mod models;
pub(crate) mod reference;
pub(crate) mod scenarios;
pub(crate) mod specimens;
pub(crate) mod workload;
