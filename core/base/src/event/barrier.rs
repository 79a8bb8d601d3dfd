//! Barrier events.

use serde::{Deserialize, Serialize};

use crate::label::Label;
use crate::types::{LeaseId, Revision};

/// A state change of a barrier or a participant.
///
/// `barrier` is the barrier's name. A generation is identified by the store revision at
/// which it began, so the generations of a barrier strictly increase.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BarrierEvent {
    /// A barrier was set, and blocks its waiters.
    Held {
        /// The barrier.
        barrier: Label,
        /// The holder's session.
        session: LeaseId,
        /// The generation that begins.
        generation: Revision,
    },
    /// A barrier was lifted.
    Lifted {
        /// The barrier.
        barrier: Label,
        /// The generation that ends.
        generation: Revision,
    },
    /// A participant arrived and was counted.
    Arrived {
        /// The barrier.
        barrier: Label,
        /// The participant's session.
        session: LeaseId,
        /// The generation.
        generation: Revision,
        /// The number of participants that have arrived, including this one.
        arrived: u64,
        /// The number of participants expected.
        expected: u64,
    },
    /// A participant passed, because all participants arrived or the barrier was lifted.
    Passed {
        /// The barrier.
        barrier: Label,
        /// The participant's session.
        session: LeaseId,
        /// The generation that was awaited, or [`Revision::NONE`] if the barrier was not
        /// set.
        generation: Revision,
    },
    /// A participant left a double barrier that it had passed.
    Left {
        /// The barrier.
        barrier: Label,
        /// The participant's session.
        session: LeaseId,
        /// The generation.
        generation: Revision,
    },
    /// A participant withdrew after a timeout or cancellation, and is not counted.
    Withdrawn {
        /// The barrier.
        barrier: Label,
        /// The participant's session.
        session: LeaseId,
        /// The generation, if the participant is known to have been counted.
        generation: Option<Revision>,
    },
    /// A generation was reset before all participants arrived. Its waiters are notified.
    Reset {
        /// The barrier.
        barrier: Label,
        /// The generation that ends.
        generation: Revision,
    },
    /// A participant was rejected.
    Refused {
        /// The barrier.
        barrier: Label,
        /// The participant's session.
        session: LeaseId,
        /// The reason.
        why: Label,
    },
}
