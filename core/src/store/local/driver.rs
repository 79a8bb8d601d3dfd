//! The process that expires leases.

use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use super::engine::{Duty, LocalEngine};
use crate::process::{Context, ExitReason, Signal};
use crate::runtime::Clock;

/// A guard that closes the engine when the process exits for any reason.
pub(super) struct Closing(pub(super) Arc<LocalEngine>);

impl Drop for Closing {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// Expires leases until the process receives an exit signal.
pub(super) async fn run(context: Context, closing: Closing) -> ExitReason {
    context.ready();
    let engine = &*closing.0;
    loop {
        let mut signal = pin!(context.signal());
        let mut timer = None;
        let asked = std::future::poll_fn(|task| {
            if let Poll::Ready(signal) = signal.as_mut().poll(task) {
                return Poll::Ready(Some(signal));
            }
            match engine.duty(task.waker()) {
                Duty::Due => return Poll::Ready(None),
                Duty::Idle => timer = None,
                Duty::Until(deadline) => {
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
        match asked.await {
            Some(Signal::Exit {
                reason,
                linked: false,
                ..
            }) => {
                engine.service.retire(context.runtime().now());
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
