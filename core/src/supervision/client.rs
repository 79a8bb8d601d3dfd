//! The client side of a static or dynamic supervisor.

use std::time::Duration;

use super::child_spec::Factory;
use super::error::{CallError, StopError};
use super::machine::{CAPACITY, Reply, StaticCall, StaticRequest};
use super::request::{RequestSender, SendError};
use crate::label::Label;
use crate::process::reply::reply;
use crate::process::{ExitReason, Node, ProcessId};
use crate::runtime::{BoxFuture, Elapsed, timeout};

/// The default call timeout. Longer than a worker's default shutdown timeout of 5 s.
const CALL_LIMIT: Duration = Duration::from_secs(30);

/// The future of a response.
pub(super) type ResponseFuture<'a, T> = BoxFuture<'a, Result<T, CallError>>;

/// Returns the number of calls that each queue of a supervisor holds.
pub(super) fn capacity(node: &Node) -> usize {
    node.runtime()
        .budget("steadfast.limit.supervisor_calls", CAPACITY)
}

/// Reports that a supervisor's queue has refused a call, and returns the caller's error.
pub(super) fn report_overload(node: &Node) -> CallError {
    let error = CallError::Overloaded {
        limit: capacity(node),
    };
    node.refuse("calls to a supervisor", error)
}

/// Sends requests of type `Q` to one supervisor.
pub(super) struct Client<Q> {
    pub(super) node: Node,
    pub(super) process: ProcessId,
    /// The timeout of each call.
    pub(super) limit: Duration,
    requests: RequestSender<Q>,
}

impl<Q> Clone for Client<Q> {
    fn clone(&self) -> Self {
        Self {
            node: self.node.clone(),
            process: self.process,
            limit: self.limit,
            requests: self.requests.clone(),
        }
    }
}

impl<Q: Send> Client<Q> {
    pub(super) const fn new(node: Node, process: ProcessId, requests: RequestSender<Q>) -> Self {
        Self {
            node,
            process,
            limit: CALL_LIMIT,
            requests,
        }
    }

    /// Sends a request and waits for the response.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the request, unless the supervisor has begun processing
    /// it.
    pub(super) fn request<T: Send + 'static>(
        &self,
        request: impl FnOnce(Reply<T>) -> Q,
    ) -> ResponseFuture<'_, T> {
        let (sender, receiver) = reply();
        let sent = self.requests.send(request(sender), capacity(&self.node));
        Box::pin(async move {
            sent.map_err(|rejected| match rejected {
                SendError::Closed => CallError::Gone,
                SendError::Full => report_overload(&self.node),
            })?;
            match timeout(self.node.runtime(), self.limit, receiver).await {
                Ok(response) => response.ok_or(CallError::Gone),
                Err(Elapsed { limit }) => Err(CallError::TimedOut { limit }),
            }
        })
    }

    /// Requests a shutdown, kills the supervisor after `limit`, and waits until it and all
    /// its descendants have exited.
    pub(super) fn stop(&self, limit: Duration) -> BoxFuture<'_, Result<ExitReason, StopError>> {
        let node = &self.node;
        let process = self.process;
        Box::pin(async move {
            let exited = node.watch_exit(process);
            node.exit(process, &ExitReason::SHUTDOWN);
            let caller = node.calling_descendant(process);
            if caller.is_some_and(|caller| caller.traps_exits) {
                // The caller would wait for its own exit. A caller that does not trap exits
                // is terminated while it waits.
                return Err(StopError::WouldDeadlock);
            }
            match timeout(node.runtime(), limit, exited).await {
                Ok(Some(reason)) => Ok(reason),
                Ok(None) => Err(StopError::Gone),
                Err(_) => {
                    let exited = node.watch_exit(process);
                    node.kill(process);
                    // `None` means that the supervisor exited between the timeout and the
                    // kill.
                    drop(exited.await);
                    Err(StopError::Killed { limit })
                }
            }
        })
    }

    /// Waits for the supervisor to exit and returns its exit reason, even if it has already
    /// exited.
    pub(super) fn ended(&self) -> BoxFuture<'_, ExitReason> {
        Box::pin(async move {
            let reason = self.node.watch_exit(self.process).await;
            self.requests.exit_reason(reason)
        })
    }

    /// Returns the details if the supervisor exceeded its restart limit.
    pub(super) fn limit_exceeded(&self) -> Option<Label> {
        self.requests.limit_exceeded()
    }
}

impl Client<StaticRequest<Factory>> {
    /// Sends a call to a static supervisor, with the caller's position in the tree.
    pub(super) fn call<T: Send + 'static>(
        &self,
        call: impl FnOnce(Reply<T>) -> StaticCall<Factory>,
    ) -> ResponseFuture<'_, T> {
        let caller = self.node.calling_descendant(self.process);
        self.request(|reply| StaticRequest {
            call: call(reply),
            caller,
        })
    }
}
