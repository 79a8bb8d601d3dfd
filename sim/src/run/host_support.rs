//! The entry points that `steadfast-host` needs to run an operating-system process as the
//! program of a node.

use std::future::Future;
use std::panic::Location;
use std::task::{Context, Poll};
use std::time::Duration;

use send_wrapper::SendWrapper;
use steadfast::runtime::TaskEnd;

use super::panic::{catch, portable_path};
use super::runtime::{SimRuntime, start_detached};
use crate::record::Outcome;

pub use super::runtime::{asked_to_end, violate};
#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub use crate::isolation::replace_getaddrinfo;
pub use crate::isolation::{call_site, warn_once};

/// Spawns a task that stands for a thread of the node's program. It ends with the node at
/// the latest. A panic ends the run.
#[track_caller]
pub fn spawn_thread(runtime: &SimRuntime, name: String, task: impl Future<Output = ()> + 'static) {
    let shared = runtime.0.shared.clone();
    let mut task = SendWrapper::new(Box::pin(task));
    let poll = move |context: &mut Context<'_>| match catch(|| task.as_mut().poll(context)) {
        Ok(polled) => polled.map(|()| TaskEnd::Returned),
        Err(caught) => {
            shared.lock().end(caught.into());
            Poll::Ready(TaskEnd::Aborted)
        }
    };
    let task = std::future::poll_fn(poll);
    start_detached(&runtime.0, name.into(), Location::caller(), task, || true);
}

/// Returns the readings of the node's monotonic clock, in nanoseconds, and of its wall clock.
/// Unlike a read by the program, this does not make a clock fault effective.
#[must_use]
pub fn clocks(runtime: &SimRuntime) -> (u64, Duration) {
    let (shared, node) = (&runtime.0.shared, runtime.0.node);
    let now = shared.now();
    let state = shared.lock();
    let clock = &state.node(node).clock;
    (clock.read(now), clock.wall(now))
}

/// Returns whether the incarnation is still running.
#[must_use]
pub fn is_alive(runtime: &SimRuntime) -> bool {
    runtime.0.is_alive()
}

/// Returns whether the test tolerates panics that do not end a program.
#[must_use]
pub fn ignores_lost_panics(runtime: &SimRuntime) -> bool {
    runtime.0.shared.lock().ignores_lost_panics
}

/// Ends the run with a panic of the code under test at `place`, a `file:line:column`.
pub fn fail_with_panic(runtime: &SimRuntime, text: String, place: Option<&str>) {
    let place = place.map(|place| portable_path(place).to_owned());
    let outcome = Outcome::Panicked { text, place };
    runtime.0.shared.lock().end(outcome);
}
