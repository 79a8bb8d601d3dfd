//! Cluster membership and failure detection.
//!
//! The protocol is SWIM (Das et al. 2002, "Scalable Weakly-consistent Infection-style
//! Process Group Membership"), implemented by the `foca` crate on the runtime's network,
//! clock and entropy. Each node probes one random member per period, first directly and
//! then through other members. A member that does not respond is *suspected*, and declared
//! dead unless it refutes the suspicion in time. Updates are piggybacked on probes and
//! gossiped. `protocol/swim.rs` describes the extensions to SWIM.
//!
//! ```
//! # use steadfast::membership::{Membership, MembershipConfig};
//! # use steadfast::runtime::{NodeId, Runtime};
//! # use steadfast::supervision::{Strategy, SupervisorSpec};
//! # fn example<R: Runtime>(runtime: &R) -> Result<(), Box<dyn std::error::Error>> {
//! let config = MembershipConfig::lan("shop").seeds([NodeId(1), NodeId(2)]);
//! let membership = Membership::new(runtime, config)?;
//! let top = SupervisorSpec::new(Strategy::OneForOne).child(membership.child_spec("membership"));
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
//! | file | contents |
//! |---|---|
//! | `handle.rs`, `subscription.rs`, `config.rs`, `error.rs` | the public API |
//! | `hub.rs`, `roster.rs` | the state shared with the driver; the member list |
//! | `driver.rs`, `outbox.rs`, `report_once.rs` | the driver process, its rate limit and its incident reports |
//! | `protocol/` | the state machines |
//! | `wire/` | identities and the wire format |

mod config;
mod driver;
mod error;
mod handle;
mod hub;
mod outbox;
mod protocol;
mod report_once;
mod roster;
mod subscription;
mod wire;

pub use crate::types::Member;
pub use config::MembershipConfig;
pub use error::{JoinError, LeaveError, MembershipConfigError, MembershipError, ProtocolError};
pub use handle::Membership;
pub use hub::MembershipCounts;
pub use roster::{Peer, PeerState};
pub use subscription::{MemberChange, MembershipSubscription};
#[cfg(fuzzing)]
pub(crate) use wire::Packet;
pub(crate) use wire::{ENVELOPE_LEN, Envelope, OpenError};
