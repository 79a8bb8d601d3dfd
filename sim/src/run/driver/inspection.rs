//! The end of a failed run's replay: determines the operations that its tasks are waiting for.

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use super::director::Director;
use crate::run::runtime::ownership::{describe_waits, inspect, is_running};
use crate::run::runtime::{QueuedEvent, nanoseconds};

/// The simulated time in which woken tasks determine what they are waiting for.
pub(super) const INSPECTION_TIME: Duration = Duration::from_millis(10);

/// The maximum number of tasks per site whose waits are determined.
const INSPECTED_MAX: usize = 100;

impl Director<'_> {
    /// Annotates the waits of the tasks, if this is the replay of a run that has failed. Later calls
    /// have no effect.
    pub(super) async fn inspect_failure(&self) {
        let now = self.shared.now();
        let tasks = {
            let mut state = self.shared.lock();
            let is_due = state.annotator.is_some()
                && state.journal.outcome().is_some()
                && state.progress.concluded.is_none();
            if !is_due {
                return;
            }
            // The trace must end at the same time as that of the original run.
            state.conclude(now);
            let tasks = &state.journal.ownership.tasks;
            let mut numbers = tasks.numbers();
            numbers.retain(|number| {
                let task = tasks.get(Some(*number));
                task.is_some_and(|task| is_running(&state, task.host))
            });
            numbers
        };
        if tasks.is_empty() {
            return;
        }
        inspect(&self.shared, tasks, INSPECTED_MAX);
        // `sleep` would return at once, because the run has ended.
        let deadline = now.saturating_add(nanoseconds(INSPECTION_TIME));
        (self.shared.lock().event_queue).push(now, deadline, QueuedEvent::PollPhases);
        poll_fn(|_| {
            if self.shared.now() < deadline {
                Poll::Pending
            } else {
                Poll::Ready(())
            }
        })
        .await;
        describe_waits(&mut self.shared.lock(), now);
    }
}
