//! Tasks that run on behalf of another node.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::frame::Response;
use super::letter;
use super::transport::{PendingRequest, Request, Transport};
use super::waiter::Waiter;
use crate::cluster::deadline::Deadline;
use crate::cluster::error::{ReceiverError, Rejection, invalid_result};
use crate::cluster::format::Format;
use crate::cluster::message::{self, Message, truncated};
use crate::cluster::wire;
use crate::failure::Severity;
use crate::process::reply::{ReplySender, reply};
use crate::process::{Context, ExitReason, Node, ProcessId, ProcessSpec};
use crate::runtime::audit::Concern;
use crate::runtime::{BoxFuture, NodeId};
use crate::types::Member;

/// The input of a task that any node can [run](crate::cluster::Cluster::run) on a node that has
/// [added](crate::SystemBuilder::task) its body.
pub trait Task: Message {
    /// The result of the task.
    type Output: Serialize + DeserializeOwned + Send + 'static;
}

/// Requests a task once the link has room for it.
pub(crate) async fn request_task<T: Task>(
    transport: &Arc<Transport>,
    to: NodeId,
    input: &mut T,
    deadline: &Deadline<'_>,
) -> Result<PendingRequest, Rejection> {
    let mut waiter = Waiter::new(transport, to);
    let mut body = letter::Body::default();
    let queued = poll_fn(|task| {
        // An exclusive borrow spares the type of the input `Sync`.
        let input = &mut *input;
        let format = transport.format_for(to, T::ENCODING);
        body.update(format, || wire::encode_message(input, 0, format))?;
        let request = Request::Task(T::NAME, T::VERSION, format);
        waiter.poll(request, body.bytes(), task.waker())
    });
    let queued = deadline.run(queued).await;
    let queued = queued.unwrap_or_else(|| Err(waiter.cause.clone()))?;
    Ok(queued
        .pending
        .unwrap_or_else(|| unreachable!("only a cast has no response")))
}

type Body = BoxFuture<'static, Result<Response, ExitReason>>;
type Prepared = Box<dyn FnOnce(Context) -> Body + Send>;
/// Checks the version of an input and decodes it.
type Prepare = dyn Fn(u32, Format, &[u8]) -> Result<Prepared, Rejection> + Send + Sync;

/// The body of a task type, with its types erased.
#[derive(Clone)]
pub(crate) struct TaskType {
    pub(crate) name: &'static str,
    prepare: Arc<Prepare>,
}

impl TaskType {
    pub(crate) fn new<T, B, F, E>(body: B) -> Self
    where
        T: Task,
        B: Fn(Context, T) -> F + Send + Sync + 'static,
        F: Future<Output = Result<T::Output, E>> + Send + 'static,
        E: Into<ExitReason>,
    {
        let body = Arc::new(body);
        let prepare = move |version: u32, format, input: &[u8]| -> Result<Prepared, Rejection> {
            message::check_type::<T>(T::NAME, version)?;
            let (input, _) = wire::decode_message(input, format, false)?;
            let body = body.clone();
            Ok(Box::new(move |context| {
                Box::pin(async move {
                    let output = body(context, input).await.map_err(Into::into)?;
                    let encoded = wire::encode_reply::<T, _>(&output, format);
                    Ok(encoded.map(Into::into).map_err(invalid_result))
                })
            }))
        };
        Self {
            name: T::NAME,
            prepare: Arc::new(prepare),
        }
    }
}

/// The failure of a task. It is also reported on the task's node, because the response to
/// the caller can be lost.
#[derive(Debug, thiserror::Error)]
#[error("the task {process}, which {caller} started, failed: {reason}")]
struct TaskFailed {
    process: ProcessId,
    caller: Member,
    reason: ExitReason,
}

struct KillOnDrop(Node, ProcessId);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        self.0.kill(self.1);
    }
}

/// The tasks that run as children of the driver.
pub(crate) struct Tasks {
    types: Vec<TaskType>,
    running: BTreeMap<ProcessId, (Member, ReplySender<ExitReason>)>,
}

impl Tasks {
    pub(crate) const fn new(types: Vec<TaskType>) -> Self {
        let running = BTreeMap::new();
        Self { types, running }
    }

    /// Starts a task, and returns its process and its response. Dropping the response kills
    /// the task.
    pub(crate) fn start(
        &mut self,
        context: &Context,
        caller: Member,
        (name, version): (&str, u32),
        format: Format,
        input: &[u8],
    ) -> Result<(ProcessId, BoxFuture<'static, Response>), Rejection> {
        let task = self.types.iter().find(|task| task.name == name);
        let task = task.ok_or_else(|| Rejection::UnknownType(truncated(name)))?;
        let body = (task.prepare)(version, format, input)?;
        let (returned, mut output) = reply();
        let spec = ProcessSpec::new(name).system(false);
        let process = context.spawn_child(spec, async move |context| {
            // The request may have been cancelled.
            drop(returned.send(body(context).await?));
            Ok::<_, ExitReason>(())
        });
        let process = process.map_err(|error| Rejection::NotStarted(error.to_string().into()))?;
        let (exited, exit) = reply();
        self.running.insert(process, (caller, exited));
        let guard = KillOnDrop(context.node().clone(), process);
        let response = async move {
            let _guard = guard;
            let reason = exit.await.unwrap_or(ExitReason::Killed);
            output.close().unwrap_or(Err(ReceiverError::Exited(reason)))
        };
        Ok((process, Box::pin(response)))
    }

    pub(crate) fn exited(&mut self, node: &Node, process: ProcessId, reason: ExitReason) {
        let Some((caller, exited)) = self.running.remove(&process) else {
            return;
        };
        let is_awaited = exited.send(reason.clone()).is_ok();
        if reason.is_abnormal() && (is_awaited || reason != ExitReason::Killed) {
            let failed = TaskFailed {
                process,
                caller,
                reason,
            };
            node.failure(failed)
                .about([Concern::Process(process)])
                .report(Severity::Warning);
        }
    }
}
