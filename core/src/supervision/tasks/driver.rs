//! The process of a task supervisor.

use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use super::error::TaskError;
use super::shared_state::{Request, SharedState, TaskExit, TaskRecord};
use super::task_table::Exited;
use crate::event::SupervisionEvent;
use crate::failure::{Failure, Severity};
use crate::label::Label;
use crate::process::{Context, ExitReason, ProcessId, Signal};
use crate::runtime::Clock;
use crate::runtime::audit::{Concern, FailureEvidence};
use crate::supervision::ShutdownPolicy;
use crate::supervision::bulk_stop::BulkStop;
use crate::supervision::machine::StopStep;

/// An input to the driver.
enum Input {
    Signal(Signal),
    Request(Request),
    Deadline,
}

/// Completes all pending waits when the driver exits for any reason. Created before the
/// driver is first polled, because it can have tasks and be killed before then.
pub(super) struct CloseOnDrop(pub(super) Arc<SharedState>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// Runs a task supervisor until it receives an exit signal.
pub(super) async fn run(context: Context, closing: CloseOnDrop) -> ExitReason {
    let supervises = FailureEvidence::Supervises(context.id());
    context.runtime().attest_failure(supervises);
    let mut driver = Driver {
        context: &context,
        shared: &closing.0,
        bulk_stop: None,
    };
    let reason = driver.supervise().await;
    driver.stop(&reason).await;
    reason
}

struct Driver<'a> {
    context: &'a Context,
    shared: &'a SharedState,
    bulk_stop: Option<BulkStop>,
}

impl Driver<'_> {
    /// Handles inputs until an exit signal arrives.
    async fn supervise(&self) -> ExitReason {
        loop {
            if let Some(reason) = self.step().await {
                return reason;
            }
        }
    }

    /// Stops all tasks concurrently, each according to its own policy, and waits for them
    /// to exit.
    async fn stop(&mut self, reason: &ExitReason) {
        let supervisor = self.context.id();
        let shared = self.shared;
        shared.emit(SupervisionEvent::SupervisorStopping {
            supervisor,
            reason: reason.clone(),
        });
        let tasks = shared.with_table(|table| {
            table.begin_stop();
            table.list()
        });
        self.bulk_stop = BulkStop::for_children(tasks.len(), self.context);
        for (process, _) in tasks.into_iter().rev() {
            self.stop_task(process, None);
        }
        while !shared.with_table(|table| table.is_finished()) {
            // Further exit signals are ignored.
            drop(self.step().await);
        }
        shared.emit(SupervisionEvent::SupervisorStopped { supervisor });
    }

    /// Handles one input. Returns the reason if it was an exit signal.
    async fn step(&self) -> Option<ExitReason> {
        match self.input().await {
            Input::Signal(Signal::ChildExited { process, reason })
            | Input::Request(Request::Exited(process, reason)) => self.exited(process, reason),
            Input::Signal(Signal::Exit {
                reason,
                linked: false,
                ..
            }) => return Some(reason),
            // As in OTP, a supervisor ignores the exits of other linked processes.
            Input::Signal(Signal::Exit { linked: true, .. } | Signal::Down { .. }) => {}
            Input::Request(Request::Stop(process, policy)) => self.stop_task(process, policy),
            Input::Request(Request::Recheck) => {}
            Input::Deadline => self.kill_overdue(),
        }
        None
    }

    /// Waits for signals first, then requests, then the next deadline.
    async fn input(&self) -> Input {
        let shared = self.shared;
        let deadline = shared.with_table(|table| table.next_deadline());
        let runtime = self.context.runtime();
        let mut signal = pin!(self.context.signal());
        let mut timer = pin!(async {
            match deadline {
                Some(deadline) => runtime.sleep_until(deadline).await,
                None => std::future::pending().await,
            }
        });
        std::future::poll_fn(|context| {
            // Signals precede the deadline, so that a task that has already exited is not killed as
            // overdue.
            if let Poll::Ready(signal) = signal.as_mut().poll(context) {
                return Poll::Ready(Input::Signal(signal));
            }
            if let Poll::Ready(request) = shared.poll_request(context.waker()) {
                return Poll::Ready(Input::Request(request));
            }
            timer.as_mut().poll(context).map(|()| Input::Deadline)
        })
        .await
    }

    fn stop_task(&self, process: ProcessId, policy: Option<ShutdownPolicy>) {
        let now = self.shared.now();
        let step = self
            .shared
            .with_table(|table| table.stop(process, policy, now));
        self.execute(step);
    }

    fn kill_overdue(&self) {
        let now = self.shared.now();
        let mut steps = self.shared.with_table(|table| table.kill_overdue(now));
        if let Some(bulk_stop) = &self.bulk_stop {
            steps.retain(|step| !bulk_stop.skips(step, self.context));
        }
        self.execute(steps);
    }

    fn execute(&self, steps: impl IntoIterator<Item = StopStep>) {
        for step in steps {
            step.execute(self.context, |event| self.shared.emit(event));
        }
    }

    fn exited(&self, process: ProcessId, reason: ExitReason) {
        let shared = self.shared;
        let Some(exited) = shared.with_table(|table| table.exited(process, &reason)) else {
            return;
        };
        let Exited {
            child,
            expected,
            failed,
            payload:
                TaskRecord {
                    name,
                    link,
                    on_exit,
                },
        } = exited;
        let supervisor = self.context.id();
        shared.emit(SupervisionEvent::ChildExited {
            supervisor,
            child: child.clone(),
            process,
            reason: reason.clone(),
            expected,
        });
        shared.emit(SupervisionEvent::ChildRemoved { supervisor, child });
        let failure = failed.then(|| self.failure(name.clone(), process, reason.clone()));
        let unsettled = match on_exit {
            Some(on_exit) => {
                // This may drop an unclaimed value, whose destructor may panic.
                let call = AssertUnwindSafe(|| on_exit(TaskExit::Exited { reason, failure }));
                std::panic::catch_unwind(call).unwrap_or_else(|payload| {
                    let text = crate::runtime::panic_text(&*payload);
                    let panicked = self.failure(name, process, ExitReason::Panic(text.into()));
                    // No link carries this panic, because the task has already exited.
                    panicked.report(Severity::Error);
                    None
                })
            }
            None => failure,
        };
        match unsettled {
            Some(failure) if link.is_some_and(|link| link.has_signalled()) => {
                failure.escalate_by_link(process);
            }
            Some(failure) => failure.report(Severity::Error),
            None => {}
        }
    }

    fn failure(&self, name: Label, process: ProcessId, reason: ExitReason) -> Failure<TaskError> {
        let error = TaskError::Exited {
            name,
            process,
            reason,
        };
        self.shared
            .failure(self.context.id(), error)
            .about([Concern::Process(process)])
    }
}
