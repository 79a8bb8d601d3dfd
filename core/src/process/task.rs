//! The future of a process, which runs the body and then publishes the exit.

use std::any::Any;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Waker};

use super::control::Control;
use super::current::PollGuard;
use super::node::Node;
use super::panic_location;
use crate::failure::FailureBook as _;
use crate::runtime::BoxFuture;
use crate::runtime::audit::{Evidence, FailureEvidence};
use crate::types::{ExitReason, ProcessId};

/// A boxed body.
pub(super) type Body = BoxFuture<'static, ExitReason>;

/// Runs a body to completion. The exit is published only after the body's destructors have
/// run and all descendants have exited, so that a process never outlives its parent.
pub(super) struct ProcessTask {
    node: Node,
    process: ProcessId,
    control: Arc<Control>,
    body: Option<Body>,
    reason: Option<ExitReason>,
    /// The source location of the panic, if known.
    location: Option<Box<str>>,
    published: bool,
}

impl ProcessTask {
    pub(super) fn new(node: Node, process: ProcessId, control: Arc<Control>, body: Body) -> Self {
        Self {
            node,
            process,
            control,
            body: Some(body),
            reason: None,
            location: None,
            published: false,
        }
    }

    fn run(&mut self, context: &mut Context<'_>) -> Poll<ExitReason> {
        if let Some(reason) = self.control.pending_exit(context.waker()) {
            return Poll::Ready(self.drop_body(reason));
        }
        let Some(body) = self.body.as_mut() else {
            return Poll::Ready(ExitReason::Normal);
        };
        let process = self.process;
        let table = self.node.table_address();
        let poll = || {
            let _guard = PollGuard::begin(process, table);
            body.as_mut().poll(context)
        };
        match catch_panic(&self.node, process, poll) {
            Ok(Poll::Pending) => Poll::Pending,
            Ok(Poll::Ready(reason)) => {
                if let ExitReason::Error(_) = reason {
                    attest_failure(&self.node, process, || reason.to_string());
                }
                // A finished async body holds nothing; this only frees its memory.
                self.body = None;
                Poll::Ready(reason)
            }
            Err(payload) => {
                let reason = self.panicked(&*payload);
                Poll::Ready(self.drop_body(reason))
            }
        }
    }

    /// Drops an unfinished body. A panic in a destructor replaces the exit reason, or is added
    /// to an earlier panic.
    fn drop_body(&mut self, reason: ExitReason) -> ExitReason {
        self.node.attest(FailureEvidence::Interrupted(self.process));
        self.control.interrupted.store(true, Ordering::Release);
        let body = self.body.take();
        let Err(payload) = catch_panic(&self.node, self.process, || drop(body)) else {
            return reason;
        };
        match (self.panicked(&*payload), reason) {
            (ExitReason::Panic(last), ExitReason::Panic(first)) => {
                ExitReason::Panic(format!("{last}, after another panic: {first}").into())
            }
            (panicked, _) => panicked,
        }
    }

    fn panicked(&mut self, payload: &(dyn Any + Send)) -> ExitReason {
        let text = crate::runtime::panic_text(payload);
        self.location = panic_location::take(&text);
        ExitReason::Panic(text.into())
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
        let is_childless = if this.reason.is_none() {
            match this.run(context) {
                Poll::Pending => return Poll::Pending,
                Poll::Ready(reason) => {
                    this.reason = Some(reason);
                    this.node.attest(FailureEvidence::BodyEnded(this.process));
                    this.node.begin_exit(this.process, context.waker())
                }
            }
        } else {
            this.node.is_childless(this.process, context.waker())
        };
        if !is_childless {
            return Poll::Pending;
        }
        if let (Some(reason), false) = (&this.reason, this.published) {
            this.published = true;
            let location = this.location.as_deref();
            this.node
                .publish(this.process, &this.control, reason, location);
        }
        Poll::Ready(())
    }
}

impl Drop for ProcessTask {
    fn drop(&mut self) {
        // A process is dropped only when its executor shuts down. Its children are dropped
        // too, so there is nothing to wait for.
        if !self.published {
            let reason = self.drop_body(ExitReason::Killed);
            let reason = self.reason.take().unwrap_or(reason);
            self.node.begin_exit(self.process, Waker::noop());
            let location = self.location.as_deref();
            self.node
                .publish(self.process, &self.control, &reason, location);
        }
    }
}
