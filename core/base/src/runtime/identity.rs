//! A runtime's node identity and event observer.

use super::audit::Evidence;
use crate::event::Event;
use crate::types::ProcessId;
pub use crate::types::{Incarnation, NodeId};

/// The node that a runtime value belongs to.
///
/// Both values are constant for the lifetime of the runtime and its clones.
pub trait Identity {
    /// Returns the node's id.
    fn node(&self) -> NodeId;
    /// Returns the node's incarnation.
    fn incarnation(&self) -> Incarnation;
}

/// A consumer of the events that the library emits.
///
/// Methods are called inline, sometimes with a lock held. An implementation must not block,
/// panic or call back into the library.
pub trait Observer {
    /// Receives an event. The events of one task arrive in order.
    fn observe(&self, event: &Event);

    /// Returns `true` if events are consumed. Returning `false` allows the library to skip
    /// constructing them, and the result must then stay `false`.
    fn is_observed(&self) -> bool {
        true
    }

    /// Receives the message of an unobserved panic.
    ///
    /// A panic is unobserved if the process had no parent, no links, no monitors and no
    /// waiter. `path` is the process's path. Its [exit
    /// event](crate::event::ProcessEvent::Exited) has already been emitted.
    fn unseen_panic(&self, _process: ProcessId, _path: &str, _text: &str) {}

    /// Returns `true` if incidents that no `tracing` subscriber takes are written to standard error.
    /// The simulator returns `false`.
    fn prints_incidents(&self) -> bool {
        true
    }

    /// Returns `true` if the caller should take a rare path, which must be correct at any time:
    /// return an error that the operation may return, or use a smaller batch.
    ///
    /// Always `false` in production. The simulator turns points on by name and per seed, during
    /// its fault `FaultPoints`. Names that start with `store.error.` or `steadfast.` are reserved.
    ///
    /// ```
    /// # use steadfast_base::runtime::Observer;
    /// fn batch_len(runtime: &impl Observer) -> usize {
    ///     if runtime.fault_point("importer.small_batch") { 1 } else { 1_000 }
    /// }
    /// ```
    #[inline]
    fn fault_point(&self, _name: &'static str) -> bool {
        false
    }

    /// Asserts that `condition` holds at least once in some run of a sweep, so that the sweep
    /// tests the case that `name` describes. Does nothing in production.
    ///
    /// A sweep lists the assertions that were evaluated but never held. Names that start with
    /// `steadfast.` are reserved.
    ///
    /// ```
    /// # use steadfast_base::runtime::Observer;
    /// fn finish(runtime: &impl Observer, attempts: u32) {
    ///     runtime.sometimes("an import is retried", attempts > 1);
    /// }
    /// ```
    #[inline]
    fn sometimes(&self, _name: &'static str, _condition: bool) {}

    /// Returns `true` if [`audit`](Self::audit) consumes evidence. Must be constant. A
    /// runtime that wraps another forwards all three methods or none.
    #[doc(hidden)]
    fn is_audited(&self) -> bool {
        false
    }

    /// Returns `true` if the evidence includes the states of actors, which costs a serialization
    /// after each message.
    #[doc(hidden)]
    fn audits_states(&self) -> bool {
        false
    }

    /// Receives evidence for the simulator's checkers, in order with the events.
    #[doc(hidden)]
    fn audit(&self, _evidence: &Evidence) {}
}
