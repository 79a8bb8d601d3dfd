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
//! | `request.rs`, `answer.rs` | conversion of requests and responses |
//! | `refusal.rs` | error classification |
//! | `renewed.rs` | a shared client and its token |
//! | `watch.rs` | a watch on one stream |

mod answer;
mod cluster;
mod refusal;
mod renewed;
mod request;
mod watch;
mod wire;

pub use cluster::{EtcdCluster, EtcdTls};
pub(super) use wire::connect;
