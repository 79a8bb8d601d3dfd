//! The client for a real etcd cluster, built on `etcd-client` (feature `etcd`).
//!
//! That crate manages its own connections and tasks, which run on the production runtime's
//! executor and stop with the store. It cannot be simulated, so this module only translates
//! requests and responses.
//!
//! | file | contents |
//! |---|---|
//! | `cluster.rs` | endpoints, credentials and TLS |
//! | `wire.rs` | connections and calls |
//! | `request.rs`, `response.rs` | conversion of requests and responses |
//! | `errors.rs` | error classification |
//! | `login.rs` | the login that a connection's requests share |
//! | `watch.rs` | a watch on one stream |
//! | `progress.rs` | progress requests of watches |

mod cluster;
mod errors;
mod login;
mod progress;
mod request;
mod response;
mod watch;
mod wire;

pub use cluster::{EtcdCluster, EtcdTls};
pub(super) use wire::connect;
