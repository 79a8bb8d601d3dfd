//! The obligation of a call to return.

use std::fmt::Display;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use steadfast::Label;
use steadfast::runtime::Identity as _;
use steadfast_sim::SimRuntime;
use steadfast_sim::check::Obligation;

/// The number of such calls so far.
#[derive(Default)]
struct Calls(AtomicU64);

/// Fulfills an obligation when it is dropped, since a cancelled call need not return.
struct Pending(SimRuntime, Label);

impl Drop for Pending {
    fn drop(&mut self) {
        self.0.fulfill(self.1.clone());
    }
}

/// Awaits a call on the node of `runtime`. The run fails unless it returns within `limit`, whatever
/// the faults. Unlike a timeout, the check never wakes the call, so it detects a lost wake-up.
pub(crate) fn in_time<F: Future, N: Display>(
    runtime: &SimRuntime,
    name: N,
    limit: Duration,
    call: F,
) -> impl Future<Output = F::Output> + use<F, N> {
    let (runtime, call) = (runtime.clone(), Box::pin(call));
    async move {
        let number = (runtime.shared_state::<Calls>().0).fetch_add(1, Ordering::Relaxed);
        let (node, incarnation) = (runtime.node(), runtime.incarnation());
        let what = Label::from(format!(
            "{name} returns (call {number} of {node}.{incarnation})"
        ));
        let obligation = Obligation::new(what.clone()).within(limit);
        runtime.owe(obligation.unless_node_ends(node));
        let _pending = Pending(runtime, what);
        call.await
    }
}
