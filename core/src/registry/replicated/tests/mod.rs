//! Tests of replicas without a runtime: the test drives every message, tick and membership
//! update.

mod anti_entropy;
mod conflicts;
mod joins;
mod model;
mod network;
mod partitions;
mod requests;
