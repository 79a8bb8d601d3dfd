//! The mode of a host under one lease, as a state machine. Performs no I/O.
//!
//! A host that leaves must not end while a record names it, because other hosts would count that
//! child as lost. Any node can assign it an actor until its key accepts no child types. So it first
//! *withdraws* that offer, then finds the children that it owns as of that write, and ends
//! once it has released them all.
//!
//! A host that leaves only because its view lags serves again as soon as the view has caught up.
//! Otherwise one slow handover would keep all its child types unavailable.

use std::fmt;
use std::time::Duration;

use crate::runtime::Timestamp;
use crate::store::Revision;

/// The least time for which a stopping node waits for the store to confirm a handover.
const ABANDON_MIN: Duration = Duration::from_secs(5);
/// The time for which a host without a known child waits for the store. Without a quorum, a longer
/// wait would only delay the stop.
const LINGER: Duration = Duration::from_millis(1_500);

/// The reason why a host hands over all its children.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Cause {
    /// Its view of the store has stopped advancing.
    Lag,
    /// The host keeps its lease for further rounds; see `closing.rs`.
    Round {
        number: u32,
        is_complete: bool,
    },
    Suspension,
    Exit,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Leaving {
    cause: Cause,
    progress_at: Timestamp,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, strum_macros::IntoStaticStr)]
pub(super) enum Mode {
    Serving,
    /// Handovers have begun, but the store may still assign children to this host.
    Withdrawing(Leaving),
    /// No other node has assigned it a child since this revision.
    Emptying(Leaving, Revision),
    /// It owns no child. Contains the cause of its leaving.
    Ended(Cause),
    /// Its lease has ended, or the store has confirmed nothing for too long. It kills what remains.
    Abandoned(Option<Cause>),
}

/// The inputs of [`Mode::step`].
pub(super) struct Facts {
    pub(super) now: Timestamp,
    pub(super) stop_limit: Duration,
    /// The revision of the host's key, if that is known to accept no child types.
    pub(super) withdrawn_at: Option<Revision>,
    /// The revision as of which the host has considered every record that names it.
    pub(super) known_at: Revision,
    /// The revision of the watch, unless that is known to be behind.
    pub(super) followed_at: Option<Revision>,
    /// Whether it has a child to consider, a child that it owns, or a write in doubt.
    pub(super) has_children: bool,
    /// Whether it has an instance, an exit to record or messages, from before the current round.
    pub(super) has_work: bool,
    /// Whether its node was removed from the cluster.
    pub(super) is_removed: bool,
}

impl Mode {
    pub(super) const fn cause(&self) -> Option<&Cause> {
        match self {
            Self::Serving => None,
            Self::Withdrawing(leaving) | Self::Emptying(leaving, _) => Some(&leaving.cause),
            Self::Ended(cause) => Some(cause),
            Self::Abandoned(cause) => cause.as_ref(),
        }
    }

    pub(super) const fn is_over(&self) -> bool {
        matches!(self, Self::Ended(_) | Self::Abandoned(_))
    }

    /// Returns the current round, if the host takes rounds.
    pub(super) const fn round(&self) -> Option<u32> {
        match self.cause() {
            Some(Cause::Round { number, .. }) => Some(*number),
            _ => None,
        }
    }

    /// Returns the current round, if the host has completed it.
    pub(super) const fn completed_round(&self) -> Option<u32> {
        match self.cause() {
            Some(Cause::Round {
                number,
                is_complete: true,
            }) => Some(*number),
            _ => None,
        }
    }

    /// Returns `true` if the host may own children that it does not know.
    pub(super) fn needs_scan(&self, known_at: Revision) -> bool {
        matches!(self, Self::Emptying(_, withdrawn_at) if known_at < *withdrawn_at)
    }

    /// Begins to hand over all children, and returns `true` if that changes the cause. A lag replaces
    /// no other cause, and none replaces an exit.
    pub(super) fn leave(&mut self, cause: Cause, now: Timestamp) -> bool {
        let next = Leaving {
            cause,
            progress_at: now,
        };
        match self {
            Self::Serving => *self = Self::Withdrawing(next),
            Self::Withdrawing(leaving) | Self::Emptying(leaving, _)
                if next.cause != Cause::Lag && leaving.cause != Cause::Exit =>
            {
                *leaving = next;
            }
            Self::Withdrawing(_) | Self::Emptying(..) | Self::Ended(_) | Self::Abandoned(_) => {
                return false;
            }
        }
        true
    }

    pub(super) fn abandon(&mut self) {
        *self = Self::Abandoned(self.cause().cloned());
    }

    /// Postpones the time at which the host gives up.
    pub(super) const fn record_progress(&mut self, now: Timestamp) {
        if let Self::Withdrawing(leaving) | Self::Emptying(leaving, _) = self {
            leaving.progress_at = now;
        }
    }

    /// Takes the transitions that the facts allow, and returns the time of the next step.
    pub(super) fn step(&mut self, facts: &Facts) -> Timestamp {
        if let Self::Withdrawing(leaving) = &*self
            && let Some(at) = facts.withdrawn_at
        {
            *self = Self::Emptying(leaving.clone(), at);
        }
        if let Self::Emptying(leaving, at) = self
            && leaving.cause == Cause::Lag
            // The view has caught up only once it includes this host's own withdrawal.
            && facts.followed_at >= Some(*at)
        {
            *self = Self::Serving;
            return facts.now;
        }
        // Until the host knows all records as of its withdrawal, one of them may still name it.
        let is_empty =
            !facts.has_children && matches!(self, Self::Emptying(_, at) if facts.known_at >= *at);
        let (Self::Withdrawing(leaving) | Self::Emptying(leaving, _)) = self else {
            return Timestamp::MAX;
        };
        let stop_limit = facts.stop_limit.max(ABANDON_MIN);
        let limit = match &mut leaving.cause {
            // A round needs no store, so that an idle node without a quorum stops at once.
            Cause::Round { is_complete, .. } if *is_complete || !facts.has_work => {
                *is_complete = true;
                return Timestamp::MAX;
            }
            Cause::Round { .. } => stop_limit,
            cause if is_empty => {
                *self = Self::Ended(cause.clone());
                return Timestamp::MAX;
            }
            // A removed node cannot withdraw its offer, so a wait would only delay its stop.
            Cause::Exit if facts.is_removed && !facts.has_children => Duration::ZERO,
            _ if !facts.has_children => LINGER,
            // The node keeps running, so only the end of the lease makes it give up a state.
            Cause::Lag | Cause::Suspension if facts.has_work => Duration::MAX,
            Cause::Lag | Cause::Suspension | Cause::Exit => stop_limit,
        };
        let abandon_at = leaving.progress_at + limit;
        if facts.now >= abandon_at {
            self.abandon();
        }
        abandon_at
    }
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Serving => "accepts children",
            Self::Withdrawing(_) => "withdraws its offer",
            Self::Emptying(..) => "accepts no more children",
            Self::Ended(_) => "has handed over all children",
            Self::Abandoned(_) => "abandons its lease",
        })?;
        match self.cause() {
            None => Ok(()),
            Some(Cause::Lag) => f.write_str(", because its view of the store is not advancing"),
            Some(Cause::Round { number, .. }) => write!(f, ", in round {number} of its handovers"),
            Some(Cause::Suspension) => f.write_str(", because the cluster is suspended"),
            Some(Cause::Exit) => f.write_str(", because its node stops"),
        }
    }
}
