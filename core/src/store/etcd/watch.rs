//! Watches that reconnect.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use super::clock::AnyClock;
use super::engine::{Endpoints, EtcdEngine, attempt, refusal_error, timeout_error};
use super::probes::Probes;
use super::revisions::Revisions;
use super::store::EtcdOptions;
use super::wire::{Wire, WireError, WireEvent, WireWatch};
use crate::runtime::{BoxFuture, Clock, Timestamp};
use crate::store::permit::Permit;
use crate::store::{Changes, KeyRange, Revision, WatchError, WatchSource};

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
    _permit: Permit,
}

impl EtcdWatch {
    /// Creates a watch from its first connection.
    pub(super) fn new(
        engine: &EtcdEngine,
        range: KeyRange,
        next: Revision,
        permit: Permit,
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
            _permit: permit,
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

    /// Reconnects after a failure of `endpoint`.
    fn leave(&mut self, endpoint: usize) {
        self.endpoints.fail_over(endpoint, &*self.wire);
        self.reconnect(self.clock.now() + self.options.watch_patience);
    }

    /// Handles an event.
    fn apply(&mut self, event: WireEvent) -> Result<(), WatchError> {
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
                compacted,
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
            Err(WireError::NotTaken { .. } | WireError::Lost { .. }) => {
                self.leave(endpoint);
                Ok(())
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
                        self.leave(endpoint);
                        Ok(())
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
