//! The engine backed by an etcd cluster.
//!
//! The engine runs no process: every call is a request to one endpoint, and a watch is
//! driven by the task that polls it. All requests go through the [`Wire`] trait, so the
//! engine can also run against a simulated server.
//!
//! | file | contents |
//! |---|---|
//! | `wire.rs` | the trait for requests to a cluster |
//! | `store.rs` | the public constructor and its options |
//! | `engine.rs` | endpoint selection and retries |
//! | `operations.rs` | the operations |
//! | `watch.rs` | watches that reconnect |
//! | `probes.rs` | probes of the members that serve watches |
//! | `revisions.rs` | detection of a restore from a snapshot |
//! | `client/` | the client of a real cluster (feature `etcd`) |
//!
//! # Why `etcd-client`, behind a trait
//!
//! `etcd-client` is widely used and maintained. It needs gRPC, tokio tasks and `protoc` at
//! build time, so it is behind the `etcd` feature, and only `client/` uses it. Its load
//! balancing is not used because it hides which member received a request. The engine
//! selects endpoints, retries requests and reconnects watches itself, so that logic also
//! runs in simulations. An existing simulated client was rejected because it supports
//! neither watches nor compaction.
//!
//! `tonic` is a direct dependency only for its connect error, which proves that a request
//! was not applied.

#[cfg(feature = "etcd")]
mod client;
mod engine;
mod operations;
mod probes;
mod revisions;
mod store;
#[cfg(test)]
mod tests;
mod watch;
mod wire;

#[cfg(feature = "etcd")]
pub use client::{EtcdCluster, EtcdTls};
pub(crate) use engine::is_denial;
pub use store::{EtcdOptions, EtcdStore};
pub use wire::{Call, Wire, WireError, WireEvent, WireRefusal, WireWatch};
