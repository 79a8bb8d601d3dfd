//! Coordination events for handwritten traces.

use std::time::Duration;

use steadfast::coordination::SessionEnd;
use steadfast::event::{ConsensusEvent, CoordinationEvent, Event, LockEvent, SessionEvent};
use steadfast::store::LeaseId;

use crate::check::fixture::Trace;

impl Trace {
    pub(super) fn coordination(self, event: CoordinationEvent) -> Self {
        self.core(Event::Coordination(event))
    }

    pub(super) fn lock(self, event: LockEvent) -> Self {
        self.coordination(CoordinationEvent::Lock(event))
    }

    pub(super) fn consensus(self, event: ConsensusEvent) -> Self {
        self.coordination(CoordinationEvent::Consensus(event))
    }

    pub(super) fn session_opened(self, session: u64) -> Self {
        let opened = SessionEvent::Opened {
            session: LeaseId(session),
            process: self.process(1),
            coordinator: "locks".into(),
            ttl: Duration::from_secs(1),
        };
        self.coordination(CoordinationEvent::Session(opened))
    }

    pub(super) fn session_ended(self, session: u64, end: SessionEnd) -> Self {
        let session = LeaseId(session);
        self.coordination(CoordinationEvent::Session(SessionEvent::Ended {
            session,
            end,
        }))
    }
}
