//! The workload's view of a run, from outside the nodes.

use std::fmt;
use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

#[cfg(feature = "library")]
use steadfast::process::Node;
use steadfast_base::label::Label;
use steadfast_base::runtime::{Incarnation, NodeId};

use super::calls;
use super::incident::{Incident, Incidents};
use super::runtime::{Census, Processes, Shared, nanoseconds};
use crate::check::{LedgerEntry, Obligation};
use crate::plan::Plan;

/// A handle to the simulated world. Cheap to clone.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
///
/// use steadfast_sim::{NodeId, TestError, World};
///
/// async fn workload(world: World) -> Result<(), TestError> {
///     let limit = Duration::from_secs(1);
///     assert!(world.until(limit, || world.is_up(NodeId(1))).await);
///
///     // Time is simulated, so this returns at once.
///     world.sleep(Duration::from_secs(5)).await;
///     assert!(world.time() >= Duration::from_secs(5));
///     Ok(())
/// }
///
/// steadfast_sim::test("time_passes").seeds(0..3).run(workload);
/// ```
#[derive(Clone)]
pub struct World {
    shared: Arc<Shared>,
    /// The origin of its times. A repetition of the workload in a census run starts at zero again.
    origin: Duration,
}

impl World {
    /// The polling interval of [`until`](Self::until), in simulated time.
    pub const POLL_INTERVAL: Duration = Duration::from_millis(1);

    pub(crate) const fn new(shared: Arc<Shared>) -> Self {
        let origin = Duration::ZERO;
        Self { shared, origin }
    }

    /// Returns a handle whose time starts now.
    pub(crate) fn restarted(self) -> Self {
        let origin = Duration::from_nanos(self.shared.now());
        Self { origin, ..self }
    }

    pub(crate) fn shared(&self) -> Arc<Shared> {
        Arc::clone(&self.shared)
    }

    /// Returns the run's value of type `T`, which is shared by the workload and all nodes.
    /// See [`SimRuntime::shared_state`](crate::SimRuntime::shared_state).
    #[must_use]
    pub fn shared_state<T: Default + Send + Sync + 'static>(&self) -> Arc<T> {
        self.shared.shared_state.get()
    }

    /// Returns the plan of the run.
    #[must_use]
    pub fn plan(&self) -> &Arc<Plan> {
        &self.shared.plan
    }

    /// Returns the simulated time since the start of the run. Nodes cannot observe this
    /// clock.
    #[must_use]
    pub fn time(&self) -> Duration {
        Duration::from_nanos(self.shared.read_clock()).saturating_sub(self.origin)
    }

    /// Waits for `duration` of simulated time.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the timer.
    pub fn sleep(&self, duration: Duration) -> impl Future<Output = ()> + Send + use<> {
        self.sleep_until(self.time().saturating_add(duration))
    }

    /// Waits until `time`, measured in simulated time from the start of the run. Completes
    /// immediately if that time has passed.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the timer.
    pub fn sleep_until(&self, time: Duration) -> impl Future<Output = ()> + Send + use<> {
        let deadline = nanoseconds(time.saturating_add(self.origin));
        self.shared.sleep_until(deadline)
    }

    /// Waits until `condition` holds, for at most `limit` of simulated time, and returns
    /// whether it held. The condition is evaluated immediately, then every
    /// [`POLL_INTERVAL`](Self::POLL_INTERVAL), and once more at the deadline.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future has no effect.
    pub async fn until(&self, limit: Duration, mut condition: impl FnMut() -> bool) -> bool {
        let deadline = self.time().saturating_add(limit);
        loop {
            if condition() {
                return true;
            }
            let now = self.time();
            if now >= deadline {
                return false;
            }
            let next = now.saturating_add(Self::POLL_INTERVAL);
            self.sleep_until(next.min(deadline)).await;
        }
    }

    /// Awaits `call` with a timeout of `limit` in simulated time. Returns `None` on
    /// timeout.
    ///
    /// Use this for every call into a node from outside: a crashed node never responds, and
    /// timeouts on its own clock never fire.
    ///
    /// A test with the recommended faults is inconclusive if its calls return a `Result`, but none of
    /// them ever returns `Ok`.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future drops the call.
    pub async fn within<T>(&self, limit: Duration, call: impl Future<Output = T>) -> Option<T> {
        let mut call = pin!(call);
        let mut timeout = pin!(self.sleep(limit));
        let output = std::future::poll_fn(|context| match call.as_mut().poll(context) {
            Poll::Ready(result) => Poll::Ready(Some(result)),
            Poll::Pending => timeout.as_mut().poll(context).map(|()| None),
        })
        .await;
        if self.shared.policy.is_some() {
            calls::record(output.as_ref());
        }
        output
    }

    /// Returns the process tree of the node's current incarnation, or `None` if the node is
    /// down. The node can crash at any time, after which operations on the returned handle
    /// have no effect.
    #[must_use]
    #[cfg(feature = "library")]
    pub fn node(&self, node: NodeId) -> Option<Node> {
        self.processes(node)
    }

    pub(crate) fn processes(&self, node: NodeId) -> Option<Processes> {
        self.shared.lock().find(node)?.processes.clone()
    }

    /// Returns the node's most recently started incarnation, or `None` if the node has
    /// never started or does not exist.
    #[must_use]
    pub fn incarnation(&self, node: NodeId) -> Option<Incarnation> {
        let last = self.shared.lock().find(node)?.incarnation;
        (last > 0).then_some(Incarnation(last))
    }

    /// Returns whether the node is up. A paused node counts as up.
    #[must_use]
    pub fn is_up(&self, node: NodeId) -> bool {
        let state = self.shared.lock();
        state.find(node).is_some_and(|node| node.instance.is_some())
    }

    /// Returns the quorum that was healed for the liveness phase, in ascending order. It
    /// includes every host beside a system, and is empty before that phase.
    #[must_use]
    pub fn core(&self) -> Vec<NodeId> {
        self.shared.lock().injector.core()
    }

    /// Returns the incidents that all nodes have reported so far, oldest first, including those
    /// of nodes that have since crashed.
    ///
    /// It omits the warnings that a budget has refused a request whose caller has received the
    /// error. Those are only in the node's log and in `System::status`.
    ///
    /// # Panics
    ///
    /// Panics if there were more than 10,000.
    #[must_use]
    pub fn incidents(&self) -> Vec<Incident> {
        let incidents = self.shared.lock().journal.incidents.all();
        incidents.unwrap_or_else(|| {
            let limit = Incidents::KEPT_MAX;
            panic!("the run has more than {limit} incidents, which is the limit of `incidents`")
        })
    }

    /// Returns the number of live tasks and spawned actors, by host and `spawn` site.
    #[must_use]
    pub fn census(&self) -> Census {
        Census::take(&self.shared.lock())
    }

    /// Records a note in the trace. Scenario checkers can read notes, and faults can be
    /// triggered by them.
    pub fn note(&self, text: impl Into<Label>) {
        let text = text.into();
        let now = self.shared.now();
        self.shared.lock().record_note(now, None, text);
    }

    /// Records a note with a typed value; see [`SimRuntime::fact`](crate::SimRuntime::fact).
    pub fn fact(&self, fact: impl fmt::Display + Send + Sync + 'static) {
        self.shared.record_fact(None, fact);
    }

    /// Records an obligation; see [`Obligation`].
    pub fn owe(&self, obligation: Obligation) {
        self.shared.owe(None, obligation);
    }

    /// Fulfills the [`Obligation`] with this text, even if that is recorded later.
    pub fn fulfill(&self, what: impl Into<Label>) {
        self.fact(LedgerEntry::Fulfilled(what.into()));
    }
}

impl fmt::Debug for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("World")
            .field("scenario", &self.shared.plan.scenario)
            .field("seed", &self.shared.plan.seed)
            .field("time", &self.time())
            .finish()
    }
}
