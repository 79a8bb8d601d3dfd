//! The backend `replicated`: available on every side of a network partition, and eventually
//! consistent after it.
//!
//! | file | contents |
//! |---|---|
//! | `row.rs`, `origin.rs`, `log.rs`, `holdings.rs` | the rows of an owner, and its numbered changes |
//! | `view.rs`, `conflict.rs` | the view for readers; conflict resolution |
//! | `replica.rs` | the replica state machine (no I/O): local requests, incremental bulk changes |
//! | `peers.rs`, `peer.rs`, `snapshot.rs`, `moves.rs` | members, their changes, anti-entropy, snapshots |
//! | `meta.rs`, `inspection.rs` | registry-wide values; reports, export and import |
//! | `store.rs`, `backend.rs` | the locked replica, and the `Backend` implementation |
//! | `driver.rs`, `feed.rs`, `wire.rs`, `effect.rs`, `error.rs`, `counts.rs` | the process that sends and receives |
//! | `clustered.rs` | the backend built from a configuration, with its own membership |

mod backend;
mod clustered;
mod config;
mod conflict;
mod counts;
mod driver;
mod effect;
mod error;
mod feed;
mod holdings;
mod inspection;
mod log;
mod meta;
mod moves;
mod origin;
mod peer;
mod peers;
mod replica;
mod row;
mod snapshot;
mod store;
#[cfg(test)]
mod tests;
mod view;
mod wire;

pub use super::stamp::Stamp;
pub(super) use clustered::clustered;
pub use config::{OnConflict, ReplicatedConfig, ReplicatedConfigError};
pub use conflict::{Claim, Resolver};
pub use counts::ReplicationCounts;
pub use error::ReplicationError;
pub use feed::{ManualFeed, ManualReader, MemberFeed, MemberUpdate};
pub use inspection::PeerStats;
pub use origin::Origin;
pub use store::Replicated;

/// Renamed to [`MemberUpdate`]. A deprecated alias would hide its variants from imports.
#[doc(no_inline)]
pub use self::MemberUpdate as MemberNews;
