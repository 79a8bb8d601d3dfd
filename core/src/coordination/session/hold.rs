//! A lock, leadership or barrier held under a session.

use std::sync::Arc;
use std::time::Duration;

use tracing::Span;

use super::claims::Claim;
use super::holders::Holders;
use crate::coordination::resource::Resource;
use crate::runtime::Timestamp;
use crate::store::LeaseId;
use crate::sync::{Latch, Mutex};
use crate::telemetry::spans;
use crate::types::{FencingToken, LockKind, LossCause};

/// The reason why a hold ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HoldEnd {
    Released,
    Lost(LossCause),
}

/// A held lock, leadership or barrier. It ends only once.
pub(crate) struct Hold {
    /// The attempt of the session that acquired it.
    attempt: u64,
    resource: Mutex<Arc<Resource>>,
    /// The names that the session cannot request again until this hold ends.
    claim: Mutex<Option<Claim>>,
    token: FencingToken,
    since: Timestamp,
    span: Mutex<Span>,
    pub(crate) ended: Latch<HoldEnd>,
    pub(crate) holders: Arc<Holders>,
}

impl Hold {
    pub(crate) fn new(
        attempt: u64,
        resource: Arc<Resource>,
        claim: Option<Claim>,
        token: FencingToken,
        since: Timestamp,
    ) -> Self {
        Self {
            attempt,
            resource: Mutex::new(resource),
            claim: Mutex::new(claim),
            token,
            since,
            span: Mutex::new(Span::none()),
            ended: Latch::default(),
            holders: Arc::default(),
        }
    }

    /// Starts the hold's tracing span.
    pub(super) fn begin(&self, session: LeaseId) {
        let span = spans::hold(&self.resource().name(), session, self.token);
        self.replace_span(span);
    }

    /// Returns a key that is unique among the session's holds.
    pub(super) const fn key(&self) -> u64 {
        self.attempt
    }

    pub(crate) const fn token(&self) -> FencingToken {
        self.token
    }

    /// Returns the time since the grant.
    pub(crate) fn held(&self, now: Timestamp) -> Duration {
        now.since(self.since)
    }

    pub(crate) fn resource(&self) -> Arc<Resource> {
        self.resource.lock().clone()
    }

    /// Changes the kind of held locks.
    pub(crate) fn set_kind(&self, kind: LockKind) {
        let mut resource = self.resource.lock();
        if let Resource::Locks(names, _) = &**resource {
            *resource = Arc::new(Resource::Locks(names.clone(), kind));
        }
        drop(resource);
        if let Some(claim) = &*self.claim.lock() {
            claim.set_kind(kind);
        }
    }

    /// Sets the resource that later events of this hold refer to.
    pub(crate) fn set_resource(&self, resource: Resource) {
        *self.resource.lock() = Arc::new(resource);
    }

    /// Ends the hold, releasing the claimed names before notifying any waiter.
    pub(super) fn end(&self, end: HoldEnd) {
        let claim = self.claim.lock().take();
        drop(claim);
        self.replace_span(Span::none());
        self.ended.set(end);
    }

    fn replace_span(&self, span: Span) {
        let before = std::mem::replace(&mut *self.span.lock(), span);
        // Close the span outside the lock, because that calls the subscriber.
        drop(before);
    }
}
