//! The process of a member.

use std::future::Future;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context as TaskContext, Poll};
use std::time::Duration;

use steadfast::Label;
use steadfast::failure::Severity;
use steadfast::process::{Context, ExitReason, Node, ProcessSpec, SpawnError};
use steadfast::runtime::{Port, Request, Responder, Runtime, SendError};
use steadfast::store::Store;
use steadfast::supervision::ChildSpec;

use super::restrictions::Restrictions;
use super::rpc::{Message, decode, encode};
use super::service::Service;

/// Maximum number of concurrent requests. Further ones are declined.
const WORK_MAX: usize = 4_096;

type Work = Pin<Box<dyn Future<Output = ()> + Send>>;

/// A server of a simulated etcd cluster, backed by a store.
///
/// With a [`LocalStore`](steadfast::store::LocalStore), the member loses its data when its
/// node crashes. With the store of a node's `RaftStore`, even in a group of one, the data
/// is durable.
#[derive(Debug)]
pub enum Member {}

impl Member {
    /// Start timeout of the child.
    const START_LIMIT: Duration = Duration::from_secs(5);

    /// Starts an unsupervised member.
    ///
    /// # Errors
    ///
    /// See [`SpawnError`].
    pub fn start(
        node: &Node,
        name: impl Into<Label>,
        store: Store,
        port: Port,
    ) -> Result<(), SpawnError> {
        let first = first(node.runtime());
        node.start(ProcessSpec::new(name), move |context| {
            run(context, store, port, first, Restrictions::default())
        })?;
        Ok(())
    }

    /// Returns a child spec for a member, which should start after its store. Each start
    /// begins with no connections.
    pub fn child_spec<R: Runtime>(
        runtime: &R,
        id: impl Into<Label>,
        store: Store,
        port: Port,
    ) -> ChildSpec {
        Self::restricted(runtime, id, store, port, Restrictions::default())
    }

    /// Like [`child_spec`](Self::child_spec), for a member that enforces `restrictions`.
    /// Pass the same restrictions to all members of a cluster.
    pub fn restricted<R: Runtime>(
        runtime: &R,
        id: impl Into<Label>,
        store: Store,
        port: Port,
        restrictions: Restrictions,
    ) -> ChildSpec {
        let runs = Arc::new(AtomicU64::new(first(runtime)));
        let body = move |context: Context| {
            // Reserve more IDs than one start can use.
            let first = runs.fetch_add(1 << 20, Ordering::Relaxed);
            run(context, store.clone(), port, first, restrictions.clone())
        };
        ChildSpec::worker(id, body).acknowledged(Self::START_LIMIT)
    }
}

/// Returns the first connection ID for the node's incarnation.
fn first<R: Runtime>(runtime: &R) -> u64 {
    u64::from(runtime.incarnation().0) << 32
}

async fn run(
    context: Context,
    store: Store,
    port: Port,
    first: u64,
    restrictions: Restrictions,
) -> ExitReason {
    let opened = Responder::open(context.runtime(), port, WORK_MAX);
    let mut responder = match context.track_failure(opened) {
        Ok(responder) => responder,
        Err(failure) => return failure.escalate(),
    };
    context.ready();
    let runtime = context.runtime().clone();
    let service = Arc::new(Service::new(runtime, store, first, restrictions));
    let mut work: Vec<Work> = Vec::new();
    loop {
        let request = {
            let mut next = pin!(responder.receive());
            std::future::poll_fn(|task| {
                advance(&mut work, task);
                next.as_mut().poll(task)
            })
            .await
        };
        let Some(request) = request else {
            return ExitReason::failed("the port of the member was closed");
        };
        let node = context.node().clone();
        if work.len() < WORK_MAX {
            work.push(Box::pin(handle_request(node, service.clone(), request)));
        } else {
            warn_if_unsent(&node, request.decline());
        }
    }
}

/// Polls all in-flight requests in arrival order.
fn advance(work: &mut Vec<Work>, task: &mut TaskContext<'_>) {
    work.retain_mut(|work| work.as_mut().poll(task) == Poll::Pending);
}

async fn handle_request<R: Runtime>(node: Node, service: Arc<Service<R>>, request: Request<R>) {
    let Some(message) = decode::<Message>(&request.payload) else {
        return warn_if_unsent(&node, request.decline());
    };
    // Duplicates and requests to a hung member get no response.
    if let Some(reply) = service.serve(message).await {
        warn_if_unsent(&node, request.answer(&encode(&reply)));
    }
}

/// Reports a failed send as a warning. To the client, the response is lost.
fn warn_if_unsent(node: &Node, sent: Result<(), SendError>) {
    if let Err(error) = sent {
        node.failure(error).report(Severity::Warning);
    }
}
