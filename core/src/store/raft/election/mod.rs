//! Starting elections and giving up leadership. `replication/ballot.rs` counts the votes.
//!
//! | file | contents |
//! |---|---|
//! | `pre_vote.rs` | the election timer and pre-vote |
//! | `transfer.rs` | leadership transfer, and the choice of its target |
//! | `departure.rs` | the quorum that remains after a stop, and the transfer before it |
//! | `check_quorum.rs` | silencing a leader without a quorum |

mod check_quorum;
mod departure;
pub(super) mod pre_vote;
pub(super) mod transfer;

pub(super) use check_quorum::CheckQuorum;
pub(super) use departure::{Responders, probe_voters, step_down};
pub(super) use pre_vote::{Voter, probe};
pub use transfer::TransferError;
pub(super) use transfer::{most_advanced, transfer};
