//! One incarnation of a node, and the runtime handle that its code uses.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use madsim::runtime::NodeHandle;
use steadfast_base::__private::audit::Evidence;
use steadfast_base::event::Event;
use steadfast_base::label::Label;
use steadfast_base::runtime::{Entropy, EntropyStream, Identity, Incarnation, NodeId, Observer};
use steadfast_base::types::ProcessId;

use crate::check::{LedgerEntry, Obligation};
use crate::plan::Key;
use crate::record::Origin;
use crate::run::os::record_assertion;
use crate::run::panic::unseen_panic;
use crate::run::runtime::annotate::library::{annotate_actor_type, annotate_detail};
use crate::run::runtime::annotate::{annotate_caller, annotate_for_snapshot};
use crate::run::runtime::faults::fault_point;
use crate::run::runtime::ownership::Policy;
use crate::run::runtime::ownership::on_evidence;
use crate::run::runtime::task::Schedule;
use crate::run::runtime::task::current;
use crate::run::runtime::{Shared, SimFiles};
use crate::trace::{RunEvent, TaskId, TraceEvent};

/// One incarnation of a node. Its operations have no effect once it is dead.
pub(crate) struct NodeInstance {
    pub(crate) node: NodeId,
    pub(crate) incarnation: Incarnation,
    pub(crate) shared: Arc<Shared>,
    /// madsim's spawner for this incarnation.
    pub(crate) handle: NodeHandle,
    /// The ordinal of the task being polled, or 0 for none.
    pub(crate) polled: AtomicU64,
    /// `None` if madsim chooses among its tasks.
    pub(crate) schedule: Option<Arc<Schedule>>,
    alive: AtomicBool,
    crashed_itself: AtomicBool,
    /// Whether its main function has returned, so that tokio would drop its tasks.
    returned: AtomicBool,
    /// The wrapping offset of the monotonic clock from simulated time, in nanoseconds.
    /// Valid while `has_clock_offset` is set.
    clock_offset: AtomicU64,
    /// Whether the clock rate has never changed, so that the clock can be read without the
    /// lock.
    has_clock_offset: AtomicBool,
}

// Every socket, timer and task handle refers to an instance. Without these implementations, the
// compiler would walk the whole simulator for each future that must be `Send`.
#[expect(unsafe_code, reason = "states what the compiler would derive")]
const _: () = {
    // SAFETY: every field is `Send`, which `fields` proves.
    unsafe impl Send for NodeInstance {}
    // SAFETY: every field is `Sync`, which `fields` proves.
    unsafe impl Sync for NodeInstance {}

    #[expect(dead_code, reason = "it only has to compile")]
    fn fields(instance: NodeInstance) -> impl Send + Sync {
        let NodeInstance {
            node,
            incarnation,
            shared,
            handle,
            polled,
            schedule,
            alive,
            crashed_itself,
            returned,
            clock_offset,
            has_clock_offset,
        } = instance;
        let atomics = (
            polled,
            alive,
            crashed_itself,
            returned,
            clock_offset,
            has_clock_offset,
        );
        (node, incarnation, shared, handle, schedule, atomics)
    }
};

// As with tokio's sockets and timers, a panic of the program leaves this state consistent.
impl std::panic::RefUnwindSafe for NodeInstance {}

impl NodeInstance {
    pub(crate) fn new(
        node: NodeId,
        incarnation: Incarnation,
        shared: Arc<Shared>,
        handle: NodeHandle,
    ) -> Self {
        let key = Key::new(shared.plan.scheduler_seed, "schedule");
        let key = key.with(node.0.into()).with(incarnation.0.into());
        Self {
            schedule: Schedule::new(shared.plan.order, key),
            node,
            incarnation,
            shared,
            handle,
            polled: AtomicU64::new(0),
            alive: AtomicBool::new(true),
            crashed_itself: AtomicBool::new(false),
            returned: AtomicBool::new(false),
            clock_offset: AtomicU64::new(0),
            has_clock_offset: AtomicBool::new(false),
        }
    }

    /// Returns the monotonic clock reading, or `None` if reading it requires the lock.
    pub(crate) fn fast_clock(&self, now: u64) -> Option<u64> {
        let has_clock_offset = self.has_clock_offset.load(Ordering::Relaxed);
        has_clock_offset.then(|| now.wrapping_add(self.clock_offset.load(Ordering::Relaxed)))
    }

    /// Sets the clock's constant offset from simulated time, or `None` if it has none.
    pub(crate) fn set_clock_offset(&self, clock_offset: Option<u64>) {
        self.clock_offset
            .store(clock_offset.unwrap_or(0), Ordering::Relaxed);
        self.has_clock_offset
            .store(clock_offset.is_some(), Ordering::Relaxed);
    }

    pub(crate) const fn task_id(&self, ordinal: u64) -> TaskId {
        TaskId {
            node: self.node,
            incarnation: self.incarnation,
            ordinal,
        }
    }

    pub(crate) fn is_alive(&self) -> bool {
        // A run is single-threaded, so relaxed ordering suffices.
        self.alive.load(Ordering::Relaxed)
    }

    pub(crate) fn note_return(&self) {
        self.returned.store(true, Ordering::Relaxed);
    }

    pub(crate) fn has_returned(&self) -> bool {
        self.returned.load(Ordering::Relaxed)
    }

    pub(crate) fn note_own_crash(&self) {
        self.crashed_itself.store(true, Ordering::Relaxed);
    }

    /// Returns whether its own call has crashed it. The rest of that poll may still run its code.
    pub(crate) fn has_crashed_itself(&self) -> bool {
        self.crashed_itself.load(Ordering::Relaxed)
    }

    pub(crate) fn die(&self) {
        self.alive.store(false, Ordering::Relaxed);
    }
}

/// The runtime of one incarnation of a simulated node. Cheap to clone.
///
/// Once the incarnation is dead, the handle is inert: it records, sends and writes nothing,
/// its timers never fire, file operations fail or never complete, and spawned tasks are
/// aborted immediately.
#[derive(Clone)]
pub struct SimRuntime(pub(crate) Arc<NodeInstance>);

impl SimRuntime {
    /// Returns the runtime of the node whose task is being polled, or `None` outside of a
    /// simulation.
    ///
    /// The workload of a test runs on its own host, which is exempt from node faults, and
    /// gets that host's runtime. The host's id follows that of the last node. It can reach
    /// nodes through TCP and UDP, but not through runtime messages.
    ///
    /// ```
    /// assert!(steadfast_sim::SimRuntime::current().is_none());
    /// ```
    #[must_use]
    pub fn current() -> Option<Self> {
        current()
    }

    /// Returns the run's shared value of type `T`, creating it on first use.
    ///
    /// The value belongs to the run rather than the node, so it survives crashes and is
    /// unaffected by faults. Code on a node uses it to report observations to the workload;
    /// code under test must not rely on it.
    #[must_use]
    pub fn shared_state<T: Default + Send + Sync + 'static>(&self) -> Arc<T> {
        self.0.shared.shared_state.get()
    }

    /// Returns path-based access to the node's files.
    #[must_use]
    pub fn files(&self) -> SimFiles {
        SimFiles::new(self.clone())
    }

    /// Returns the node's monotonic clock as a standard `Instant`. On this node, it equals
    /// [`std::time::Instant::now`].
    #[expect(clippy::disallowed_types, reason = "converts to the standard type")]
    #[must_use]
    pub fn instant(&self) -> std::time::Instant {
        let instance = &self.0;
        let now = instance.shared.read_clock();
        let simulated = instance.shared.time.now_instant() + instance.shared.spin_time();
        if instance.fast_clock(now).is_some() {
            return simulated;
        }
        let mut state = instance.shared.lock();
        state.note_clock_read(now, instance.node);
        let reading = state.node(instance.node).clock.run_time(now);
        let behind = Duration::from_nanos(now.saturating_sub(reading));
        let ahead = Duration::from_nanos(reading.saturating_sub(now));
        simulated.checked_sub(behind).unwrap_or(simulated) + ahead
    }

    /// Records a note for this node in the trace; see [`World::note`](crate::World::note).
    /// Notes of a dead incarnation are discarded.
    pub fn note(&self, text: impl Into<Label>) {
        if !self.0.is_alive() {
            return;
        }
        let text = text.into();
        self.record(TraceEvent::Run(RunEvent::Note { text }));
    }

    /// Records the text of `fact` as a [note](Self::note). Checkers receive the value from
    /// [`Findings::fact`](crate::check::Findings::fact).
    pub fn fact(&self, fact: impl fmt::Display + Send + Sync + 'static) {
        if self.0.is_alive() {
            self.0.shared.record_fact(Some(self.0.node), fact);
        }
    }

    /// Records an obligation, unless this incarnation is dead; see [`Obligation`].
    pub fn owe(&self, obligation: Obligation) {
        if self.0.is_alive() {
            self.0.shared.owe(Some(self.0.node), obligation);
        }
    }

    /// Fulfills the [`Obligation`] with this text, even if that is recorded later.
    pub fn fulfill(&self, what: impl Into<Label>) {
        self.fact(LedgerEntry::Fulfilled(what.into()));
    }

    /// Records an event of this node, which must be alive.
    pub(crate) fn record(&self, event: TraceEvent) {
        let shared = &self.0.shared;
        let now = shared.now();
        shared.lock().record(now, Some(self.0.node), event);
    }
}

impl Identity for SimRuntime {
    fn node(&self) -> NodeId {
        self.0.node
    }

    fn incarnation(&self) -> Incarnation {
        self.0.incarnation
    }
}

impl Observer for SimRuntime {
    fn observe(&self, event: &Event) {
        if !self.0.is_alive() {
            return;
        }
        if self.0.shared.is_annotated && matches!(event, Event::Coordination(_)) {
            annotate_caller(&self.0);
        }
        self.record(TraceEvent::Core(event.clone()));
    }

    fn prints_incidents(&self) -> bool {
        false
    }

    fn unseen_panic(&self, process: ProcessId, path: &str, text: &str) {
        if self.0.is_alive() && !self.0.shared.lock().panics.tolerates_latest() {
            let description =
                format!("{process} ({path}), a process that is neither supervised nor awaited");
            self.0.shared.lock().end(unseen_panic(text, &description));
        }
    }

    fn fault_point(&self, name: &'static str) -> bool {
        let shared = &self.0.shared;
        if !self.0.is_alive() {
            return false;
        }
        let now = shared.now();
        fault_point(&mut shared.lock(), now, self.0.node, name)
    }

    fn sometimes(&self, name: &'static str, condition: bool) {
        if self.0.is_alive() {
            let shared = &self.0.shared;
            let is_allowed = |policy: &Arc<Policy>| policy.allows_assertion(name);
            if condition || !shared.policy.as_ref().is_some_and(is_allowed) {
                record_assertion(name, condition);
            }
            if condition {
                let now = shared.now();
                shared
                    .lock()
                    .step(now, self.0.node, None, format_args!("`{name}`"));
            }
        }
    }

    fn is_audited(&self) -> bool {
        true
    }

    fn audits_states(&self) -> bool {
        (self.0.shared.policy.as_ref()).is_some_and(|policy| policy.audits_states)
    }

    fn audit(&self, evidence: &Evidence) {
        if self.0.is_alive() {
            let shared = &self.0.shared;
            let now = shared.now();
            let mut state = shared.lock();
            let node = self.0.node;
            match evidence {
                Evidence::Actor(evidence) => on_evidence(&mut state, now, node, evidence),
                Evidence::Transition { machine, variant } => {
                    state.step(now, node, None, format_args!("{machine} {variant}"));
                }
                // Only replays have most of these, so a checker must not depend on them.
                Evidence::Detail(detail) => {
                    annotate_detail(&mut state, now, node, detail);
                    annotate_for_snapshot(&mut state, now, node, detail);
                }
                Evidence::Upgrade(upgrade) => {
                    annotate_actor_type(&mut state, now, node, upgrade);
                    state.journal.audit(now, evidence);
                }
                Evidence::Work(_)
                | Evidence::Failure(_)
                | Evidence::Coordination(_)
                | Evidence::Cluster(_)
                | Evidence::Loss(_) => state.journal.audit(now, evidence),
            }
        }
    }
}

impl Entropy for SimRuntime {
    fn stream(&self, label: &str) -> EntropyStream {
        let instance = &self.0;
        let key = Key::new(instance.shared.plan.seed, "entropy")
            .with(u64::from(instance.node.0))
            .with(u64::from(instance.incarnation.0))
            .with_text(label);
        let mut seed = [0; 32];
        for (word, bytes) in seed.as_chunks_mut().0.iter_mut().enumerate() {
            *bytes = key.with(word as u64).bits().to_le_bytes();
        }
        EntropyStream::from_seed(seed)
    }
}

impl fmt::Debug for SimRuntime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SimRuntime({}.{})", self.0.node, self.0.incarnation)
    }
}

/// Ends the run with a violation, whether or not a fault is active.
pub fn violate(runtime: &SimRuntime, invariant: &str, detail: String) {
    let shared = &runtime.0.shared;
    let now = shared.now();
    let mut state = shared.lock();
    state
        .journal
        .violate(now, Origin::Host.key(), invariant, detail);
    state.wake_director();
}
