//! Cluster membership, on simulated clusters and on tokio.

mod fixture;
mod handle;
mod incarnations;
mod lifecycle;
mod partitions;
mod traffic;
