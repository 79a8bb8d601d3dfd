//! Random calls of every coordination primitive, which `whole_system`, `session_races` and the
//! scenarios of one primitive run concurrently. Each compares its results with the keys in the store.
//!
//! A call succeeds on an undisturbed system whatever else runs, and may be dropped at any `await`.
//! It reports a violation if an invariant that holds under all faults is broken. It returns any
//! other failure as an error, for which its scenario must find a cause.
//!
//! `client` has the arguments and the cancellation of a call, and `sessions` selects and ends its
//! session. `preset` has the checks that only the last kind of scenario can make. The other
//! modules use one kind of primitive each.
//!
//! As in `system`, write `Type::method(value)` for `tests/suite/generated_operations.rs`.

mod barriers;
mod client;
mod elections;
mod locks;
pub(crate) mod preset;
mod sessions;
pub(crate) mod values;

use crate::common::{actions, invariants};

pub(crate) use client::{Client, NAMES};
pub(crate) use locks::MUTEXES;
pub(crate) use preset::Preset;
pub(crate) use sessions::is_request;

invariants! {
    GRANT_FITS = "a grant fits beside all earlier requests in the store";
    pub(crate) NOTHING_REMAINS = "an ended request leaves nothing in the store";
    ENDED_IS_FINAL = "a released or lost guard stays ended";
    LEADER_IS_STORED = "a reported leader is the first candidate in the store";
    WRITE_IS_FENCED = "a leader's write is applied only during its leadership";
    PASS_IS_STORED = "a barrier is passed only when it is open in the store";
}

actions! {
    pub(crate) enum Call {
        Mutex = "mutex",
        MultiLock = "multi_lock",
        ReadWriteLock = "read_write_lock",
        Semaphore = "semaphore",
        Campaign = "campaign",
        Observe = "observe",
        Barrier = "barrier",
        DoubleBarrier = "double_barrier" * 2,
        Rendezvous = "rendezvous",
        Counter = "counter",
        Consensus = "consensus",
    }
}
