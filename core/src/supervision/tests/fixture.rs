//! A node, test-controlled children, and helpers that summarize their events.

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker};
use std::time::Duration;

use crate::event::{Event, SupervisionEvent};
use crate::process::{Context, ExitReason, IntoExit, Node, ProcessId, StartInfo};
use crate::runtime::Clock;
use crate::supervision::{
    Backoff, ChildSpec, ChildStatus, DynamicSupervisor, DynamicSupervisorRef,
    DynamicSupervisorSpec, RestartLimit, Strategy, Supervisor, SupervisorRef, SupervisorSpec,
};
use crate::testing::{self};
pub(super) use crate::testing::{assert_contains, incidents, millis, seconds};

/// Number of interleavings per test.
const SEEDS: u64 = 40;

/// See [`testing::for_each_seed`].
pub(super) fn for_all_seeds<F: Future<Output = ()>>(body: impl Fn(Node) -> F) {
    testing::for_each_seed(SEEDS, seconds(600), body);
}

/// Like [`for_all_seeds`], with a new [`ChildControl`] for each seed.
pub(super) fn with_control<F: Future<Output = ()>>(body: impl Fn(Node, ChildControl) -> F) {
    for_all_seeds(|node| body(node, ChildControl::default()));
}

pub(super) const OTP_STRATEGIES: [Strategy; 3] = [
    Strategy::OneForOne,
    Strategy::OneForAll,
    Strategy::RestForOne,
];

/// Returns a one-for-one spec whose restart limit no test reaches.
pub(super) fn one_for_one() -> SupervisorSpec {
    SupervisorSpec::new(Strategy::OneForOne).intensity(1000, seconds(1))
}

/// Returns a backoff with a fixed delay.
pub(super) const fn constant_backoff(delay: Duration) -> Backoff {
    Backoff {
        base: delay,
        factor: 1.0,
        cap: delay,
        jitter: 0.0,
        reset_after: seconds(60),
    }
}

pub(super) const fn restart_limit(intensity: u32, period: Duration) -> RestartLimit {
    RestartLimit { intensity, period }
}

/// Returns a child that runs a clone of `body` at each start.
pub(super) fn worker<F: Future<Output: IntoExit> + Send + 'static>(
    id: &str,
    body: impl FnOnce(Context) -> F + Clone + Send + Sync + 'static,
) -> ChildSpec {
    ChildSpec::worker(id, move |context| body.clone()(context))
}

/// Returns a child that runs until it is stopped.
pub(super) fn idle(id: &str) -> ChildSpec {
    ChildSpec::worker(id, |_context| std::future::pending::<()>())
}

/// Makes children start and exit as chosen by the test.
#[derive(Clone, Default)]
pub(super) struct ChildControl(Arc<Mutex<BTreeMap<String, Script>>>);

#[derive(Default)]
struct Script {
    /// The outcomes of the next starts. Unscripted starts succeed.
    starts: VecDeque<Start>,
    reasons: VecDeque<ExitReason>,
    waker: Option<Waker>,
}

impl ChildControl {
    /// Returns a child that exits when `exit` is called for it.
    pub(super) fn worker(&self, id: &str) -> ChildSpec {
        let (control, name) = (self.clone(), id.to_owned());
        worker(id, |_| async move { control.run_until_exit(&name).await })
    }

    /// Makes the child exit, and its next incarnation too if called twice.
    pub(super) fn exit(&self, id: &str, reason: ExitReason) {
        let mut control = self.0.lock().unwrap();
        let exits = control.entry(id.to_owned()).or_default();
        exits.reasons.push_back(reason);
        if let Some(waker) = exits.waker.take() {
            waker.wake();
        }
    }

    /// Crashes the child, and then lets virtual time pass.
    pub(super) async fn crash_and_sleep(&self, id: &str, node: &Node, time: Duration) {
        self.exit(id, crash());
        sleep(node, time).await;
    }

    async fn run_until_exit(&self, name: &str) -> ExitReason {
        let reason = poll_fn(|task| {
            let mut control = self.0.lock().unwrap();
            let exits = control.entry(name.to_owned()).or_default();
            let reason = exits.reasons.pop_front();
            if reason.is_none() {
                exits.waker = Some(task.waker().clone());
            }
            reason.map_or(Poll::Pending, Poll::Ready)
        });
        let reason = reason.await;
        if let ExitReason::Panic(text) = &reason {
            return panics(text);
        }
        reason
    }

    /// Scripts the next starts of a child.
    pub(super) fn plan(&self, id: &str, starts: &[Start]) {
        let mut plans = self.0.lock().unwrap();
        let script = plans.entry(id.to_owned()).or_default();
        script.starts.extend(starts);
    }

    /// Returns a child that starts as scripted, within a minute, and exits when
    /// [`exit`](ChildControl::exit) is called for it.
    pub(super) fn scripted(&self, id: &str) -> ChildSpec {
        let (control, name) = (self.clone(), id.to_owned());
        worker(id, |context| async move {
            match control.next_start(&name) {
                Start::Ready(after) => context.runtime().sleep(after).await,
                Start::Fail => return ExitReason::failed("no start"),
                Start::Hang => std::future::pending().await,
            }
            context.ready_with(StartInfo::new(name.clone()));
            control.run_until_exit(&name).await
        })
        .acknowledged(seconds(60))
    }

    fn next_start(&self, id: &str) -> Start {
        let mut plans = self.0.lock().unwrap();
        let next = plans.get_mut(id).and_then(|plan| plan.starts.pop_front());
        next.unwrap_or(Start::Ready(Duration::ZERO))
    }
}

/// The outcome of one start.
#[derive(Clone, Copy)]
pub(super) enum Start {
    /// Acknowledged after this time.
    Ready(Duration),
    /// The child exits with an error.
    Fail,
    /// The child never acknowledges its start.
    Hang,
}

/// Panics where a body must return an exit reason.
pub(super) fn panics(text: &str) -> ExitReason {
    panic!("{text}")
}

pub(super) fn crash() -> ExitReason {
    ExitReason::failed("crash")
}

/// Starts a supervisor and panics if that fails.
pub(super) async fn start(node: &Node, spec: SupervisorSpec) -> SupervisorRef {
    Supervisor::start(node, "top", spec).await.unwrap()
}

/// Like [`start`], with a cursor over the events after the start.
pub(super) async fn start_observed(
    node: &Node,
    spec: SupervisorSpec,
) -> (SupervisorRef, EventCursor) {
    (start(node, spec).await, EventCursor::at_end(node))
}

pub(super) async fn pool(node: &Node, spec: DynamicSupervisorSpec) -> DynamicSupervisorRef {
    DynamicSupervisor::start(node, "pool", spec).await.unwrap()
}

/// Lets virtual time pass.
pub(super) async fn sleep(node: &Node, time: Duration) {
    node.runtime().sleep(time).await;
}

/// A cursor over new events, summarized by [`summary`].
pub(super) struct EventCursor {
    node: Node,
    read: usize,
}

impl EventCursor {
    /// Returns a cursor at the end of the event log.
    pub(super) fn at_end(node: &Node) -> Self {
        let read = node.test_runtime().events().len();
        let node = node.clone();
        Self { node, read }
    }

    pub(super) fn read(&mut self) -> String {
        let events = self.node.test_runtime().events();
        let new = summary(&events[self.read..]);
        self.read = events.len();
        new
    }
}

/// Returns the process of a child, which must be running.
pub(super) async fn process(supervisor: &SupervisorRef, id: &str) -> ProcessId {
    let child = supervisor.which_child(id).await.unwrap();
    assert_eq!(child.status, ChildStatus::Running, "{id}");
    child.process.unwrap()
}

pub(super) async fn status(supervisor: &SupervisorRef, id: &str) -> ChildStatus {
    supervisor.which_child(id).await.unwrap().status
}

/// Summarizes supervisor events.
///
/// `+a` started, `xa` failed to start, `oa` declined to start, `!a` exited by itself, `~a`
/// restart decided, `^a` restart cancelled, `.a` stop requested, `ka` killed after a
/// timeout, `-a` exited on request, `[a` added, `]a` removed.
fn summary(events: &[Event]) -> String {
    let mut words = Vec::new();
    for event in events {
        let Event::Supervision(event) = event else {
            continue;
        };
        let word = match event {
            SupervisionEvent::ChildStarted { child, .. } => format!("+{child}"),
            SupervisionEvent::ChildExited {
                child, expected, ..
            } => format!("{}{child}", if *expected { '-' } else { '!' }),
            SupervisionEvent::RestartScheduled { child, .. } => format!("~{child}"),
            SupervisionEvent::RestartCancelled { child, .. } => format!("^{child}"),
            SupervisionEvent::ChildStopping { child, .. } => format!(".{child}"),
            SupervisionEvent::ChildStartFailed { child, .. } => format!("x{child}"),
            SupervisionEvent::ChildIgnored { child, .. } => format!("o{child}"),
            SupervisionEvent::ChildKilled { child, .. } => format!("k{child}"),
            SupervisionEvent::ChildAdded { child, .. } => format!("[{child}"),
            SupervisionEvent::ChildRemoved { child, .. } => format!("]{child}"),
            SupervisionEvent::ChildLimitExceeded { child, .. } => format!("limit:{child}"),
            SupervisionEvent::IntensityExceeded { child, .. } => format!("intensity:{child}"),
            SupervisionEvent::AutoShutdown { child, .. } => format!("auto:{child}"),
            SupervisionEvent::SupervisorStopping { .. } => "stopping".to_owned(),
            SupervisionEvent::SupervisorStopped { .. } => "stopped".to_owned(),
            SupervisionEvent::SupervisorStarted { .. } => "supervisor".to_owned(),
            SupervisionEvent::SupervisorReconfigured { .. } => "reconfigured".to_owned(),
        };
        words.push(word);
    }
    words.join(" ")
}
