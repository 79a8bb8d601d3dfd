//! Watches that reconnect.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use super::engine::{Endpoints, EtcdEngine, attempt, refusal_error, timeout_error};
use super::probes::Probes;
use super::revisions::Revisions;
use super::store::EtcdOptions;
use super::wire::{Wire, WireError, WireEvent, WireWatch};
use crate::runtime::{BoxFuture, Clock, Timestamp};
use crate::store::clock::AnyClock;
use crate::store::{Changes, KeyRange, Revision, WatchError, WatchSource};

/// The number of consecutive connections that may break before their first event, however long
/// that takes. A quiet watch must survive the restart of each member of a cluster.
const BREAKS_TOLERATED: u32 = 3;

/// An endpoint and the result of connecting to it.
type Connected = (usize, Result<Box<dyn WireWatch>, WireError>);

enum Stage {
    /// Connecting, with a deadline.
    Connecting(BoxFuture<'static, Connected>, Timestamp),
    /// Receiving events from this endpoint, until the future completes.
    Connected(usize, Box<dyn WireWatch>, BoxFuture<'static, ()>),
}

/// A watch on any endpoint. Each connection starts at the next revision to be delivered, so no
/// change is missed or repeated.
pub(super) struct EtcdWatch {
    clock: AnyClock,
    wire: Arc<dyn Wire>,
    endpoints: Arc<Endpoints>,
    revisions: Arc<Revisions>,
    probes: Arc<Probes>,
    options: EtcdOptions,
    range: KeyRange,
    next: Revision,
    /// Revisions received but not yet delivered.
    received: VecDeque<Changes>,
    stage: Stage,
    connected_at: Timestamp,
    /// The time of the first break since a connection has worked, and the number of further ones.
    breaks: Option<(Timestamp, u32)>,
}

impl EtcdWatch {
    /// Creates a watch from its first connection.
    pub(super) fn new(
        engine: &EtcdEngine,
        range: KeyRange,
        next: Revision,
        (endpoint, first): (usize, Box<dyn WireWatch>),
    ) -> Self {
        let unusable = engine.probes.until_unusable(endpoint, &range);
        Self {
            clock: engine.clock.clone(),
            wire: engine.wire.clone(),
            endpoints: engine.endpoints.clone(),
            revisions: engine.revisions.clone(),
            probes: engine.probes.clone(),
            options: engine.options.clone(),
            range,
            next,
            received: VecDeque::new(),
            stage: Stage::Connected(endpoint, first, unusable),
            connected_at: engine.clock.now(),
            breaks: None,
        }
    }

    /// Reconnects after a delay, with `deadline` as the deadline. The delay is at most half
    /// of the remaining time.
    fn reconnect(&mut self, deadline: Timestamp) {
        let clock = self.clock.clone();
        let wire = self.wire.clone();
        let endpoints = self.endpoints.clone();
        let range = self.range.clone();
        let next = self.next;
        let limit = self.options.attempt;
        let pause = self.options.pause;
        let connecting = async move {
            let remaining = deadline.since(clock.now());
            clock.sleep(pause.min(remaining / 2)).await;
            let endpoint = endpoints.current(&*wire);
            let connected = wire.watch(endpoint, range, next);
            let limit = limit.min(deadline.since(clock.now()));
            let connected = attempt(&clock, &*wire, endpoint, limit, connected).await;
            let connected = connected.unwrap_or_else(|elapsed| {
                let reason = elapsed.to_string();
                Err(WireError::Lost { reason })
            });
            if connected.is_err() {
                endpoints.fail_over(endpoint, &*wire);
            }
            (endpoint, connected)
        };
        self.stage = Stage::Connecting(Box::pin(connecting), deadline);
    }

    /// Reconnects after a failure of `endpoint`. Fails if no connection has worked within the
    /// timeout: a member can accept every watch, and yet serve none.
    fn leave(&mut self, endpoint: usize, reason: String) -> Result<(), WatchError> {
        self.endpoints.fail_over(endpoint, &*self.wire);
        let (now, limit) = (self.clock.now(), self.options.watch_patience);
        // A connection that has lasted this long had nothing to deliver.
        let quiet = limit.min(self.options.attempt.saturating_mul(3));
        let breaks = self.breaks.filter(|_| now.since(self.connected_at) < quiet);
        let (since, count) =
            breaks.map_or((now, 0), |(since, count)| (since, count.saturating_add(1)));
        if count >= BREAKS_TOLERATED && now.since(since) >= limit {
            return Err(timeout_error(limit, Some(reason)).into());
        }
        self.breaks = Some((since, count));
        self.reconnect(now + limit);
        Ok(())
    }

    /// Handles an event.
    fn apply(&mut self, event: WireEvent) -> Result<(), WatchError> {
        self.breaks = None;
        match event {
            WireEvent::Changes(changes) => {
                if let Some(last) = changes.last() {
                    self.revisions.observe(last.revision);
                }
                let next = self.next;
                let fresh = changes
                    .into_iter()
                    .filter(|received| received.revision >= next);
                self.received.extend(fresh);
                Ok(())
            }
            // The connection is polled only after all earlier changes have been delivered.
            WireEvent::Progress(revision) => {
                self.next = self.next.max(revision.next());
                Ok(())
            }
            WireEvent::Compacted(compacted) => Err(WatchError::Compacted {
                requested: self.next,
                compacted: compacted.max(self.next.next()),
            }),
        }
    }

    /// Handles the result of polling a connection.
    fn handle_event(
        &mut self,
        endpoint: usize,
        event: Result<WireEvent, WireError>,
    ) -> Result<(), WatchError> {
        match event {
            Ok(event) => self.apply(event),
            Err(WireError::Refused(refusal)) => Err(refusal_error(&refusal).into()),
            Err(WireError::NotTaken { reason } | WireError::Lost { reason }) => {
                self.leave(endpoint, reason)
            }
        }
    }

    /// Handles the result of connecting.
    fn handle_connection(
        &mut self,
        endpoint: usize,
        connected: Result<Box<dyn WireWatch>, WireError>,
        deadline: Timestamp,
    ) -> Result<(), WatchError> {
        match connected {
            Ok(watch) => {
                let unusable = self.probes.until_unusable(endpoint, &self.range);
                self.stage = Stage::Connected(endpoint, watch, unusable);
                self.connected_at = self.clock.now();
                Ok(())
            }
            Err(WireError::Refused(refusal)) => Err(refusal_error(&refusal).into()),
            Err(WireError::NotTaken { reason } | WireError::Lost { reason }) => {
                if self.clock.now() + self.options.pause < deadline {
                    self.reconnect(deadline);
                    return Ok(());
                }
                Err(timeout_error(self.options.watch_patience, Some(reason)).into())
            }
        }
    }
}

impl WatchSource for EtcdWatch {
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Result<Changes, WatchError>> {
        loop {
            self.revisions.check()?;
            if let Some(changes) = self.received.pop_front() {
                self.next = changes.revision.next();
                return Poll::Ready(Ok(changes));
            }
            let handled = match &mut self.stage {
                Stage::Connected(endpoint, watch, unusable) => {
                    let endpoint = *endpoint;
                    if let Poll::Ready(event) = watch.poll_next(context) {
                        self.handle_event(endpoint, event)
                    } else {
                        ready!(unusable.as_mut().poll(context));
                        self.revisions.check()?;
                        self.leave(endpoint, "the member does not respond".to_owned())
                    }
                }
                Stage::Connecting(connecting, deadline) => {
                    let deadline = *deadline;
                    let (endpoint, connected) = ready!(connecting.as_mut().poll(context));
                    self.handle_connection(endpoint, connected, deadline)
                }
            };
            if let Err(error) = handled {
                return Poll::Ready(Err(error));
            }
        }
    }

    fn position(&self) -> Revision {
        self.next
    }
}
