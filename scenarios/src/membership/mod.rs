//! Cluster membership and failure detection.

pub(crate) mod models;
pub(crate) mod scenarios;
pub(crate) mod specimens;
