//! Tracks whether code runs inside one of the program's own local sets.
//!
//! The simulator runs every task in a hidden local set and outside of a tokio worker, so
//! tokio's own checks in `spawn_local` and `block_in_place` never fail on a simulated node.

use std::cell::RefCell;

use tokio::task::{Id, try_id};

use crate::node::is_simulated;

thread_local! {
    static SCOPES: RefCell<Vec<Kind>> = const { RefCell::new(Vec::new()) };
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// A set is being polled or dropped. No other task of the node runs meanwhile.
    Running,
    /// A task holds the guard of `LocalSet::enter`, possibly across an `await`.
    Entered(Option<Id>),
}

/// A guard that marks the current code as inside a local set.
#[derive(Debug)]
pub(super) struct Scope(Kind);

impl Scope {
    /// Returns the guard to hold while a set is polled or dropped.
    pub(super) fn running() -> Self {
        Self::new(Kind::Running)
    }

    /// Returns the guard to hold while the current task has entered a set.
    pub(super) fn entered() -> Self {
        Self::new(Kind::Entered(try_id()))
    }

    fn new(kind: Kind) -> Self {
        with_scopes(|scopes| scopes.push(kind));
        Self(kind)
    }
}

impl Drop for Scope {
    fn drop(&mut self) {
        with_scopes(|scopes| {
            // The guards of different tasks can be dropped in any order.
            if let Some(index) = scopes.iter().rposition(|kind| *kind == self.0) {
                scopes.remove(index);
            }
        });
    }
}

/// Panics on a simulated node if `spawn_local` would panic on tokio.
#[track_caller]
pub(super) fn check_spawn_local() {
    assert!(
        !is_simulated() || is_in(Kind::Running) || is_in(Kind::Entered(try_id())),
        "`spawn_local` called from outside of a `task::LocalSet`: as on tokio, run the calling \
         future with `LocalSet::run_until`, or use `tokio::spawn`"
    );
}

/// Panics on a simulated node if `block_in_place` would panic on a multi-thread runtime.
#[track_caller]
pub(super) fn check_block_in_place() {
    assert!(
        !is_simulated() || !is_in(Kind::Running),
        "can call blocking only when running on the multi-threaded runtime: as on tokio, \
         `block_in_place` cannot be called inside a `LocalSet`; use `spawn_blocking`"
    );
}

fn is_in(kind: Kind) -> bool {
    with_scopes(|scopes| scopes.contains(&kind))
}

/// Returns the default during thread teardown, when a set in a thread-local may be dropped.
fn with_scopes<T: Default>(work: impl FnOnce(&mut Vec<Kind>) -> T) -> T {
    let result = SCOPES.try_with(|scopes| work(&mut scopes.borrow_mut()));
    result.unwrap_or_default()
}
