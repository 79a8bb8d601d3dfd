//! The events emitted over the lifecycle of a request.

use std::time::Duration;

use crate::event::{BarrierEvent, CoordinationEvent, ElectionEvent, LockEvent};
use crate::label::Label;
use crate::store::{LeaseId, Revision};
use crate::types::{FencingToken, LockKind, LossCause};

/// The resource that a request acquires.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Resource {
    /// One or several locks of one kind.
    Locks(Vec<Label>, LockKind),
    Election(Label),
    Barrier(BarrierRole),
}

/// The events of one step, one for each name.
type Events = Vec<CoordinationEvent>;

impl Resource {
    /// Returns the names for display.
    pub(crate) fn name(&self) -> Label {
        match self {
            Self::Locks(names, _) => match names.as_slice() {
                [name] => name.clone(),
                names => names.join(", ").into(),
            },
            Self::Election(name) => name.clone(),
            Self::Barrier(role) => role.barrier().clone(),
        }
    }

    /// Builds one event per lock, or at most one for an election or barrier.
    fn each(
        &self,
        lock: impl Fn(Label, LockKind) -> LockEvent,
        election: impl FnOnce(Label) -> Option<ElectionEvent>,
        barrier: impl FnOnce(&BarrierRole) -> Option<BarrierEvent>,
    ) -> Events {
        match self {
            Self::Locks(names, kind) => {
                let events = names.iter().map(|name| lock(name.clone(), *kind));
                events.map(CoordinationEvent::Lock).collect()
            }
            Self::Election(name) => {
                let event = election(name.clone());
                event.map(CoordinationEvent::Election).into_iter().collect()
            }
            Self::Barrier(role) => {
                let event = barrier(role);
                event.map(CoordinationEvent::Barrier).into_iter().collect()
            }
        }
    }

    /// Returns the events for a new request. A candidacy emits its event only once it is
    /// queued.
    pub(crate) fn requested(&self, session: LeaseId) -> Events {
        self.each(
            |lock, kind| LockEvent::Requested {
                lock,
                kind,
                session,
            },
            |_| None,
            |_| None,
        )
    }

    /// Returns the events for a request that was queued behind `ahead` others.
    pub(crate) fn queued(&self, session: LeaseId, token: FencingToken, ahead: u64) -> Events {
        self.each(
            |lock, kind| LockEvent::Queued {
                lock,
                kind,
                session,
                token,
                ahead,
            },
            |election| {
                Some(ElectionEvent::Campaigned {
                    election,
                    session,
                    term: token,
                    ahead,
                })
            },
            |_| None,
        )
    }

    /// Returns the events for a granted request.
    pub(crate) fn granted(
        &self,
        session: LeaseId,
        token: FencingToken,
        waited: Duration,
        queue: u64,
    ) -> Events {
        self.each(
            |lock, kind| LockEvent::Granted {
                lock,
                kind,
                session,
                token,
                waited,
                queue,
            },
            |election| {
                Some(ElectionEvent::Elected {
                    election,
                    session,
                    term: token,
                    waited,
                })
            },
            |role| Some(role.granted(session, token)),
        )
    }

    /// Returns the events for a failed request.
    pub(crate) fn refused(&self, session: LeaseId, why: &Label) -> Events {
        self.each(
            |lock, kind| LockEvent::Refused {
                lock,
                kind,
                session,
                why: why.clone(),
            },
            |election| {
                Some(ElectionEvent::Refused {
                    election,
                    session,
                    why: why.clone(),
                })
            },
            |role| Some(role.refused(session, why)),
        )
    }

    /// Returns the events for a withdrawn request, whose entry, if any, is removed in the
    /// background.
    pub(crate) fn withdrawn(&self, session: LeaseId, token: Option<FencingToken>) -> Events {
        self.each(
            |lock, kind| LockEvent::Withdrawn {
                lock,
                kind,
                session,
                token,
            },
            |election| {
                Some(ElectionEvent::Withdrawn {
                    election,
                    session,
                    term: token,
                })
            },
            |role| Some(role.withdrawn(session, token)),
        )
    }

    /// Returns the events for a downgrade from write lock to read lock.
    pub(crate) fn downgraded(&self, session: LeaseId, token: FencingToken) -> Events {
        self.each(
            |lock, kind| LockEvent::Downgraded {
                lock,
                kind,
                session,
                token,
            },
            |_| None,
            |_| None,
        )
    }

    /// Returns the events for a revocation request that the holder received.
    pub(crate) fn revocation_requested(&self, session: LeaseId, token: FencingToken) -> Events {
        self.each(
            |lock, kind| LockEvent::RevocationRequested {
                lock,
                kind,
                session,
                token,
            },
            |_| None,
            |_| None,
        )
    }

    /// Returns the events for a release.
    pub(crate) fn released(&self, session: LeaseId, token: FencingToken, held: Duration) -> Events {
        self.each(
            |lock, kind| LockEvent::Released {
                lock,
                kind,
                session,
                token,
                held,
            },
            |election| {
                Some(ElectionEvent::Resigned {
                    election,
                    session,
                    term: token,
                    led: held,
                })
            },
            |role| Some(role.released(session, token)),
        )
    }

    /// Returns the events for a lost hold.
    pub(crate) fn lost(
        &self,
        session: LeaseId,
        token: FencingToken,
        held: Duration,
        cause: LossCause,
    ) -> Events {
        self.each(
            |lock, kind| LockEvent::Lost {
                lock,
                kind,
                session,
                token,
                held,
                cause,
            },
            |election| {
                Some(ElectionEvent::Lost {
                    election,
                    session,
                    term: token,
                    led: held,
                    cause,
                })
            },
            |role| Some(role.lost(session, token)),
        )
    }

    /// Returns the events for the removal of the entry from the store.
    pub(crate) fn removed(&self, session: LeaseId, token: Option<FencingToken>) -> Events {
        self.each(
            |lock, _| LockEvent::Removed {
                lock,
                session,
                token,
            },
            |election| {
                Some(ElectionEvent::Removed {
                    election,
                    session,
                    term: token,
                })
            },
            |_| None,
        )
    }
}

/// The role of an entry's owner in a barrier.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum BarrierRole {
    /// The holder of the named barrier. Its token is the generation.
    Holder(Label),
    /// A participant of a double barrier.
    Participant {
        barrier: Label,
        generation: Revision,
        /// Whether its entry is removed because all participants are leaving.
        leaves: bool,
    },
}

impl BarrierRole {
    const fn barrier(&self) -> &Label {
        match self {
            Self::Holder(barrier) | Self::Participant { barrier, .. } => barrier,
        }
    }

    fn granted(&self, session: LeaseId, token: FencingToken) -> BarrierEvent {
        let barrier = self.barrier().clone();
        match self {
            Self::Holder(_) => BarrierEvent::Held {
                barrier,
                session,
                generation: token.0,
            },
            Self::Participant { generation, .. } => BarrierEvent::Passed {
                barrier,
                session,
                generation: *generation,
            },
        }
    }

    fn refused(&self, session: LeaseId, why: &Label) -> BarrierEvent {
        BarrierEvent::Refused {
            barrier: self.barrier().clone(),
            session,
            why: why.clone(),
        }
    }

    fn withdrawn(&self, session: LeaseId, token: Option<FencingToken>) -> BarrierEvent {
        let generation = token.map(|token| match self {
            Self::Holder(_) => token.0,
            Self::Participant { generation, .. } => *generation,
        });
        BarrierEvent::Withdrawn {
            barrier: self.barrier().clone(),
            session,
            generation,
        }
    }

    fn released(&self, session: LeaseId, token: FencingToken) -> BarrierEvent {
        let barrier = self.barrier().clone();
        match self {
            Self::Holder(_) => BarrierEvent::Lifted {
                barrier,
                generation: token.0,
            },
            Self::Participant {
                generation,
                leaves: true,
                ..
            } => BarrierEvent::Left {
                barrier,
                session,
                generation: *generation,
            },
            Self::Participant { leaves: false, .. } => self.withdrawn(session, Some(token)),
        }
    }

    fn lost(&self, session: LeaseId, token: FencingToken) -> BarrierEvent {
        match self {
            Self::Holder(_) => self.released(session, token),
            Self::Participant { .. } => self.withdrawn(session, Some(token)),
        }
    }
}
