//! Starting elections and giving up leadership. `replication/ballot.rs` counts the votes.
//!
//! | file | contents |
//! |---|---|
//! | `pre_vote.rs` | the election timer and pre-vote |
//! | `transfer.rs` | leadership transfer |
//! | `check_quorum.rs` | silencing a leader without a quorum |

mod check_quorum;
pub(super) mod pre_vote;
pub(super) mod transfer;

pub(super) use check_quorum::CheckQuorum;
pub(super) use pre_vote::{Voter, probe};
pub use transfer::TransferError;
pub(super) use transfer::transfer;
