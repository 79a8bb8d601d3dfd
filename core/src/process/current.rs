//! Tracks the process that is being polled on this thread.
//!
//! A supervisor handle identifies the callee but not the caller. The supervisor needs the
//! caller to detect deadlocks, because it cannot serve a process that it is waiting for.
//! Each process therefore sets a thread-local for the duration of a poll and then restores
//! the previous value. No state is kept between polls.
//!
//! An address finds the [`Gate`] of its caller in the same way.

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use super::gate::Gate;
use crate::types::ProcessId;

/// A process and the address of its process table. The address is needed because nodes in
/// one program, and so their processes, can have equal ids.
type Current = (ProcessId, *const ());

thread_local! {
    static CURRENT: Cell<Option<Current>> = const { Cell::new(None) };
    static GATE: RefCell<Option<Arc<Gate>>> = const { RefCell::new(None) };
}

/// Returns the gate of the cluster actor whose handler or hook is being polled.
pub(crate) fn gate() -> Option<Arc<Gate>> {
    // The destructor of another thread-local may send a reply.
    GATE.try_with(|gate| gate.borrow().clone()).unwrap_or(None)
}

/// A guard that marks a handler or hook as being polled.
pub(crate) struct GateGuard(Option<Arc<Gate>>);

impl GateGuard {
    pub(super) fn begin(gate: Arc<Gate>) -> Self {
        Self(GATE.replace(Some(gate)))
    }
}

impl Drop for GateGuard {
    fn drop(&mut self) {
        GATE.set(self.0.take());
    }
}

/// Returns the process being polled, if it belongs to this table.
pub(super) fn current(table: *const ()) -> Option<ProcessId> {
    let current = CURRENT.get().filter(|(_, address)| *address == table);
    current.map(|(process, _)| process)
}

/// A guard that marks a process as being polled.
pub(super) struct PollGuard(Option<Current>);

impl PollGuard {
    pub(super) fn begin(process: ProcessId, table: *const ()) -> Self {
        Self(CURRENT.replace(Some((process, table))))
    }
}

impl Drop for PollGuard {
    fn drop(&mut self) {
        CURRENT.set(self.0);
    }
}
