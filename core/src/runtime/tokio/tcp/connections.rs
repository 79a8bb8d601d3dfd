//! The table of inbound connections.

use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use crate::runtime::{NodeId, TaskHandle, Timestamp};
use crate::sync::Mutex;

/// The maximum number of inbound connections. At the limit, a new connection evicts the one
/// that has been silent longest, or is closed if none is silent.
pub(super) const CONNECTIONS_MAX: usize = if cfg!(test) { 16 } else { 1_024 };

/// The maximum number of unidentified connections. At the limit, a new one evicts the
/// oldest, so that unknown clients cannot lock out peers.
pub(super) const STRANGERS_MAX: usize = CONNECTIONS_MAX / 2;

/// The maximum number of large messages received concurrently. At the limit, a new one
/// evicts the oldest.
pub(super) const LONG_MESSAGES_MAX: usize = if cfg!(test) { 4 } else { 64 };

/// The identity of a connected peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Visitor {
    pub(super) node: NodeId,
    /// The peer's run id, if it sent one.
    pub(super) run: Option<u64>,
    /// The idle timeout of the connection.
    pub(super) silence_limit: Duration,
}

struct Connection {
    /// The sequence number, in accept order.
    number: u64,
    from: IpAddr,
    task: TaskHandle,
    /// The time of the last received data, in nanoseconds.
    heard: Arc<AtomicU64>,
    /// `None` until the peer has identified itself.
    visitor: Option<Visitor>,
    /// The start time of the large message being received, if any.
    long_message: Option<Timestamp>,
}

impl Connection {
    fn heard(&self) -> Timestamp {
        Timestamp(self.heard.load(Ordering::Relaxed))
    }

    fn silence(&self, now: Timestamp) -> Duration {
        now.since(self.heard())
    }

    fn is_over(&self, now: Timestamp) -> bool {
        let limit = self.visitor.map(|visitor| visitor.silence_limit);
        // The task of an unidentified connection enforces its own timeout.
        self.task.end().is_some() || limit.is_some_and(|limit| self.silence(now) >= limit)
    }
}

#[derive(Default)]
struct State {
    connections: Vec<Connection>,
    last: u64,
}

impl State {
    fn identify(&mut self, number: u64, visitor: Visitor) {
        if let Some(it) = self.connections.iter_mut().find(|it| it.number == number) {
            it.visitor = Some(visitor);
        }
    }
}

/// A connected peer with the same node id but another run id.
pub(super) struct Holder {
    pub(super) from: IpAddr,
    pub(super) heard: Timestamp,
}

/// The connection table, shared by the network's owner and the accept task. Dropping a
/// connection aborts its task.
#[derive(Clone, Default)]
pub(super) struct Connections(Arc<Mutex<State>>);

impl Connections {
    /// Removes all connections and returns their tasks.
    pub(super) fn take(&self) -> Vec<TaskHandle> {
        let connections = std::mem::take(&mut self.0.lock().connections);
        connections.into_iter().map(|it| it.task).collect()
    }

    /// Removes finished connections and closes idle ones.
    pub(super) fn tidy(&self, now: Timestamp) {
        self.0.lock().connections.retain(|it| !it.is_over(now));
    }

    /// Adds a connection, whose task `start` spawns. Returns `false` if the table is full
    /// and no connection has been silent for `silence_limit`.
    pub(super) fn add(
        &self,
        now: Timestamp,
        from: IpAddr,
        silence_limit: Duration,
        start: impl FnOnce(OwnConnection) -> TaskHandle,
    ) -> bool {
        self.tidy(now);
        let mut state = self.0.lock();
        let connections = &mut state.connections;
        let strangers = connections.iter().filter(|it| it.visitor.is_none());
        if strangers.count() >= STRANGERS_MAX {
            if let Some(oldest) = connections.iter().position(|it| it.visitor.is_none()) {
                drop(connections.remove(oldest));
            }
        } else if connections.len() >= CONNECTIONS_MAX {
            let each = connections.iter().enumerate();
            let oldest = each.min_by_key(|(_, it)| it.heard());
            let Some((oldest, _)) = oldest.filter(|(_, it)| it.silence(now) >= silence_limit)
            else {
                return false;
            };
            drop(connections.remove(oldest));
        }
        state.last += 1;
        let heard = Arc::new(AtomicU64::new(now.0));
        let own = OwnConnection {
            number: state.last,
            heard: heard.clone(),
            state: Arc::downgrade(&self.0),
        };
        let number = state.last;
        let task = start(own);
        state.connections.push(Connection {
            number,
            from,
            task,
            heard,
            visitor: None,
            long_message: None,
        });
        true
    }
}

/// A connection task's handle to its own entry. The reference is weak, so that the task
/// does not keep itself alive.
#[derive(Clone)]
pub(super) struct OwnConnection {
    number: u64,
    heard: Arc<AtomicU64>,
    state: Weak<Mutex<State>>,
}

impl OwnConnection {
    /// Records that data was received.
    pub(super) fn heard(&self, now: Timestamp) {
        self.heard.store(now.0, Ordering::Relaxed);
    }

    /// Records the peer's identity.
    pub(super) fn identify(&self, visitor: Visitor) {
        self.with(|state, number| state.identify(number, visitor));
    }

    /// Claims the node id for the peer's run. If another run of that node is connected and
    /// may still be alive, returns it and changes nothing.
    pub(super) fn claim(&self, now: Timestamp, visitor: Visitor) -> Option<Holder> {
        let other = |it: &Connection| {
            let known = it.visitor.filter(|it| it.node == visitor.node);
            known.is_some_and(|it| it.run.is_some() && it.run != visitor.run)
        };
        self.with(|state, number| {
            let mut others = state.connections.iter().filter(|it| other(it));
            if let Some(it) = others.find(|it| !it.is_over(now)) {
                let (from, heard) = (it.from, it.heard());
                return Some(Holder { from, heard });
            }
            // A run that was paused must not resume on its old connection.
            state.connections.retain(|it| !other(it));
            state.identify(number, visitor);
            None
        })
        .flatten()
    }

    /// Records the start time of a large message, or its completion if `None`.
    pub(super) fn long_message(&self, since: Option<Timestamp>) {
        self.with(|state, number| {
            let connections = &mut state.connections;
            if let Some(it) = connections.iter_mut().find(|it| it.number == number) {
                it.long_message = since;
            }
            let long = connections.iter().enumerate();
            let long = long.filter_map(|(index, it)| Some((it.long_message?, index)));
            if long.clone().count() > LONG_MESSAGES_MAX
                && let Some((_, oldest)) = long.min()
            {
                drop(connections.remove(oldest));
            }
        });
    }

    fn with<T>(&self, work: impl FnOnce(&mut State, u64) -> T) -> Option<T> {
        let state = self.state.upgrade()?;
        let answer = work(&mut state.lock(), self.number);
        Some(answer)
    }
}
