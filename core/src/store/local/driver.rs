//! The process that expires leases.

use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use super::engine::{LocalEngine, NextAction};
use crate::process::{Context, ExitReason, Signal};
use crate::runtime::Clock;

/// A guard that closes the engine when the process exits for any reason.
pub(super) struct CloseOnDrop(pub(super) Arc<LocalEngine>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// Expires leases until the process receives an exit signal.
pub(super) async fn run(context: Context, guard: CloseOnDrop) -> ExitReason {
    context.ready();
    let engine = &*guard.0;
    loop {
        let mut signal = pin!(context.signal());
        let mut timer = None;
        let wake = std::future::poll_fn(|task| {
            if let Poll::Ready(signal) = signal.as_mut().poll(task) {
                return Poll::Ready(Some(signal));
            }
            match engine.next_action(task.waker()) {
                NextAction::Due => return Poll::Ready(None),
                NextAction::Idle => timer = None,
                NextAction::Until(deadline) => {
                    let known = timer.take().filter(|(until, _)| *until == deadline);
                    let (_, sleep) = timer.insert(known.unwrap_or_else(|| {
                        let sleep = context.runtime().sleep_until(deadline);
                        (deadline, Box::pin(sleep))
                    }));
                    return sleep.as_mut().poll(task).map(|()| None);
                }
            }
            Poll::Pending
        });
        match wake.await {
            Some(Signal::Exit {
                reason,
                linked: false,
                ..
            }) => {
                engine.readiness.stopping(context.runtime().now());
                return reason;
            }
            // The exit of a linked process does not stop the store.
            Some(
                Signal::Exit { linked: true, .. }
                | Signal::Down { .. }
                | Signal::ChildExited { .. },
            ) => {}
            None => engine.expire(),
        }
    }
}
