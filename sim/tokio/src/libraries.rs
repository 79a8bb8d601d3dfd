//! A tokio runtime on simulated nodes, for libraries that use tokio's tasks and timers
//! directly.

use std::future::poll_fn;
use std::task::Poll;

use steadfast_sim::SimRuntime;

/// Starts a tokio runtime on the current node. Await this before creating anything that may
/// be passed to a library, because only hosts and clients have one from the start. Returns
/// `true` on a simulated node.
pub(crate) async fn prepare() -> bool {
    let Some(runtime) = SimRuntime::current() else {
        return false;
    };
    let mut waits = runtime.start_tokio();
    // The runtime is visible to libraries only from the next poll, so yield once.
    poll_fn(|context| {
        if !waits {
            return Poll::Ready(());
        }
        waits = false;
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
    true
}
