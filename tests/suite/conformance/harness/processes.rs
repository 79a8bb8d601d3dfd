//! Helpers that start children, supervisors and plain processes.

use std::future::Future;
use std::time::Duration;

use steadfast::process::{Context, ExitReason, IntoExit, ProcessId, ProcessSpec};
use steadfast::supervision::{
    Backoff, ChildSpec, DynamicSupervisor, DynamicSupervisorRef, DynamicSupervisorSpec,
    RestartLimit, Strategy, Supervisor, SupervisorRef, SupervisorSpec,
};

use super::bench::Bench;
use super::child_control::OnStop;

pub(crate) const SECOND: Duration = Duration::from_secs(1);

/// The restart strategies of OTP.
pub(crate) const STRATEGIES: [Strategy; 3] = [
    Strategy::OneForOne,
    Strategy::OneForAll,
    Strategy::RestForOne,
];

/// Start timeout of a scripted child. By default it starts immediately.
pub(crate) const START_LIMIT: Duration = Duration::from_secs(10);

/// Longer than any operation that is expected to finish.
pub(crate) const LONG: Duration = Duration::from_secs(600);

/// A stop timeout that is not expected to elapse.
pub(crate) const STOP_LIMIT: Duration = Duration::from_secs(3000);

/// Keeps a failed child waiting for [`LONG`] before each restart.
pub(crate) const LONG_BACKOFF: Backoff = Backoff {
    base: LONG,
    factor: 1.0,
    cap: LONG,
    jitter: 0.0,
    reset_after: Duration::MAX,
};

/// Gives a child up at its first failure.
pub(crate) const NO_RESTARTS: RestartLimit = RestartLimit {
    intensity: 0,
    period: LONG,
};

/// Returns a one-for-one supervisor without children.
pub(crate) fn one_for_one() -> SupervisorSpec {
    SupervisorSpec::new(Strategy::OneForOne)
}

/// Like [`one_for_one`], with a restart limit that no case reaches.
pub(crate) fn lenient() -> SupervisorSpec {
    one_for_one().intensity(100, LONG)
}

/// Returns the exit reason of a process that panicked with `message`.
pub(crate) fn panicked(message: &'static str) -> ExitReason {
    ExitReason::Panic(message.into())
}

/// Returns the process of a running child.
pub(crate) async fn process_of(supervisor: &SupervisorRef, child: &str) -> ProcessId {
    let child = supervisor.which_child(child).await.unwrap();
    child.process.unwrap()
}

impl Bench {
    /// Returns a scripted child with default settings. It acknowledges its start, as OTP
    /// children do.
    pub(crate) fn scripted(&self, name: &'static str, on_stop: OnStop) -> ChildSpec {
        let control = self.control().clone();
        let trap = on_stop.traps_exits();
        let body = move |context| {
            let control = control.clone();
            control.run_child(name.into(), on_stop.clone(), context)
        };
        ChildSpec::worker(name, body)
            .acknowledged(START_LIMIT)
            .trap_exit(trap)
    }

    /// Returns a scripted child that exits immediately on a stop request.
    pub(crate) fn worker(&self, name: &'static str) -> ChildSpec {
        self.scripted(name, OnStop::Untrapped)
    }

    /// Adds a [`worker`](Self::worker) of each name to `spec`.
    pub(crate) fn with_workers(
        &self,
        spec: SupervisorSpec,
        names: &[&'static str],
    ) -> SupervisorSpec {
        let workers = names.iter().map(|name| self.worker(name));
        workers.fold(spec, SupervisorSpec::child)
    }

    /// Starts a supervisor at the top of the node.
    pub(crate) async fn supervise(&self, spec: SupervisorSpec) -> SupervisorRef {
        Supervisor::start(self.node(), "top", spec).await.unwrap()
    }

    /// Starts a default supervisor of one child.
    pub(crate) async fn supervise_child(&self, child: ChildSpec) -> SupervisorRef {
        self.supervise(one_for_one().child(child)).await
    }

    /// Starts a default supervisor of one [`worker`](Self::worker).
    pub(crate) async fn supervise_worker(&self, name: &'static str) -> SupervisorRef {
        self.supervise_child(self.worker(name)).await
    }

    /// Starts a dynamic supervisor at the top of the node.
    pub(crate) async fn supervise_dynamic(
        &self,
        spec: DynamicSupervisorSpec,
    ) -> DynamicSupervisorRef {
        let started = DynamicSupervisor::start(self.node(), "dynamic", spec).await;
        started.unwrap()
    }

    /// Starts a process without a supervisor.
    pub(crate) fn start<B, F>(&self, spec: ProcessSpec, body: B) -> ProcessId
    where
        B: FnOnce(Context) -> F,
        F: Future + Send + 'static,
        F::Output: IntoExit,
    {
        self.node().start(spec, body).unwrap()
    }

    /// Starts a scripted process without a supervisor.
    pub(crate) fn start_scripted(&self, name: &'static str) -> ProcessId {
        let control = self.control().clone();
        let body = |context| control.run_child(name.into(), OnStop::Untrapped, context);
        self.start(ProcessSpec::new(name), body)
    }

    /// Runs `body` as a process, which must exit normally.
    pub(crate) async fn run_process<B, F>(&self, body: B)
    where
        B: FnOnce(Context) -> F,
        F: Future<Output = ()> + Send + 'static,
    {
        let process = self.start(ProcessSpec::new("actor"), body);
        let reason = self.exit_of(process).await;
        assert_eq!(reason, ExitReason::Normal);
    }
}
