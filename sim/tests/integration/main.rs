//! Tests of the simulator through its public API.

mod etcd_store;
mod examples;
mod reports;
