//! Evidence that the handle of a raw task was dropped.

use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Weak};

use steadfast::runtime::TaskHandle;
use steadfast::runtime::audit::{Evidence, WorkEvidence};

use crate::run::runtime::NodeInstance;

struct Marker {
    instance: Weak<NodeInstance>,
    ordinal: u64,
}

/// Makes the handle of the task `ordinal` notify the checkers when it is dropped.
pub(super) fn audited(
    handle: TaskHandle,
    instance: &Arc<NodeInstance>,
    ordinal: u64,
) -> TaskHandle {
    let instance = Arc::downgrade(instance);
    handle.with_marker(AssertUnwindSafe(Marker { instance, ordinal }))
}

impl Drop for Marker {
    fn drop(&mut self) {
        let Some(instance) = self.instance.upgrade().filter(|it| it.is_alive()) else {
            return;
        };
        // The simulator itself may drop a handle while it holds the lock.
        let Some(mut state) = instance.shared.try_lock() else {
            return;
        };
        if !state.journal.is_closed() {
            let dropped = WorkEvidence::TaskHandleDropped {
                node: instance.node,
                incarnation: instance.incarnation,
                ordinal: self.ordinal,
            };
            state
                .journal
                .audit(instance.shared.now(), &Evidence::Work(dropped));
        }
    }
}
