//! The backend `replicated`: available on every side of a network partition, and eventually
//! consistent after it.
//!
//! | file | contents |
//! |---|---|
//! | `config.rs`, `error.rs` | the configuration; errors and drop counters |
//! | `row.rs`, `log.rs`, `holdings.rs`, `meta.rs` | the rows of an owner and its numbered changes; registry-wide values |
//! | `view.rs`, `conflict.rs` | the view for readers; conflict resolution |
//! | `replica.rs`, `effect.rs` | the state machine (no I/O): local requests, incremental bulk changes |
//! | `protocol.rs`, `responses.rs`, `peer.rs`, `snapshot.rs`, `wire.rs` | membership, propagation of changes, anti-entropy, snapshots, messages |
//! | `first_sync.rs` | the wait of a starting node for the names of its peers |
//! | `inspection.rs` | statistics, audits, export and import |
//! | `shared_replica.rs`, `backend.rs` | the replica behind its lock, and the `Backend` implementation |
//! | `driver.rs`, `feed.rs` | the process that sends and receives, and its source of membership |

mod backend;
mod config;
mod conflict;
mod driver;
mod effect;
mod error;
mod feed;
mod first_sync;
mod holdings;
mod inspection;
mod log;
mod meta;
mod peer;
mod protocol;
mod replica;
mod responses;
mod row;
mod shared_replica;
mod snapshot;
#[cfg(test)]
mod tests;
mod view;
mod wire;

pub use super::data::Stamp;
pub use config::{OnConflict, ReplicatedConfig, ReplicatedConfigError};
pub use conflict::{Claim, Resolver};
pub use error::{ReplicationCounts, ReplicationError};
pub use feed::{ManualFeed, ManualReader, MemberFeed, MemberUpdate};
pub use inspection::PeerStats;
pub use row::Origin;
pub use shared_replica::Replicated;
pub(super) use shared_replica::clustered;
#[cfg(fuzzing)]
pub(crate) use wire::Codec;
