//! The future of a process, which runs the body and then publishes the exit.

use std::any::Any;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Waker, ready};

use super::control::{Control, Watchdog};
use super::current::PollGuard;
use super::node::Node;
use super::panic_location;
use crate::failure::FailureBook as _;
use crate::runtime::BoxFuture;
use crate::runtime::audit::{Evidence, FailureEvidence};
use crate::types::{ExitReason, ProcessId};

/// A boxed body.
pub(super) type Body = BoxFuture<'static, ExitReason>;

/// The stages of a process, in order.
enum Stage {
    Running(Body),
    /// The body has been dropped, and the process waits for its children to exit.
    Draining(ExitReason),
    Published,
}

/// The event that ends [`Stage::Running`].
enum BodyEnd {
    Returned(ExitReason),
    /// An exit signal has terminated the process.
    Terminated(ExitReason),
    Panicked(Box<dyn Any + Send>),
}

/// Runs a body to completion. The exit is published only after the body's destructors have
/// run and all descendants have exited, so that a process never outlives its parent.
pub(super) struct ProcessTask {
    node: Node,
    process: ProcessId,
    control: Arc<Control>,
    stage: Stage,
    watchdogs: Vec<Watchdog>,
    /// The source location of the panic, if known.
    location: Option<Box<str>>,
}

impl ProcessTask {
    pub(super) fn new(node: Node, process: ProcessId, control: Arc<Control>, body: Body) -> Self {
        Self {
            node,
            process,
            control,
            stage: Stage::Running(body),
            watchdogs: Vec::new(),
            location: None,
        }
    }

    /// Goes from [`Stage::Running`] to [`Stage::Draining`].
    fn end_body(&mut self, end: BodyEnd) {
        match end {
            BodyEnd::Returned(reason) => {
                if let ExitReason::Error(_) = reason {
                    attest_failure(&self.node, self.process, || reason.to_string());
                }
                // A finished async body holds nothing, so dropping it cannot panic.
                self.stage = Stage::Draining(reason);
            }
            BodyEnd::Terminated(reason) => self.interrupt_body(reason),
            BodyEnd::Panicked(payload) => {
                let reason = self.panicked(&*payload);
                self.interrupt_body(reason);
            }
        }
    }

    /// Drops an unfinished body. A panic in a destructor replaces the exit reason, or is added
    /// to an earlier panic.
    fn interrupt_body(&mut self, reason: ExitReason) {
        // The flag is set before the destructors run, because those of failures read it.
        self.mark_interrupted();
        let running = std::mem::replace(&mut self.stage, Stage::Draining(reason.clone()));
        let Err(payload) = catch_panic(&self.node, self.process, || drop(running)) else {
            return;
        };
        let reason = match (self.panicked(&*payload), reason) {
            (ExitReason::Panic(last), ExitReason::Panic(first)) => {
                ExitReason::Panic(format!("{last}, after another panic: {first}").into())
            }
            (panicked, _) => panicked,
        };
        self.stage = Stage::Draining(reason);
    }

    /// Records that the process cannot settle its failures, so that dropping one is not an error.
    fn mark_interrupted(&self) {
        self.node.attest(FailureEvidence::Interrupted(self.process));
        self.control.interrupted.store(true, Ordering::Release);
    }

    /// Goes from [`Stage::Draining`] to [`Stage::Published`].
    fn publish(&mut self) {
        // The stage changes first, so that `drop` does not publish again if an exit hook panics.
        if let Stage::Draining(reason) = std::mem::replace(&mut self.stage, Stage::Published) {
            let location = self.location.as_deref();
            self.node
                .publish(self.process, &self.control, &reason, location);
        }
    }

    fn panicked(&mut self, payload: &(dyn Any + Send)) -> ExitReason {
        let text = crate::runtime::panic_text(payload);
        self.location = panic_location::take(&text);
        ExitReason::Panic(text.into())
    }
}

/// Polls a body, unless an exit signal has terminated its process.
fn poll_body(
    body: &mut Body,
    watchdogs: &mut Vec<Watchdog>,
    node: &Node,
    process: ProcessId,
    control: &Control,
    context: &mut Context<'_>,
) -> Poll<BodyEnd> {
    let mut exit = control.pending_exit(context.waker(), watchdogs);
    if exit.is_none() && !watchdogs.is_empty() {
        watchdogs.retain_mut(|watchdog| watchdog.as_mut().poll(context).is_pending());
        // A watchdog may have killed the process, whose body must not be polled again. One that was
        // added meanwhile has woken this task, and gets its first poll then.
        exit = control.pending_exit(context.waker(), watchdogs);
    }
    if let Some(reason) = exit {
        return Poll::Ready(BodyEnd::Terminated(reason));
    }
    let poll = || {
        let _guard = PollGuard::begin(process, node.table_address());
        body.as_mut().poll(context)
    };
    match catch_panic(node, process, poll) {
        Ok(polled) => polled.map(BodyEnd::Returned),
        Err(payload) => Poll::Ready(BodyEnd::Panicked(payload)),
    }
}

/// Catches a panic of a process's code, and attests it before anything can discard it.
fn catch_panic<T>(
    node: &Node,
    process: ProcessId,
    code: impl FnOnce() -> T,
) -> std::thread::Result<T> {
    std::panic::catch_unwind(AssertUnwindSafe(code)).inspect_err(|payload| {
        attest_failure(node, process, || crate::runtime::panic_text(&**payload));
    })
}

fn attest_failure(node: &Node, process: ProcessId, text: impl FnOnce() -> String) {
    node.runtime().attest(|| {
        let text = text().into();
        Evidence::Failure(FailureEvidence::BodyFailed { process, text })
    });
}

impl Future for ProcessTask {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let this = &mut *self;
        let is_childless = match &mut this.stage {
            Stage::Running(body) => {
                let polled = poll_body(
                    body,
                    &mut this.watchdogs,
                    &this.node,
                    this.process,
                    &this.control,
                    context,
                );
                this.end_body(ready!(polled));
                this.node.attest(FailureEvidence::BodyEnded(this.process));
                this.node.begin_exit(this.process, context.waker())
            }
            Stage::Draining(_) => this.node.is_childless(this.process, context.waker()),
            Stage::Published => return Poll::Ready(()),
        };
        if !is_childless {
            return Poll::Pending;
        }
        this.publish();
        Poll::Ready(())
    }
}

impl Drop for ProcessTask {
    fn drop(&mut self) {
        // An unpublished process is dropped only when its executor shuts down. Its children are
        // dropped too, so there is nothing to wait for.
        match self.stage {
            Stage::Running(_) => self.interrupt_body(ExitReason::Killed),
            // The exit reason stays, but the children may still hold failures of this process.
            Stage::Draining(_) => self.mark_interrupted(),
            Stage::Published => return,
        }
        self.node.begin_exit(self.process, Waker::noop());
        self.publish();
    }
}
