//! A member and its liveness state.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::types::Member;

/// The liveness state of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum PeerState {
    /// The member is not suspected.
    Alive,
    /// The member failed a probe and has not yet refuted the suspicion. It is still a
    /// member.
    Suspect,
}

/// A member and its state in one node's view.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Peer {
    /// The member.
    pub member: Member,
    /// The member's liveness state.
    pub state: PeerState,
}

impl fmt::Display for PeerState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Alive => "alive",
            Self::Suspect => "suspect",
        })
    }
}
