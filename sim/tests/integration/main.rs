//! Tests of the simulator through its public API.

mod actor_reports;
mod etcd_store;
mod examples;
mod reports;
