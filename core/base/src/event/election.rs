//! Election events.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::label::Label;
use crate::types::{FencingToken, LeaseId, LossCause, Revision};

/// A state change of a candidate or leader, or an observer's view of an election.
///
/// `election` is the election's name. A term is the token of the leader's queue entry, so
/// the terms of an election strictly increase. A session leads from `Elected` or `Resumed`
/// until `Resigned` or `Lost`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ElectionEvent {
    /// A session became a candidate.
    Campaigned {
        /// The election.
        election: Label,
        /// The candidate.
        session: LeaseId,
        /// The term that it would lead.
        term: FencingToken,
        /// The number of candidates ahead of it.
        ahead: u64,
    },
    /// A candidate became the leader.
    Elected {
        /// The election.
        election: Label,
        /// The leader.
        session: LeaseId,
        /// The leader's term.
        term: FencingToken,
        /// The duration of the campaign.
        waited: Duration,
    },
    /// A leader resumed its leadership under another session.
    Resumed {
        /// The election.
        election: Label,
        /// The leader.
        session: LeaseId,
        /// The term, which is unchanged.
        term: FencingToken,
    },
    /// The leader replaced its published value.
    Proclaimed {
        /// The election.
        election: Label,
        /// The leader.
        session: LeaseId,
        /// The leader's term.
        term: FencingToken,
    },
    /// A campaign failed.
    Refused {
        /// The election.
        election: Label,
        /// The candidate.
        session: LeaseId,
        /// The reason.
        why: Label,
    },
    /// A candidacy or an abandoned leadership is being withdrawn in the background.
    Withdrawn {
        /// The election.
        election: Label,
        /// The candidate.
        session: LeaseId,
        /// The term, if a queue entry is known to exist.
        term: Option<FencingToken>,
    },
    /// The leader resigned. Emitted before the request to remove its queue entry is sent to
    /// the store.
    Resigned {
        /// The election.
        election: Label,
        /// The former leader.
        session: LeaseId,
        /// The leader's term.
        term: FencingToken,
        /// The duration of the leadership.
        led: Duration,
    },
    /// The leader lost its leadership without resigning.
    Lost {
        /// The election.
        election: Label,
        /// The former leader.
        session: LeaseId,
        /// The leader's term.
        term: FencingToken,
        /// The duration of the leadership.
        led: Duration,
        /// The reason.
        cause: LossCause,
    },
    /// The store confirmed the removal of a candidate's or leader's queue entry.
    Removed {
        /// The election.
        election: Label,
        /// The session that owned the entry.
        session: LeaseId,
        /// The term, if it was known.
        term: Option<FencingToken>,
    },
    /// An observer sees a leader, or that there is none.
    Observed {
        /// The election.
        election: Label,
        /// The observer's number on its node.
        observer: u64,
        /// The term, or `None` if there is no leader.
        term: Option<FencingToken>,
        /// The store revision of the observation.
        revision: Revision,
    },
}
