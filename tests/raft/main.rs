//! Tests of the replicated store: the store contract in simulation and over loopback, and
//! consensus under faults.

mod blocked_threads;
mod clusters;
mod contract;
mod crashes;
mod damage;
mod disks;
mod fixture;
mod joining;
mod limits;
mod members;
mod on_tokio;
mod roles;
mod stalls;
mod system;
mod transfers;
mod unfinished_changes;
