//! Runs the programs of a workload, each in its phase.
//!
//! Every program is a host or a client of the test from the start, and waits until a further
//! client, the [`Schedule`], releases it.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::future::{try_join_all, try_join3};
use steadfast_sim::__private::host;
use steadfast_sim::SimRuntime;
use steadfast_sim::fault::Episode;

use super::history::{Judgement, Role, Tally};
use super::interrupted::next_start;
use super::output::HISTORY;
use super::progress::{Contact, Progress, Violation, incarnation};
use super::readiness::{Startup, await_hosts};
use super::rollout::{self, Upgrade};
use super::selector::Selector;
use super::{census, models, repetition};
use crate::{Process, invariants, platform};
use steadfast_sim::__private::assertions::{
    ACKNOWLEDGED, OBSERVED, OVERLAPPED, REACHED, UNIQUE, WRITTEN,
};

/// The names of the programs that a workload has at most once.
pub(super) const SCHEDULE: &str = "workload";
pub(super) const SETUP: &str = "setup";
pub(super) const CHECK: &str = "check";

/// The time for which the simulator watches a restarted host after the faults.
const PROBATION: Duration = Duration::from_secs(2);

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub(super) fn current() -> Result<SimRuntime, String> {
    SimRuntime::current().ok_or_else(|| "a process runs only in a simulation".to_owned())
}

/// Waits until `condition` holds. The [`Schedule`] bounds every such wait.
pub(super) async fn until(runtime: &SimRuntime, condition: impl Fn(&mut Progress) -> bool) {
    while !Progress::with(runtime, &condition) {
        host::world(runtime).sleep(POLL_INTERVAL).await;
    }
}

/// A host, as far as its incarnations are concerned.
pub(super) struct Service {
    pub(super) name: &'static str,
    /// Its first process, followed by those of its upgrades.
    pub(super) versions: Vec<Arc<Process>>,
    pub(super) exit_codes: Vec<u8>,
    pub(super) timeout: Duration,
}

impl Service {
    /// Returns whether the result of its program has one of the expected exit codes.
    fn expects(&self, result: &Result<(), String>) -> bool {
        let error = result.as_ref().err();
        let exit = error.map_or(Some("exit code 0"), |error| error.split(';').next());
        (self.exit_codes.iter()).any(|code| exit == Some(&format!("exit code {code}")))
    }
}

/// Runs one incarnation of a host.
pub(super) async fn run_host(service: Arc<Service>) -> Result<(), String> {
    let Service { name, timeout, .. } = *service;
    let runtime = current()?;
    if Progress::with(&runtime, |progress| progress.exited.contains(name)) {
        return Ok(());
    }
    let node = host::node(&runtime);
    let mark_restart = || {
        let now = host::world(&runtime).time();
        Progress::with(&runtime, |progress| progress.last_restart = Some(now));
    };
    if Progress::with(&runtime, |progress| progress.nodes.insert(name, node)).is_some() {
        mark_restart();
    }
    until(&runtime, |progress| progress.released.contains(name)).await;
    let process = Progress::with(&runtime, |progress| {
        let version = progress.wanted_versions.get(name).copied().unwrap_or(0);
        progress.started_versions.insert(name, version);
        service.versions[version].clone()
    });
    host::disable_stop_timeout(&runtime);
    let is_stopping = || incarnation(&runtime, name).is_none();
    let mut program = pin!(platform::run(name, process));
    let mut deadline = pin!(expire_stop(&runtime, name, timeout));
    let result = poll_fn(|context| match program.as_mut().poll(context) {
        Poll::Pending if is_stopping() => deadline.as_mut().poll(context).map(Ok),
        polled @ (Poll::Pending | Poll::Ready(_)) => polled,
    });
    match (result.await, is_stopping()) {
        (Ok(()), true) => Ok(()),
        // Any exit code is correct in a requested stop. That of a JVM is 143.
        (Err(error), true) => {
            runtime.note(format!("{name} has stopped: {error}"));
            Ok(())
        }
        (result, false)
            if service.expects(&result)
                && !host::has_failed_disk(&runtime)
                && Progress::with(&runtime, |progress| progress.has_setup_started) =>
        {
            runtime.note(format!("{name} has exited as expected, and stays down"));
            Progress::with(&runtime, |progress| progress.exited.insert(name));
            Ok(())
        }
        (result, false) if repetition::has_resent(&runtime) && !host::is_repeating(&runtime) => {
            let exit = result.err().unwrap_or_else(|| "exit code 0".to_owned());
            runtime.note(format!("{name} has not survived a repeated value: {exit}"));
            repetition::lose_host(&runtime);
            Ok(())
        }
        (result, false) => {
            mark_restart();
            result?;
            Err("exit code 0, but a host must keep running in the foreground".to_owned())
        }
    }
}

/// Fails the run once a stop has lasted for `timeout` without faults, which could delay it.
async fn expire_stop(runtime: &SimRuntime, name: &str, timeout: Duration) {
    until(runtime, |progress| progress.have_faults_ended).await;
    host::world(runtime).sleep(timeout).await;
    let violation = Violation {
        invariant: invariants::GRACEFUL_STOP,
        detail: format!(
            "{name} had not exited {timeout:?} after the signal to stop\nif it is only slow, raise \
             `timeout`"
        ),
    };
    violation.report(runtime);
}

/// Fails the run for a host that has aborted in a stop, unless the test expects faults to end it.
pub(crate) fn report_abort(runtime: &SimRuntime, name: &str, exit: &str) {
    let have_faults_ended = Progress::with(runtime, |progress| progress.have_faults_ended);
    if have_faults_ended || !(host::restarts_on_failure(runtime) || host::has_failed_disk(runtime))
    {
        let violation = Violation {
            invariant: invariants::GRACEFUL_STOP,
            detail: format!("{name} aborted after the signal to stop: {exit}"),
        };
        violation.report(runtime);
    }
}

/// Runs the setup, a client or the check.
pub(super) async fn run_step(
    name: &'static str,
    role: Role,
    process: Arc<Process>,
) -> Result<(), String> {
    let runtime = current()?;
    if host::is_repeating(&runtime) {
        return Ok(());
    }
    until(&runtime, |progress| progress.released.contains(name)).await;
    let process = match role {
        Role::Client => next_start(&runtime, name, &process),
        Role::Host | Role::Setup | Role::Check => process,
    };
    let result = platform::run(name, process.clone()).await;
    finish_step(&runtime, name, role, &process, result);
    Ok(())
}

/// Judges the exit of such a program.
pub(super) fn finish_step(
    runtime: &SimRuntime,
    name: &'static str,
    role: Role,
    process: &Process,
    result: Result<(), String>,
) {
    if let Err(error) = &result
        && host::has_any_failed_disk(runtime)
        && error.starts_with("exit code")
    {
        host::report_process(runtime, name, host::ProcessProblem::FailedClient, error);
        // A client that handles lost connections need not know its server's response to a disk error.
        runtime.note(format!("{name} has ended while a disk fails: {error}"));
        if let Some(reader) = &process.reader {
            reader.abandon_operations(runtime, name);
        }
    } else if let Err(error) = result {
        let violation = outage(runtime).unwrap_or_else(|| Violation {
            invariant: success_of(role),
            detail: format!("{name} failed: {error}"),
        });
        return violation.report(runtime);
    }
    if role == Role::Client && !host::world(runtime).plan().episodes.is_empty() {
        host::sometimes(runtime, OVERLAPPED, host::has_effective_fault(runtime));
    }
    Progress::with(runtime, |progress| progress.finished.insert(name));
}

const fn success_of(role: Role) -> &'static str {
    match role {
        Role::Setup => invariants::SETUP_SUCCEEDS,
        Role::Host | Role::Client => invariants::CLIENT_SUCCEEDS,
        Role::Check => invariants::CHECK_SUCCEEDS,
    }
}

/// Returns the violation for a host that has exited. A later crash would hide it by a restart.
fn outage(runtime: &SimRuntime) -> Option<Violation> {
    let outage = host::host_outage(runtime)?;
    let hint = if Progress::with(runtime, |progress| progress.repetition.is_some()) {
        "the clients had begun again, to see if the system still serves; if it need not survive \
         their repeated requests, set `allow_unavailability`"
    } else {
        "if a service manager would restart it, set `restart_on_failure`"
    };
    Some(Violation {
        invariant: invariants::HOST_KEEPS_RUNNING,
        detail: format!("{outage}\n{hint}"),
    })
}

/// The order of a workload's programs.
#[derive(Default)]
pub(super) struct Schedule {
    pub(super) hosts: Vec<Startup>,
    pub(super) steps: Vec<(&'static str, Role, Arc<Process>)>,
    /// The clients whose operations form the history.
    pub(super) recorded: Vec<&'static str>,
    /// The clients that run again unless the history shows that the system has recovered.
    pub(super) repeatable: Vec<(&'static str, Arc<Process>)>,
    /// The further time for the end of the clients, which faults on their machines may cost.
    pub(super) grace: Duration,
    pub(super) upgrades: Vec<Upgrade>,
    pub(super) selectors: Vec<Selector>,
    /// The scheduled episodes, each with the reachability assertion that it has an effect.
    pub(super) expected: Vec<(&'static str, Episode)>,
    pub(super) judgement: Option<Judgement>,
    pub(super) checker: Option<Process>,
    pub(super) duration: Duration,
    pub(super) timeout: Duration,
}

impl Schedule {
    /// Runs all phases, and fails the run at the first violation.
    pub(super) async fn run(self: Arc<Self>) -> Result<(), String> {
        let runtime = current()?;
        if host::is_repeating(&runtime) {
            return census::repeat(&runtime, &self).await;
        }
        let mut phases = pin!(self.phases(&runtime));
        let mut watch = pin!(async {
            loop {
                if let Some(violation) = outage(&runtime) {
                    return Err(violation);
                }
                host::world(&runtime).sleep(POLL_INTERVAL).await;
            }
        });
        let result = poll_fn(|context| match watch.as_mut().poll(context) {
            Poll::Pending => phases.as_mut().poll(context),
            failed @ Poll::Ready(_) => failed,
        });
        if let Err(violation) = result.await {
            violation.report(&runtime);
        }
        Ok(())
    }

    async fn phases(&self, runtime: &SimRuntime) -> Result<(), Violation> {
        let world = host::world(runtime);
        let checker = self.checker.as_ref();
        models::start(runtime, checker);
        host::publish_workload_phase("start");
        let hosts = Vec::from_iter(&self.hosts);
        let early = Vec::from_iter(self.hosts.iter().filter(|host| host.start_at.is_none()));
        await_hosts(runtime, &early, self.timeout, "the start").await?;
        host::publish_workload_phase("setup");
        Progress::with(runtime, |progress| progress.has_setup_started = true);
        self.release(runtime, Role::Setup);
        self.await_steps(runtime, Role::Setup, self.timeout).await?;

        host::publish_workload_phase("fault");
        runtime.note("the faults and the clients start");
        host::start_faults(runtime);
        self.release(runtime, Role::Client);
        // Shrinking can shorten the faults, but must not leave the clients less time.
        let duration = world.plan().limits.safety;
        let unused = self.duration.saturating_sub(duration);
        let faults = async { Ok(self.end_faults_after(runtime, duration).await) };
        let has_late = early.len() < hosts.len();
        let selectors = self.selectors.iter();
        let selecting = try_join_all(selectors.map(|selector| selector.run(runtime, has_late)));
        let (healed, ..) = try_join3(faults, rollout::run(runtime, self), selecting).await?;

        world.sleep(POLL_INTERVAL).await;
        await_hosts(runtime, &hosts, self.timeout, "the faults ended").await?;
        let ready = world.time();
        self.await_steps(runtime, Role::Client, unused + self.grace + self.timeout)
            .await?;
        host::publish_workload_phase("check");
        self.release(runtime, Role::Check);
        self.await_steps(runtime, Role::Check, self.timeout).await?;
        let tally = Progress::with(runtime, |progress| std::mem::take(&mut progress.history));
        if let Some(detail) = tally.describe_unavailability() {
            let invariant = success_of(Role::Check);
            return Err(Violation { invariant, detail });
        }
        if let Some(detail) = tally.describe_early_read() {
            let invariant = "no value is read more often than it was added";
            host::fail(runtime, HISTORY, invariant, detail);
            return Ok(());
        }
        self.judge_history(runtime, &tally)
            .map_err(|detail| Violation {
                invariant: invariants::CHECKABLE_HISTORY,
                detail,
            })?;
        models::finish(runtime, &tally, self.judgement, checker, self.timeout).await?;
        repetition::await_service(runtime, self, tally, ready).await?;
        // An exit in this time would otherwise get the simulator's report, with hints for Rust.
        let is_stable = |progress: &mut Progress| {
            let restart = progress.last_restart;
            restart.is_none_or(|restart| world.time() > restart.max(healed) + PROBATION)
        };
        world.within(self.timeout, until(runtime, is_stable)).await;
        Ok(())
    }

    /// Ends all faults after `duration`, and returns that time.
    async fn end_faults_after(&self, runtime: &SimRuntime, duration: Duration) -> Duration {
        let world = host::world(runtime);
        world.sleep(duration).await;
        host::publish_workload_phase("recovery");
        runtime.note("all faults end");
        host::heal_faults(runtime);
        Progress::with(runtime, |progress| progress.have_faults_ended = true);
        for (assertion, episode) in &self.expected {
            if let Some(is_effective) = host::is_effective(runtime, episode) {
                host::sometimes(runtime, assertion, is_effective);
            }
        }
        world.time()
    }

    pub(super) fn names(&self, role: Role) -> impl Iterator<Item = &'static str> {
        let steps = self.steps.iter().filter(move |(_, own, _)| *own == role);
        steps.map(|(name, ..)| *name)
    }

    fn release(&self, runtime: &SimRuntime, role: Role) {
        Progress::with(runtime, |progress| {
            progress.released.extend(self.names(role));
        });
    }

    async fn await_steps(
        &self,
        runtime: &SimRuntime,
        role: Role,
        timeout: Duration,
    ) -> Result<(), Violation> {
        let running = |progress: &mut Progress| {
            self.names(role)
                .find(|name| !progress.finished.contains(name))
        };
        let finished = until(runtime, |progress| running(progress).is_none());
        host::world(runtime).within(timeout, finished).await;
        let Some(name) = Progress::with(runtime, running) else {
            return Ok(());
        };
        let since = if role == Role::Client {
            "the hosts had recovered from the faults"
        } else {
            "its start"
        };
        Err(Violation {
            invariant: success_of(role),
            detail: format!(
                "{name} had not exited {timeout:?} after {since}\nit must end by itself, and needs \
                 timeouts for its requests; if it is only slow, raise `timeout`"
            ),
        })
    }

    /// Rejects a history that would pass without having tested anything.
    fn judge_history(&self, runtime: &SimRuntime, tally: &Tally) -> Result<(), String> {
        let Some(judgement) = self.judgement else {
            // Without a history, only their sockets show whether the clients have done anything.
            if let Some(contact) = Progress::with(runtime, |progress| progress.contact)
                && !self.hosts.is_empty()
            {
                host::sometimes(runtime, REACHED, contact == Contact::Made);
            }
            return Ok(());
        };
        if let Some(name) = (self.recorded.iter()).find(|name| !tally.invokers.contains(*name)) {
            return Err(format!(
                "{name} printed no operation to standard output\nif it only makes load, set \
                 `history = false`"
            ));
        }
        if let Some(process) = tally.first_pending() {
            return Err(format!(
                "{process} exited without printing `ok`, `fail` or `info` for its last operation"
            ));
        }
        let is_set = judgement == Judgement::Set;
        if is_set && !tally.readers.contains(&Role::Check) {
            return Err("check printed no successful `read`, which the set model needs".to_owned());
        }
        if is_set && let Some(key) = tally.unchecked_keys.first() {
            let set = if key.is_empty() {
                "the set".to_owned()
            } else {
                format!("the key {key:?}")
            };
            return Err(format!(
                "check printed no successful `read` of {set} after its last `add`"
            ));
        }
        let role = if self.recorded.is_empty() {
            Role::Setup
        } else {
            Role::Client
        };
        let has_read = !is_set && tally.readers.contains(&role);
        let has_succeeded = has_read || tally.writers.contains(&role);
        host::sometimes(runtime, ACKNOWLEDGED, has_succeeded);
        let reader = if self.names(Role::Check).next().is_some() {
            Role::Check
        } else {
            Role::Client
        };
        host::sometimes(runtime, OBSERVED, tally.has_observed(reader));
        host::sometimes(runtime, WRITTEN, tally.has_written());
        if is_set && has_succeeded {
            host::sometimes(runtime, UNIQUE, !tally.has_repeated_value);
        }
        if !has_succeeded && !host::has_effective_fault(runtime) {
            let operation = if is_set { "`add`" } else { "operation" };
            return Err(format!(
                "no {operation} succeeded, although no fault had an effect"
            ));
        }
        Ok(())
    }
}
