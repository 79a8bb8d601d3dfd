//! Cluster membership and failure detection.
//!
//! The protocol is SWIM (Das et al. 2002, "Scalable Weakly-consistent Infection-style
//! Process Group Membership"), implemented by the `foca` crate on the runtime's network,
//! clock and entropy. Each node probes one random member per period, first directly and
//! then through other members. A member that does not respond is *suspected*, and declared
//! dead unless it refutes the suspicion in time. Updates are piggybacked on probes and
//! gossiped. `protocol.rs` describes the extensions to SWIM.
//!
//! ```
//! # use steadfast::membership::{Membership, MembershipConfig};
//! # use steadfast::runtime::{NodeId, Runtime};
//! # use steadfast::supervision::{Strategy, SupervisorSpec};
//! # fn example<R: Runtime>(runtime: &R) -> Result<(), Box<dyn std::error::Error>> {
//! let config = MembershipConfig::lan("shop").seeds([NodeId(1), NodeId(2)]);
//! let membership = Membership::new(runtime, config)?;
//! let top = SupervisorSpec::<R>::new(Strategy::OneForOne).child(membership.child_spec("membership"));
//! let changes = membership.subscribe();
//! # drop((top, changes));
//! # Ok(())
//! # }
//! ```
//!
//! # Guarantees and limitations
//!
//! - A view can be wrong. A live member may be declared dead if enough consecutive messages
//!   are lost, and nodes may disagree temporarily. Do not base safety on membership alone;
//!   use a lease or a quorum.
//! - A node wrongly declared dead rejoins automatically under the same incarnation. The
//!   cluster likewise heals after any partition shorter than
//!   [`forget_after`](MembershipConfig::forget_after).
//! - A restarted node immediately replaces its previous incarnation and is unaffected by
//!   updates about it. An observer receives [`Up`](MemberChange::Up) for an older
//!   incarnation than one it has seen only if the older one is running and the later one is
//!   gone: after a clock was set back, or when two nodes shared an ID. This is reported as
//!   an incident.
//! - A graceful leave is distinguished from a failure.
//! - The number of messages that a node sends is independent of the cluster size. An idle
//!   node sends about two per probe period (a probe and an acknowledgement) and two per
//!   announce period. Pending updates add
//!   [`gossip_fanout`](MembershipConfig::gossip_fanout) per gossip period. The rate never
//!   exceeds [`sends_per_second_max`](MembershipConfig::sends_per_second_max).
//! - Malformed messages, and messages of another cluster or version, are counted and
//!   dropped.
//!
//! | contents | file |
//! |---|---|
//! | configuration | `config.rs` |
//! | the handle, its shared state, and the driver | `handle.rs`, `hub.rs`, `driver.rs` |
//! | the protocol and its timers | `protocol.rs`, `alarms.rs`, `graceful_leave.rs`, `outbox.rs`, `rate_limiter.rs` |
//! | identities and the member list | `peer.rs`, `identity.rs`, `roster.rs` |
//! | the wire format | `envelope.rs`, `packet.rs`, `codec.rs` |
//! | subscriptions | `subscription.rs` |
//! | counters and error reporting | `counts.rs`, `report_once.rs`, `error.rs` |

mod alarms;
mod codec;
mod config;
mod counts;
mod driver;
mod envelope;
mod error;
mod graceful_leave;
mod handle;
mod hub;
mod identity;
mod outbox;
mod packet;
mod peer;
mod protocol;
#[cfg(test)]
mod protocol_tests;
mod rate_limiter;
mod report_once;
mod rng;
mod roster;
mod subscription;

pub use crate::types::Member;
pub use config::MembershipConfig;
pub use counts::MembershipCounts;
pub use error::{
    ConfigError as MembershipConfigError, JoinError, LeaveError, MembershipError, ProtocolError,
};
pub use handle::Membership;
pub use peer::{Peer, PeerState};
pub use subscription::{MemberChange, Subscription as MembershipSubscription};

/// Renamed to [`MembershipSubscription`].
#[deprecated(note = "renamed to `MembershipSubscription`")]
pub type Subscription<R> = MembershipSubscription<R>;

/// Renamed to [`MembershipConfigError`]. A deprecated alias would hide its variants from imports.
#[doc(no_inline)]
pub use self::MembershipConfigError as ConfigError;
