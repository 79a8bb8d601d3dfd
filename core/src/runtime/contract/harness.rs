//! The interface that an adapter implements to be tested, and timeouts that do not depend on
//! the adapter's clock.

use std::fmt::Display;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use super::verdict::Broken;
use crate::runtime::{Inbox, Message, Network, NodeId, Port, Runtime};
use crate::sync::{Either, either};

/// The nodes that a harness must be able to run.
pub const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

/// A node that no harness runs and no adapter has an address for.
pub const STRANGER: NodeId = NodeId(99);

/// Runs the nodes of one case. Each case gets a fresh harness, whose nodes have empty
/// storage and can reach each other.
pub trait Harness: Send + Sync + 'static {
    /// The runtime under test.
    type Runtime: Runtime;

    /// Returns the runtime of `node`, one of [`NODES`], starting it if necessary. Returns
    /// the same incarnation until the node crashes.
    fn runtime(&self, node: NodeId) -> impl Future<Output = Self::Runtime> + Send;

    /// Crashes the current incarnation of `node` and starts the next one on the same
    /// storage. Unsynced data may be lost. Completes once no task of the old incarnation is
    /// running.
    fn crash_and_restart(&self, node: NodeId) -> impl Future<Output = Self::Runtime> + Send;

    /// Waits for `duration` on a clock that is not under test.
    fn pass(&self, duration: Duration) -> impl Future<Output = ()> + Send;
}

/// The timeout for expected events. Far longer than any adapter needs, so that only a
/// violation reaches it.
pub(super) const TIMEOUT: Duration = Duration::from_secs(20);

/// The observation period for events that must not occur.
pub(super) const WINDOW: Duration = Duration::from_millis(60);

/// The retransmission interval.
const RESEND_INTERVAL: Duration = Duration::from_millis(25);

/// Waits for an expected event, and fails on timeout.
pub(super) async fn eventually<H: Harness, F: Future>(
    harness: &H,
    what: impl Display,
    work: F,
) -> Result<F::Output, Broken> {
    let output = race(harness, TIMEOUT, work).await;
    output.ok_or_else(|| Broken {
        what: format!("{what} did not come within {TIMEOUT:?}"),
    })
}

/// Waits up to `limit` for `work`. Returns `None` on timeout.
pub(super) async fn race<H: Harness, F: Future>(
    harness: &H,
    limit: Duration,
    work: F,
) -> Option<F::Output> {
    match either(work, harness.pass(limit)).await {
        Either::Left(output) => Some(output),
        Either::Right(()) => None,
    }
}

/// Polls once with a no-op waker.
pub(super) fn poll_once<F: Future>(work: F) -> Poll<F::Output> {
    pin!(work).poll(&mut Context::from_waker(Waker::noop()))
}

/// Retransmits a message until the inbox receives one. Send errors are also retried,
/// because the peer may not be known to be up yet.
pub(super) async fn exchange<H: Harness>(
    harness: &H,
    from: &H::Runtime,
    (to, port): (NodeId, Port),
    payload: &[u8],
    inbox: &mut Inbox,
) -> Result<Message, Broken> {
    let mut rejected = None;
    for _ in 0..TIMEOUT.as_millis() / RESEND_INTERVAL.as_millis() {
        rejected = from.send(to, port, payload.to_vec()).err();
        match race(harness, RESEND_INTERVAL, inbox.receive()).await {
            Some(Some(message)) => return Ok(message),
            Some(None) => break,
            None => {}
        }
    }
    Err(Broken {
        what: match rejected {
            Some(error) => format!("no message arrived at {to}; the last send failed: {error}"),
            None => format!("no message arrived at {to}, though it was sent many times"),
        },
    })
}

/// Returns the runtimes of the first two nodes.
pub(super) async fn two_nodes<H: Harness>(harness: &H) -> (H::Runtime, H::Runtime) {
    let first = harness.runtime(NODES[0]).await;
    (first, harness.runtime(NODES[1]).await)
}
