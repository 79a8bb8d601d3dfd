//! The state shared by all parts of a simulated world.

use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use madsim::time::TimeHandle;
use steadfast_base::__private::Mutex;
use steadfast_base::runtime::NodeId;

use super::clock::{SimulatedSleep, SpinDetector};
use super::event_waits::RARE_STEP;
use super::ownership::census_run::CensusHooks;
use super::ownership::{Callers, Inspections, Policy};
use super::state::State;
use crate::check::{Debtor, LedgerEntry, Obligation};
use crate::plan::Plan;

/// A simulated world. Its mutable state is behind one lock, which is never held while code
/// under test runs, or during a call to madsim to kill, restart, pause or resume a node,
/// because madsim calls back.
pub(crate) struct Shared {
    pub(crate) plan: Arc<Plan>,
    pub(crate) shared_state: TypeMap,
    /// Only tests have one.
    pub(crate) policy: Option<Arc<Policy>>,
    pub(crate) census: CensusHooks,
    pub(super) inspections: Inspections,
    pub(super) callers: Callers,
    /// Whether the run collects annotations, for a check without the lock.
    pub(crate) is_annotated: bool,
    /// madsim's clock, which no fault affects.
    pub(super) time: TimeHandle,
    /// The cached time during a task poll, when madsim does not advance it; otherwise 0.
    cached_time: AtomicU64,
    /// The time that a spin has reached, until madsim has caught up with it; otherwise 0.
    spin_end: AtomicU64,
    spins: SpinDetector,
    state: Mutex<State>,
}

impl Shared {
    pub(crate) fn new(plan: Arc<Plan>, time: TimeHandle, state: State) -> Self {
        Self {
            plan,
            shared_state: TypeMap::default(),
            policy: None,
            census: CensusHooks::default(),
            inspections: Inspections::default(),
            callers: Callers::default(),
            is_annotated: state.annotator.is_some(),
            time,
            cached_time: AtomicU64::new(0),
            spin_end: AtomicU64::new(0),
            spins: SpinDetector::new(),
            state: Mutex::new(state),
        }
    }

    /// Returns `true` if the run belongs to a test that checks its tasks.
    pub(crate) fn checks_tasks(&self) -> bool {
        self.policy
            .as_ref()
            .is_some_and(|policy| policy.checks_tasks)
    }

    /// Records the text of a fact as a note, and passes its value to the checkers.
    pub(crate) fn record_fact<F>(&self, node: Option<NodeId>, fact: F)
    where
        F: Display + Send + Sync + 'static,
    {
        let text = fact.to_string().into();
        let now = self.now();
        let mut state = self.lock();
        let event = state.journal.findings.attach_to(text, Box::new(fact));
        state.record(now, node, event);
    }

    /// Records an obligation, unless its debtor has already ended.
    pub(crate) fn owe(&self, node: Option<NodeId>, obligation: Obligation) {
        let has_ended = |debtor| match debtor {
            Debtor::Node(node) => {
                (self.lock().find(node)).is_some_and(|node| node.instance.is_none())
            }
            Debtor::Process(process) => {
                let host = self
                    .lock()
                    .find(process.node)
                    .map(|node| node.processes.clone());
                host.is_some_and(|host| host.is_none_or(|host| !host.is_alive(process)))
            }
        };
        if obligation.debtor.is_some_and(has_ended) {
            self.lock().journal.ledger.count_void();
        } else {
            self.record_fact(node, LedgerEntry::Owed(obligation));
        }
    }

    /// See `EventWaits::next_event`.
    pub(crate) fn next_event(
        &self,
        events: &[&str],
        node: Option<NodeId>,
        skipped: u32,
    ) -> impl Future<Output = NodeId> + Send + use<> {
        let mut state = self.lock();
        if events.contains(&RARE_STEP) {
            state.injector.moments.count_steps();
        }
        state.event_waits.next_event(events, node, skipped)
    }

    /// Returns the simulated time since the start of the run, in nanoseconds.
    pub(crate) fn now(&self) -> u64 {
        self.after_spin(self.poll_start())
    }

    /// Returns the time of madsim's clock since the start of the run, in nanoseconds.
    fn elapsed(&self) -> u64 {
        let elapsed = self.time.elapsed();
        elapsed.as_secs() * 1_000_000_000 + u64::from(elapsed.subsec_nanos())
    }

    /// Waits until `deadline`, in nanoseconds since the start of the run.
    pub(crate) fn sleep_until(self: &Arc<Self>, deadline: u64) -> SimulatedSleep {
        SimulatedSleep::new(self.clone(), deadline)
    }

    /// Like [`now`](Self::now), for the code under test. Advances the time if that code spins.
    pub(crate) fn read_clock(&self) -> u64 {
        self.count_read(true)
    }

    /// The same, for the wall clock of `std::time`.
    pub(crate) fn read_wall_clock(&self) -> u64 {
        self.count_read(false)
    }

    fn count_read(&self, is_early: bool) -> u64 {
        let poll_start = self.poll_start();
        let now = self.after_spin(poll_start);
        if let Some(later) = self.spins.on_read(poll_start, now, is_early) {
            self.spin_end.store(later, Ordering::Relaxed);
            return later;
        }
        now
    }

    /// Returns the time at which an event that is due at `due` occurs. None occurs during a spin.
    pub(super) fn after_spin(&self, due: u64) -> u64 {
        due.max(self.spin_end.load(Ordering::Relaxed))
    }

    /// Returns the time by which a spin is ahead of madsim.
    pub(super) fn spin_time(&self) -> Duration {
        match self.spin_end.load(Ordering::Relaxed) {
            0 => Duration::ZERO,
            end => Duration::from_nanos(end.saturating_sub(self.elapsed())),
        }
    }

    /// Lets madsim catch up with a spin. This fires alarms, so call it after a poll, without the lock.
    pub(crate) fn finish_spin(&self) {
        if self.spin_end.load(Ordering::Relaxed) != 0 {
            madsim::time::advance(self.spin_time());
            self.spin_end.store(0, Ordering::Relaxed);
        }
    }

    /// Returns the simulated time without the spins of the current poll.
    pub(crate) fn poll_start(&self) -> u64 {
        match self.cached_time.load(Ordering::Relaxed) {
            0 => self.elapsed(),
            cached_time => cached_time,
        }
    }

    /// Caches the time before a task is polled; madsim only advances it between polls. Pass
    /// the return value to [`restore_time`](Self::restore_time).
    pub(crate) fn cache_time(&self) -> u64 {
        // Plain loads and stores suffice because a run is single-threaded.
        let outer = self.cached_time.load(Ordering::Relaxed);
        self.cached_time.store(self.elapsed(), Ordering::Relaxed);
        outer
    }

    /// Restores the previous cached time after a poll, and [finishes](Self::finish_spin) its spin.
    pub(crate) fn restore_time(&self, outer: u64) {
        self.cached_time.store(outer, Ordering::Relaxed);
        if outer == 0 {
            self.finish_spin();
        }
    }

    /// Runs `work` at the time of an alarm, which madsim's clock may not have reached yet.
    pub(super) fn no_earlier_than(&self, alarm: u64, work: impl FnOnce()) {
        let outer = self.cached_time.load(Ordering::Relaxed);
        self.cached_time
            .store(self.now().max(alarm), Ordering::Relaxed);
        work();
        self.cached_time.store(outer, Ordering::Relaxed);
    }

    /// Tries to lock the state, for other threads that must not block on the run.
    pub(crate) fn try_lock(&self) -> Option<MutexGuard<'_, State>> {
        self.state.try_lock()
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

/// A map with one lazily created value per type.
///
/// For scenarios and tests only: code on the nodes uses it to report observations to the
/// workload. It survives crashes and is unaffected by faults, so code under test must not
/// rely on it.
#[derive(Default)]
pub(crate) struct TypeMap(Mutex<BTreeMap<TypeId, Arc<dyn Any + Send + Sync>>>);

impl TypeMap {
    pub(crate) fn get<T: Default + Send + Sync + 'static>(&self) -> Arc<T> {
        let mut values = self.0.lock();
        let value = values
            .entry(TypeId::of::<T>())
            .or_insert_with(|| Arc::<T>::default());
        // The key is the type, so the downcast always succeeds.
        value.clone().downcast().unwrap_or_default()
    }

    /// Drops all values, which may form a reference cycle with the map.
    pub(crate) fn clear(&self) {
        let values = std::mem::take(&mut *self.0.lock());
        // Drop outside the lock, because scenario destructors may run.
        drop(values);
    }
}
