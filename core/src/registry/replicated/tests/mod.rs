//! Tests of replicas without a runtime: the test drives every message, tick and membership
//! update.

mod coming;
mod conflicts;
mod model;
mod network;
mod requests;
mod stories;
mod syncing;
