//! The driver of an instance's [`Gate`]: runs its writes and its deliveries beside its handlers.
//!
//! All of it runs in the instance's process, because messaging orders sends by their process.

use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{self, Poll};

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;

use super::super::error::{ActorResult, boxed};
use crate::cluster::{Activity, Report};
use crate::failure::Severity;
use crate::label::Label;
use crate::process::gate::{Change, Gate, Job, Output, Position, Receiver};
use crate::process::{Context, ExitReason, Loss, Node, ProcessId, panic_location};
use crate::runtime::audit::Concern;
use crate::runtime::{BoxFuture, Clock as _, Timestamp, panic_text};

const HANDLER_FAILED: &str = "the handler or hook that sent them has not succeeded";
const KILLED: &str = "the actor was killed";

#[derive(Debug, thiserror::Error)]
enum Problem {
    #[error("the actor {0} has not sent {1} messages, because its change may not be stored: {2}")]
    NotSent(Label, usize, Label),
    #[error(
        "the actor {0} has stored its change, but may have lost {1} messages that it sent: {2}"
    )]
    NotDelivered(Label, usize, Label),
    #[error("the actor {0} may have lost the changes of {1} sends that it had handled: {2}")]
    NotStored(Label, usize, Label),
    #[error("the actor {0} has also failed while it exited: {1}")]
    AlsoFailed(Label, Label),
}

/// Polls a handler or hook so that its outputs pass the gate, if there is one. Ends it if a write fails.
pub(super) fn gated<T, F: Future<Output = ActorResult<T>>>(
    gate: Option<&Arc<Gate>>,
    mut code: Pin<&mut F>,
) -> impl Future<Output = ActorResult<T>> + Unpin {
    poll_fn(move |task| match gate.map(Gate::enter).transpose() {
        Ok(_entered) => code.as_mut().poll(task),
        Err(problem) => Poll::Ready(Err(boxed(problem))),
    })
}

/// A send that has begun.
struct Begun {
    position: Position,
    to: Receiver,
    deadline: Timestamp,
}

/// A send that waits for its receiver.
type Delivery = BoxFuture<'static, (Begun, Result<(), Label>)>;

pub(super) struct Driver {
    gate: Arc<Gate>,
    activity: Arc<Activity>,
    node: Node,
    path: Label,
    instance: ProcessId,
    write: Option<(Change, Job)>,
    deliveries: Option<FuturesUnordered<Delivery>>,
    /// The failure with which the instance exits once the gate is empty. A kill would hide it.
    pending_failure: Option<Label>,
}

impl Driver {
    pub(super) fn new(gate: Arc<Gate>, activity: Arc<Activity>, context: &Context) -> Self {
        Self {
            gate,
            activity,
            node: context.node().clone(),
            path: context.path().clone(),
            instance: context.id(),
            write: None,
            deliveries: None,
            pending_failure: None,
        }
    }

    /// Runs the body of an instance. Even if that fails or panics, the changes of its earlier handlers
    /// are stored, and their outputs leave, before this returns.
    pub(super) async fn run(
        &mut self,
        mut body: Pin<&mut impl Future<Output = Result<(), ExitReason>>>,
    ) -> Result<(), ExitReason> {
        let ended = poll_fn(|task| {
            self.poll(task);
            match catch_unwind(AssertUnwindSafe(|| body.as_mut().poll(task))) {
                Ok(Poll::Pending) => {
                    self.poll(task);
                    Poll::Pending
                }
                Ok(Poll::Ready(result)) => Poll::Ready(Ok(result)),
                Err(panic) => Poll::Ready(Err((panic, panic_location::suspend()))),
            }
        });
        let ended = ended.await;
        self.pending_failure = match &ended {
            Ok(Ok(())) => None,
            Ok(Err(reason)) => Some(reason.to_string().into()),
            Err((panic, _)) => Some(format!("panic: {}", panic_text(&**panic)).into()),
        };
        Box::pin(self.drain()).await;
        self.pending_failure = None;
        ended.unwrap_or_else(|(panic, location)| {
            location.resume();
            resume_unwind(panic)
        })
    }

    async fn drain(&mut self) {
        let earlier_failure = self.gate.failure();
        // Without a failure, the final save has stored the changes of the `stop` hook.
        if self.pending_failure.is_some() || self.gate.end_handler().is_err() {
            let cause = earlier_failure.clone();
            self.discard(
                self.gate.take_held(),
                &cause.unwrap_or_else(|| HANDLER_FAILED.into()),
            );
        }
        poll_fn(|task| {
            self.poll(task);
            if self.gate.is_empty() {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        })
        .await;
        if let (None, Some(problem)) = (earlier_failure, self.gate.failure()) {
            self.report(Problem::AlsoFailed(self.path.clone(), problem));
        } else if self.gate.is_stored() {
            self.activity.report(Report::EarlierSaved);
        }
    }

    fn poll(&mut self, task: &mut task::Context<'_>) {
        let Some(before) = self.gate.progress() else {
            return;
        };
        self.poll_writes(task);
        self.poll_outputs(task);
        if self.gate.progress() != Some(before) {
            self.gate.wake_waiters();
        }
    }

    fn poll_writes(&mut self, task: &mut task::Context<'_>) {
        while let Some((change, mut write)) = self.write.take().or_else(|| self.gate.take_write()) {
            match write.as_mut().poll(task) {
                Poll::Pending => {
                    self.write = Some((change, write));
                    break;
                }
                Poll::Ready(Ok(())) => {
                    if self.gate.confirm(change) {
                        self.activity.report(Report::Saved);
                    }
                }
                Poll::Ready(Err(problem)) => {
                    self.discard(self.gate.fail(problem.clone()), &problem);
                    self.report_unstored_sends(&problem);
                    // The body must notice the failure, whatever it waits for.
                    task.waker().wake_by_ref();
                }
            }
        }
    }

    fn poll_outputs(&mut self, task: &mut task::Context<'_>) {
        self.begin_sends(task);
        while let Some(deliveries) = &mut self.deliveries
            && let Poll::Ready(Some((send, result))) = deliveries.poll_next_unpin(task)
        {
            self.end_delivery(&send, result);
            self.begin_sends(task);
        }
        while let Some(respond) = self.gate.next_reply() {
            respond(Ok(()));
        }
    }

    fn begin_sends(&mut self, task: &mut task::Context<'_>) {
        while let Some((position, send)) = self.gate.next_send() {
            let mut job = send.delivery;
            let send = Begun {
                position,
                to: send.to,
                deadline: self.node.runtime().now() + send.limit,
            };
            // Messages arrive in the order of their first polls.
            match job.as_mut().poll(task) {
                Poll::Ready(result) => self.end_delivery(&send, result),
                Poll::Pending => {
                    let delivery: Delivery = Box::pin(async move { (send, job.await) });
                    self.deliveries.get_or_insert_default().push(delivery);
                }
            }
        }
    }

    fn end_delivery(&self, send: &Begun, result: Result<(), Label>) {
        let has_timed_out = result.is_err() && self.node.runtime().now() >= send.deadline;
        (self.gate).end_delivery(send.position, &send.to, has_timed_out);
        if let Err(problem) = result {
            self.lose(1, problem);
        }
    }

    /// Fails the calls and reports the sends of changes that may not be stored.
    fn discard(&self, outputs: Vec<Output>, cause: &Label) {
        let sends = fail_all(outputs, cause);
        if sends > 0 {
            self.report(Problem::NotSent(self.path.clone(), sends, cause.clone()));
        }
    }

    /// Reports the received sends whose changes may not be stored, because no caller gets an error.
    fn report_unstored_sends(&self, cause: &Label) {
        let sends = self.gate.take_unstored_sends();
        if sends > 0 {
            self.report(Problem::NotStored(self.path.clone(), sends, cause.clone()));
        }
    }

    /// Reports sends of stored changes.
    fn lose(&self, sends: usize, cause: Label) {
        let subject = Concern::SendsOf(self.instance);
        self.node.lose(subject, Loss::messages(sends));
        self.activity.report(Report::SendLost);
        self.report(Problem::NotDelivered(self.path.clone(), sends, cause));
    }

    fn report(&self, problem: Problem) {
        let failure = self.node.failure(problem);
        failure
            .about([Concern::Process(self.instance)])
            .report(Severity::Warning);
    }
}

/// Fails the calls among the outputs, and returns the number of sends.
fn fail_all(outputs: Vec<Output>, cause: &Label) -> usize {
    let mut sends = 0;
    for output in outputs {
        match output {
            Output::Send(_) => sends += 1,
            Output::Reply(respond) | Output::Unlock(respond) => respond(Err(cause)),
        }
    }
    sends
}

/// A kill runs only destructors, so this accounts for the outputs that remain.
impl Drop for Driver {
    fn drop(&mut self) {
        let cause = Label::from(KILLED);
        let mut unstored = self.gate.fail(cause.clone());
        unstored.append(&mut self.gate.take_held());
        self.discard(unstored, &cause);
        self.report_unstored_sends(&cause);
        let delivering = self.deliveries.take().map_or(0, |jobs| jobs.len());
        let sends = delivering + fail_all(self.gate.abandon(), &cause);
        if sends > 0 {
            self.lose(sends, cause);
        }
        if let Some(failure) = self.pending_failure.take() {
            self.report(Problem::AlsoFailed(self.path.clone(), failure));
        }
        self.gate.wake_waiters();
    }
}
