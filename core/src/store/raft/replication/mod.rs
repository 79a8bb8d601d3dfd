//! The requests that openraft sends, and the state that they need.
//!
//! | file | contents |
//! |---|---|
//! | `network.rs` | openraft's network trait: appends, heartbeats and votes |
//! | `snapshot_sender.rs` | sending a snapshot |
//! | `followers.rs` | a leader's knowledge of its followers |
//! | `ballot.rs` | counting votes when a voter may have lost entries |
//! | `disk_delay.rs` | the time by which slow disks extend an election |
//! | `leadership.rs` | leader hints, and transfers in progress |

mod ballot;
mod disk_delay;
mod followers;
mod leadership;
mod network;
mod snapshot_sender;

pub(super) use ballot::{Ballot, Grants, is_safe};
pub(super) use disk_delay::DiskDelay;
pub(super) use followers::Followers;
pub(super) use leadership::{Leadership, TransferGuard};
pub(super) use network::Peers;
pub(super) use snapshot_sender::SnapshotTransfer;
