//! Drives a run through its phases and dispatches due events.

use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use madsim::runtime::Handle;
use madsim::task::AbortHandle;
use steadfast_base::runtime::NodeId;

use super::hosted::{Boot, Workload};
use super::systems::{handle_failure, stop_limit, stop_processes};
use crate::check::CONVERGENCE_CHECK;
use crate::plan::Key;
use crate::record::{Origin, StallBound};
use crate::run::invariants;
use crate::run::panic::catch;
use crate::run::runtime::calls::is_crashed_by_call;
use crate::run::runtime::ownership::{Observation, observe};
use crate::run::runtime::{
    NodeCommand, NodeInstance, Processes, QueuedEvent, RECOVERY_MAX, Shared, SimRuntime, State,
    Wakeups, arm_episodes, begin_stop, crash, describe_outage, dispatch_due, end_detached, failed,
    heal_all, heal_core, heal_rest, kill_tasks, nanoseconds, pauses_at_start, recovering,
    request_exit, run_on,
};
use crate::run::scenario::{BoxFuture, Scenario};
use crate::run::world::World;
use crate::trace::{NodeEvent, Phase, RunEvent, TraceEvent};

/// The maximum simulated time that the safety phase waits for the nodes to boot.
const BOOT_MAX: Duration = Duration::from_secs(1);

/// The grace period after the safety phase for a workload that must complete, in simulated
/// time. The workload started later than the run and may have a request in flight.
const GRACE_PERIOD: Duration = Duration::from_secs(5);

/// The maximum simulated time of a workload that controls the faults, and so bounds its own steps.
const CONTROLLED_MAX: Duration = Duration::from_secs(7 * 24 * 3_600);

/// The interval at which the director checks the recovering programs, in simulated time.
const RECOVERY_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The first part of the recovery check, in which calls start faults. A host may call them forever.
const RECOVERY_CALLS_MAX: Duration = Duration::from_secs(10);

/// The advice in the violation for a program that did not recover.
const REMEDY: &str = "if this is expected, restart it with `.restart_on_failure(…)` or allow it \
                      with `.allow_failure(…)`";

/// A point in simulated time, measured from the start of the run.
#[derive(Clone, Copy)]
pub(super) struct Deadline(Duration);

impl Deadline {
    fn as_nanos(self) -> u64 {
        nanoseconds(self.0)
    }
}

/// The run ended early. The journal holds the outcome.
pub(super) struct Aborted;

/// The driver of one run. Lives on madsim's node 0, inside the future that madsim blocks
/// on.
pub(super) struct Director<'a> {
    pub(super) scenario: &'a dyn Scenario,
    pub(super) shared: Arc<Shared>,
    /// The host on which the workload runs.
    host: Arc<NodeInstance>,
    madsim: Handle,
}

impl<'a> Director<'a> {
    /// Creates a director, or returns `None` if the workload's host is unknown to madsim.
    pub(super) fn new(
        scenario: &'a dyn Scenario,
        shared: Arc<Shared>,
        madsim: Handle,
    ) -> Option<Self> {
        let host = {
            let mut state = shared.lock();
            let node = state.workload_host();
            let handle = madsim.get_node(state.madsim(node))?;
            let incarnation = state.begin_incarnation(shared.now(), node);
            let host = Arc::new(NodeInstance::new(node, incarnation, shared.clone(), handle));
            state.start_workload_host(&host);
            host
        };
        Some(Self {
            scenario,
            shared,
            host,
            madsim,
        })
    }

    /// Runs to completion. Mostly this pumps the event queue; the phases are polled only
    /// when the `must_poll_phases` flag is set.
    pub(super) async fn run(&self) {
        let mut phases = pin!(async {
            // The journal holds the outcome, also of an aborted run.
            self.phases().await.unwrap_or(());
            self.inspect_failure().await;
        });
        let mut wakeups = Wakeups::default();
        let mut commands = Vec::new();
        std::future::poll_fn(|context| {
            loop {
                let now = self.shared.now();
                let must_check_systems;
                let must_poll_phases = {
                    let mut state = self.shared.lock();
                    state.event_queue.set_pump(context.waker());
                    state = dispatch_due(&self.shared, state, now, &mut wakeups, &mut commands);
                    must_check_systems = std::mem::take(&mut state.progress.must_check_systems);
                    std::mem::take(&mut state.progress.must_poll_phases)
                };
                wakeups.wake();
                for command in commands.drain(..) {
                    self.execute(command);
                }
                if must_check_systems {
                    self.check_systems();
                }
                if !must_poll_phases {
                    return Poll::Pending;
                }
                if phases.as_mut().poll(context).is_ready() {
                    return Poll::Ready(());
                }
            }
        })
        .await;
    }

    /// Kills all remaining hosts. madsim drops their tasks when it next runs.
    pub(super) fn kill_all(&self) {
        let now = self.shared.now();
        let hosts = self.shared.lock().hosts();
        for node in hosts {
            let dead = crash(&mut self.shared.lock(), now, node);
            self.kill(node);
            drop(dead);
        }
    }

    async fn phases(&self) -> Result<(), Aborted> {
        let policy = self.shared.policy.as_ref();
        let is_existing_test = policy.is_some_and(|policy| policy.is_of_existing_test());
        self.shared.lock().panics.may_be_handled = is_existing_test;
        self.boot().await?;
        self.safety().await?;
        if is_existing_test {
            return self.stop_existing_test().await;
        }
        self.liveness().await?;
        self.recovery().await?;
        self.idle().await?;
        self.shared.lock().injector.accepts_calls = false;
        let Some(policy) = policy else {
            return self.stop().await;
        };
        self.publish_counts();
        if self.query(|checker, _| checker.census_run.is_some()) {
            return self.take_census().await;
        }
        self.stop_test(policy).await?;
        let conclusion = self.shared.lock().journal.ledger.conclusion();
        if let Some((counts, late)) = conclusion {
            observe(&self.shared, Observation::Obligations { counts, late });
        }
        Ok(())
    }

    /// Stops the systems that have given up.
    fn check_systems(&self) {
        let ids = self.shared.lock().ids();
        for stop in ids.filter_map(|node| handle_failure(&self.shared, node)) {
            self.spawn(stop);
        }
    }

    async fn boot(&self) -> Result<(), Aborted> {
        self.begin(Phase::Boot);
        let now = self.shared.now();
        let ids = {
            let mut state = self.shared.lock();
            state.journal.omit_locations(now);
            if !self.scenario.controls_faults() {
                let run_start = 0;
                arm_episodes(&mut state, now, run_start);
            }
            state.ids()
        };
        for node in ids {
            self.start(node);
        }
        let deadline = Deadline(BOOT_MAX.min(self.shared.plan.limits.safety));
        let booted = |state: &mut State| !state.nodes.iter().any(|node| node.booting);
        self.wait_until(deadline, booted).await?;
        Ok(())
    }

    async fn safety(&self) -> Result<(), Aborted> {
        self.begin(Phase::Safety);
        let workload = self.start_workload(|world| self.scenario.drive(world))?;
        let limit = if self.scenario.controls_faults() {
            CONTROLLED_MAX
        } else {
            self.shared.plan.limits.safety
        };
        let ends_with_drive = self.scenario.ends_with_drive();
        let is_done = |state: &mut State| match &state.progress.workload {
            Some(result) => result.is_err() || ends_with_drive,
            None => false,
        };
        self.wait_until(Deadline(limit), is_done).await?;
        let must_end = self.scenario.drive_must_end();
        if must_end && self.shared.lock().progress.workload.is_none() {
            let deadline = Deadline(limit.saturating_add(self.grace_period()));
            self.wait_until(deadline, |state| state.progress.workload.is_some())
                .await?;
        }
        let result = if must_end && self.shared.lock().progress.workload.is_none() {
            self.stall(StallBound::Safety)
        } else {
            self.take_workload_result(Origin::Workload, invariants::workload::SUCCEEDS)
                .map(drop)
        };
        // Aborting the workload also ends its clients.
        self.inspect_failure().await;
        workload.abort();
        result
    }

    fn grace_period(&self) -> Duration {
        GRACE_PERIOD.saturating_add(self.scenario.overtime(&self.shared.plan))
    }

    /// Returns the time after which the workload is stopped, or has stalled.
    pub(super) fn workload_limit(&self) -> Duration {
        let limit = self.shared.plan.limits.safety;
        if self.scenario.controls_faults() {
            CONTROLLED_MAX
        } else if self.scenario.drive_must_end() {
            limit.saturating_add(self.grace_period())
        } else {
            limit
        }
    }

    async fn liveness(&self) -> Result<(), Aborted> {
        self.begin(Phase::Liveness);
        let core = self.choose_core();
        self.apply(|state, now, commands| heal_core(state, now, core, commands));
        let workload = self.start_workload(|world| self.scenario.settle(world))?;
        let deadline = self.after(self.shared.plan.limits.liveness);
        self.wait_until(deadline, |state| state.progress.workload.is_some())
            .await?;
        workload.abort();
        if self.take_workload_result(Origin::Liveness, CONVERGENCE_CHECK)? {
            return Ok(());
        }
        self.stall(StallBound::Liveness)
    }

    /// Checks that no program of a test is down with an error. If a program has yet to
    /// recover, first heals all faults and waits for it. Otherwise leaves the trace as it is.
    async fn recovery(&self) -> Result<(), Aborted> {
        let mut deadline = None;
        let calls_end = self.after(RECOVERY_CALLS_MAX).as_nanos();
        let mut refused_since = u64::MAX;
        loop {
            self.check_systems();
            self.check_programs()?;
            let now = self.shared.now();
            if now >= calls_end {
                self.end_calls();
                refused_since = refused_since.min(now + 1);
            }
            if deadline.is_some() {
                self.prolong_probation(now);
            }
            // A host that still crashes itself would never complete its probation.
            let exempt = self.shared.lock().injector.crashed_by_calls(refused_since);
            let Some(node) = recovering(&self.shared.lock(), now).find(|id| !exempt.contains(id))
            else {
                return Ok(());
            };
            let deadline = *deadline.get_or_insert_with(|| {
                self.apply(heal_all);
                self.after(RECOVERY_MAX).as_nanos()
            });
            if now >= deadline {
                let mut state = self.shared.lock();
                let outage = describe_outage(&state, node);
                fail_recovery(&mut state, now, &outage);
                return Err(Aborted);
            }
            self.sleep(RECOVERY_POLL_INTERVAL).await?;
        }
    }

    /// Lets the nodes run until they have fulfilled their obligations. Without any recent ones, it
    /// leaves the trace as it is.
    async fn idle(&self) -> Result<(), Aborted> {
        let (began_at, limit) = (self.shared.now(), self.shared.plan.limits.liveness);
        (self.shared.lock().journal.ledger).begin_idle(began_at, limit);
        let is_awaited = || {
            let now = self.shared.now();
            self.shared.lock().journal.ledger.is_awaited(now)
        };
        if !is_awaited() {
            return Ok(());
        }
        // A pause would extend a limit forever.
        self.end_calls();
        self.apply(heal_rest);
        let mut has_all_nodes = false;
        while is_awaited() {
            if !has_all_nodes && self.shared.lock().journal.ledger.needs_all_nodes() {
                self.apply(heal_all);
                has_all_nodes = true;
            }
            let waited = Duration::from_nanos(self.shared.now() - began_at);
            self.sleep(RECOVERY_POLL_INTERVAL.max(waited / 64)).await?;
            let now = self.shared.now();
            self.shared.lock().journal.check_obligations(now);
        }
        // A program may have failed meanwhile.
        self.check_programs()
    }

    /// Restarts every probation while a call's fault is active, because a host may be waiting for it.
    fn prolong_probation(&self, now: u64) {
        let mut state = self.shared.lock();
        if state.injector.has_active_call() {
            for node in &mut state.nodes {
                node.program.undisturbed_since = now;
            }
        }
    }

    /// Heals the faults of calls, and lets no further ones start.
    pub(super) fn end_calls(&self) {
        self.apply(|state, now, commands| {
            state.injector.accepts_calls = false;
            if state.injector.has_active_call() {
                heal_all(state, now, commands);
            }
        });
    }

    /// Ends the run if a program is down with an error and will not start again.
    fn check_programs(&self) -> Result<(), Aborted> {
        let now = self.shared.now();
        let mut state = self.shared.lock();
        let Some(outage) = outage(&state) else {
            return Ok(());
        };
        fail_recovery(&mut state, now, &outage);
        Err(Aborted)
    }

    /// Ends the run as stalled, unless a program's error or an actor's state explains the stall.
    fn stall(&self, bound: StallBound) -> Result<(), Aborted> {
        self.check_programs()?;
        let now = self.shared.now();
        let mut state = self.shared.lock();
        // Scenarios store such states on purpose.
        let is_in_test = state.journal.ownership.is_in_test();
        match state.journal.unreadable.explain_stall() {
            Some(detail) if is_in_test => {
                let invariant = invariants::program::DECODABLE_STATE;
                (state.journal).violate(now, Origin::Program.key(), invariant, detail);
            }
            Some(_) | None => state.stall(bound),
        }
        Err(Aborted)
    }

    pub(super) async fn stop(&self) -> Result<(), Aborted> {
        self.begin(Phase::Stop);
        self.apply(heal_rest);
        let now = self.shared.now();
        let limit = self.shared.plan.limits.stop;
        let mut stopping = 0;
        let ids = {
            let mut state = self.shared.lock();
            state.progress.is_stopping = true;
            state.journal.ownership.tasks.is_stopping = true;
            state.ids()
        };
        for id in ids {
            let mut state = self.shared.lock();
            let node = state.node(id);
            let (Some(instance), Some(processes)) = (node.instance.clone(), node.processes.clone())
            else {
                continue;
            };
            begin_stop(&mut state, now, id);
            let connections = state.sockets.connections(id);
            let awaits_reply = connections.iter().any(|connection| connection.awaits_reply);
            state.node_mut(id).program.depends_on_peers = awaits_reply;
            drop(state);
            stopping += 1;
            self.spawn(stop_node(self.madsim.clone(), instance, processes, limit));
        }
        let deadline = self.after(if self.scenario.controls_faults() {
            CONTROLLED_MAX
        } else {
            // The limit applies to each root process separately; a node usually has one.
            limit.saturating_mul(2).saturating_add(BOOT_MAX)
        });
        let have_stopped = self
            .wait_until(deadline, |state| state.progress.stopped == stopping)
            .await?;
        if have_stopped {
            return Ok(());
        }
        self.shared.lock().stall(StallBound::Stop);
        Err(Aborted)
    }

    /// Waits for `duration` of simulated time.
    pub(super) async fn sleep(&self, duration: Duration) -> Result<(), Aborted> {
        self.wait_until(self.after(duration), |_| false).await?;
        Ok(())
    }

    /// Waits until `condition` is true or the deadline is reached. Returns `false` on timeout.
    pub(super) async fn wait_until(
        &self,
        deadline: Deadline,
        mut condition: impl FnMut(&mut State) -> bool,
    ) -> Result<bool, Aborted> {
        let deadline = deadline.as_nanos();
        let now = self.shared.now();
        self.shared
            .lock()
            .event_queue
            .push(now, deadline, QueuedEvent::PollPhases);
        std::future::poll_fn(|_| {
            let now = self.shared.now();
            let mut state = self.shared.lock();
            if state.journal.is_closed() {
                Poll::Ready(Err(Aborted))
            } else if condition(&mut state) {
                Poll::Ready(Ok(true))
            } else if now >= deadline {
                Poll::Ready(Ok(false))
            } else {
                Poll::Pending
            }
        })
        .await
    }

    /// Returns whether the workload has completed. If it failed, ends the run with a
    /// violation.
    fn take_workload_result(&self, origin: Origin, invariant: &str) -> Result<bool, Aborted> {
        let now = self.shared.now();
        let mut state = self.shared.lock();
        match state.progress.workload.take() {
            None => Ok(false),
            Some(Ok(())) => Ok(true),
            Some(Err(mut text)) => {
                if let Some(outage) = outage(&state) {
                    text = format!("{text}\n{outage}");
                }
                state.journal.violate(now, origin.key(), invariant, text);
                Err(Aborted)
            }
        }
    }

    /// Returns a quorum of the cluster that the seed chooses, and the hosts beside the cluster.
    fn choose_core(&self) -> Vec<NodeId> {
        let plan = &self.shared.plan;
        let key = Key::new(plan.seed, "core");
        let mut nodes: Vec<NodeId> = plan.topology.ids().collect();
        let hosts = nodes.split_off(self.shared.cluster_size() as usize);
        let quorum = nodes.len() / 2 + 1;
        nodes.sort_by_key(|node| key.with(u64::from(node.0)).bits());
        nodes.truncate(quorum);
        nodes.sort();
        nodes.extend(hosts);
        nodes
    }

    fn begin(&self, phase: Phase) {
        super::observer::publish_phase(phase);
        let now = self.shared.now();
        let event = TraceEvent::Run(RunEvent::PhaseStarted { phase });
        self.shared.lock().record(now, None, event);
    }

    /// Returns the deadline that is `duration` from now.
    pub(super) fn after(&self, duration: Duration) -> Deadline {
        Deadline(Duration::from_nanos(self.shared.now()).saturating_add(duration))
    }

    pub(super) fn apply(&self, change: impl FnOnce(&mut State, u64, &mut Vec<NodeCommand>)) {
        let now = self.shared.now();
        let mut commands = Vec::new();
        change(&mut self.shared.lock(), now, &mut commands);
        for command in commands {
            self.execute(command);
        }
    }

    /// Starts the workload of a phase.
    pub(super) fn start_workload(
        &self,
        make: impl FnOnce(World) -> BoxFuture<'static, Result<(), String>>,
    ) -> Result<AbortHandle, Aborted> {
        let world = World::new(self.shared.clone());
        self.shared.lock().progress.workload = None;
        match run_on(&self.host, || catch(|| make(world))) {
            Ok(future) => Ok(self.spawn(Workload {
                host: self.host.clone(),
                future,
            })),
            Err(caught) => {
                self.shared.lock().end(caught.into());
                Err(Aborted)
            }
        }
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "the simulator's own tasks are not supervised"
    )]
    #[expect(
        clippy::unused_self,
        reason = "only a director may spawn on the world's node"
    )]
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
        madsim::task::spawn(task).abort_handle()
    }

    fn execute(&self, command: NodeCommand) {
        match command {
            NodeCommand::Kill { node, dead } => {
                self.kill(node);
                drop(dead);
            }
            NodeCommand::Start(node) => self.start(node),
            NodeCommand::Stop(node) => self.stop_program(node),
            NodeCommand::Pause(node) => self.madsim.pause(self.madsim_id(node)),
            NodeCommand::Resume(node) => self.madsim.resume(self.madsim_id(node)),
        }
    }

    /// Stops a node's program during the run, and terminates it afterwards.
    fn stop_program(&self, id: NodeId) {
        let running = {
            let state = self.shared.lock();
            let node = state.node(id);
            node.instance.clone().zip(node.processes.clone())
        };
        let Some((instance, processes)) = running else {
            return;
        };
        let limit = stop_limit(&instance);
        self.spawn(async move {
            request_exit(&instance, limit).await;
            let is_late =
                instance.is_alive() && !stop_processes(&instance, &processes, limit).await;
            let now = instance.shared.now();
            let mut state = instance.shared.lock();
            // Other faults can delay a stop, so this is not a violation.
            if is_late && instance.is_alive() {
                let text = format!("the stop timed out after {limit:?}, and killed processes");
                let note = RunEvent::Note { text: text.into() };
                state.record(now, Some(id), TraceEvent::Run(note));
            }
            // In the last phase, `stop_node` has taken over.
            if instance.is_alive() && !state.progress.is_stopping {
                state.node_mut(id).booting = false;
                let exit = QueuedEvent::ProgramExit(id);
                state.event_queue.push(now, now, exit);
                state.event_queue.wake_pump();
            }
        });
    }

    fn kill(&self, node: NodeId) {
        kill_tasks(&self.madsim, self.madsim_id(node));
    }

    fn start(&self, node: NodeId) {
        let id = self.madsim_id(node);
        let now = self.shared.now();
        let (incarnation, retired) = {
            let mut state = self.shared.lock();
            // The boot function of an earlier node may have crashed this one.
            if state.journal.is_closed() || is_crashed_by_call(&state, node) {
                return;
            }
            let incarnation = state.begin_incarnation(now, node);
            (
                incarnation,
                std::mem::take(&mut state.node_mut(node).retired),
            )
        };
        drop(retired);
        if incarnation.0 > 1 {
            self.madsim.restart(id);
        }
        let Some(handle) = self.madsim.get_node(id) else {
            return;
        };
        let instance = Arc::new(NodeInstance::new(
            node,
            incarnation,
            self.shared.clone(),
            handle,
        ));
        let processes = Processes::new(SimRuntime(instance.clone()));
        let pauses = {
            let mut state = self.shared.lock();
            state.install(now, &instance, processes.clone());
            pauses_at_start(&mut state, now, node)
        };
        if pauses {
            self.madsim.pause(id);
        }
        let plan = self.shared.plan.clone();
        match run_on(&instance, || catch(|| self.scenario.boot(processes, plan))) {
            // The function has crashed its own node.
            _ if !instance.is_alive() => {}
            Ok(future) => {
                let handle = instance.handle.clone();
                // Dropping madsim's handle detaches the task.
                drop(handle.spawn(Boot { instance, future }));
            }
            Err(caught) => self.shared.lock().end(caught.into()),
        }
    }

    fn madsim_id(&self, node: NodeId) -> madsim::task::NodeId {
        self.shared.lock().madsim(node)
    }
}

/// Stops one node gracefully and records the result.
async fn stop_node(
    madsim: Handle,
    instance: Arc<NodeInstance>,
    processes: Processes,
    limit: Duration,
) {
    let shared = &instance.shared;
    let has_exited = request_exit(&instance, limit).await;
    if !instance.is_alive() {
        let mut state = shared.lock();
        state.progress.stopped += 1;
        state.wake_director();
        return;
    }
    // After faults, a correct system may need longer than its own limit.
    let limit = if shared.lock().injector.has_episodes() {
        limit
    } else {
        stop_limit(&instance)
    };
    let orderly = stop_processes(&instance, &processes, limit).await && has_exited;
    let now = shared.now();
    let present = madsim.metrics().num_tasks_by_node();
    let present = present
        .get(&instance.node.to_string())
        .copied()
        .unwrap_or(0);
    let mut state = shared.lock();
    // The boot is a madsim task that `tasks` does not list.
    let known =
        state.node(instance.node).tasks.len() + usize::from(state.node(instance.node).booting);
    if !instance.has_crashed_itself() {
        state.record_foreign_tasks(now, instance.node, present.saturating_sub(known) as u64);
    }
    let had_detached = end_detached(&mut state, now, instance.node);
    let event = TraceEvent::Node(NodeEvent::Stopped {
        incarnation: instance.incarnation,
        orderly,
    });
    if !instance.has_crashed_itself() {
        state.record(now, Some(instance.node), event);
    }
    let awaits_inspection = state.annotator.is_some() && state.journal.is_closed();
    if had_detached && !awaits_inspection {
        // Detached tasks are dropped later, and have no effect until then.
        instance.die();
    }
    state.progress.stopped += 1;
    state.wake_director();
}

/// Describes the first program that is down with an error and will not start again.
fn outage(state: &State) -> Option<String> {
    let node = failed(state)?;
    Some(describe_outage(state, node))
}

/// Ends the run with the violation for a program that did not recover.
fn fail_recovery(state: &mut State, now: u64, outage: &str) {
    let invariant = invariants::host::RECOVERS;
    let detail = format!("{outage}\n{REMEDY}");
    state
        .journal
        .violate(now, Origin::Host.key(), invariant, detail);
}
