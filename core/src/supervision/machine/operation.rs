//! A static supervisor's unit of work: children to stop, then children to start.

use std::collections::VecDeque;

use super::table::ChildKey;
use super::{Reply, Response};
use crate::process::{ExitReason, ProcessId};
use crate::supervision::child_info::StartedChild;
use crate::supervision::error::{
    CallError, RestartChildError, RestartGroupError, StartChildError, StartError,
    TerminateChildError,
};
use crate::supervision::policy::ChildPolicy;

/// The reason for an operation, and its reply channel if it has one.
pub(super) enum Purpose {
    /// The first start of all children.
    Begin,
    /// A restart. A failed start is retried later.
    Restart,
    /// A requested restart. If a start fails, the caller receives the error and the
    /// operation continues as a [`Restart`](Self::Restart).
    RestartGroup(Reply<Result<(), RestartGroupError>>),
    /// Siblings are stopped before a restart delay.
    StopSiblings,
    /// A child is added.
    StartChild(Reply<Result<StartedChild, StartChildError>>),
    /// A stopped child is started again on request.
    RestartChild(Reply<Result<StartedChild, RestartChildError>>),
    /// A child is stopped on request. The reply channel is `None` if the reply was already
    /// sent.
    TerminateChild(
        Box<Termination>,
        Option<Reply<Result<(), TerminateChildError>>>,
    ),
    /// The first start has failed. The children that have started keep running until the exit signal,
    /// after which the supervisor shuts down with this error.
    StartFailed(StartError),
    /// All children are stopped, then the supervisor exits.
    Shutdown(ExitReason, Option<StartError>),
}

/// A child that is stopped on request.
pub(super) struct Termination {
    pub(super) policy: ChildPolicy,
    /// The child's most recent process.
    pub(super) process: Option<ProcessId>,
    /// Siblings that were stopped for its restart, and start without it.
    pub(super) siblings: Vec<ChildKey>,
}

impl Purpose {
    /// Builds an error reply for the caller of an interrupted operation, if there is one.
    pub(super) fn abandon(self, error: CallError) -> Option<Response> {
        match self {
            Self::Begin
            | Self::Restart
            | Self::StopSiblings
            | Self::StartFailed(_)
            | Self::Shutdown(..) => None,
            Self::StartChild(reply) => Some(Response::new(reply, Err(error.into()))),
            Self::RestartGroup(reply) => Some(Response::new(reply, Err(error.into()))),
            Self::RestartChild(reply) => Some(Response::new(reply, Err(error.into()))),
            Self::TerminateChild(_, reply) => {
                reply.map(|reply| Response::new(reply, Err(error.into())))
            }
        }
    }

    /// Builds an error reply for the caller that requested a stop. The operation continues.
    pub(super) fn respond_early(&mut self, error: CallError) -> Option<Response> {
        match self {
            Self::TerminateChild(_, reply) => {
                let reply = reply.take();
                reply.map(|reply| Response::new(reply, Err(error.into())))
            }
            Self::RestartGroup(_) => {
                let before = std::mem::replace(self, Self::Restart);
                before.abandon(error)
            }
            Self::Begin
            | Self::Restart
            | Self::StopSiblings
            | Self::StartChild(_)
            | Self::RestartChild(_)
            | Self::StartFailed(_)
            | Self::Shutdown(..) => None,
        }
    }
}

/// An operation and its remaining steps.
pub(super) struct Operation {
    /// Children to stop sequentially, before any child starts.
    pub(super) stops: VecDeque<ChildKey>,
    /// Children to start sequentially.
    pub(super) starts: VecDeque<ChildKey>,
    pub(super) purpose: Purpose,
    /// The child that made the request, directly or through a descendant.
    pub(super) caller: Option<ProcessId>,
}

impl Operation {
    pub(super) fn new(purpose: Purpose) -> Self {
        Self {
            stops: VecDeque::new(),
            starts: VecDeque::new(),
            purpose,
            caller: None,
        }
    }

    pub(super) fn stop(mut self, children: impl IntoIterator<Item = ChildKey>) -> Self {
        self.stops.extend(children);
        self
    }

    pub(super) fn start(mut self, children: impl IntoIterator<Item = ChildKey>) -> Self {
        self.starts.extend(children);
        self
    }
}
