//! The description of a workload, and its translation into the hosts and clients of a test.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use steadfast_sim::__private::{
    selected, with_controlled_faults, with_operation, with_processes, with_selector,
};
use steadfast_sim::check::linearizability::{FinalRead, Linearizable, Model};
use steadfast_sim::fault::Episode;
use steadfast_sim::{Test, TestError};

use super::history::{Judgement, Role};
use super::host::{Host, first_blocked};
use super::interrupted::run_client;
use super::models::complete_checker;
use super::output::{ASSERTIONS, HISTORY, Reader};
use super::phases::{CHECK, SCHEDULE, SETUP, Schedule, Service, run_host, run_step};
use super::readiness::{PROBE, Ready, Startup};
use super::rollout::Upgrade;
use super::selector::Selector;
use super::step::{Client, Step};
use super::undecided::Undecided;
use crate::{Process, platform};

/// The names that no host or client can have.
const RESERVED: [&str; 5] = [CHECK, "localhost", PROBE, SCHEDULE, SETUP];

/// The longest duration and timeout.
const TIME_MAX: Duration = Duration::from_secs(3_600);

/// The variables that direct the SDKs of Antithesis to the device for assertions.
const SDK_VARIABLES: [(&str, &str); 2] = [
    ("ANTITHESIS_OUTPUT_DIR", "/dev"),
    ("ANTITHESIS_SDK_LOCAL_OUTPUT", ASSERTIONS),
];

/// The reader of a probe, a selector or a load. It may be a client's script, whose events are not
/// part of the history.
const UNRECORDED: Reader = Reader {
    role: Role::Host,
    judgement: None,
    ready_text: None,
};

/// An error in the description of a [`Workload`]. No seed has run.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum WorkloadError {
    /// The platform has no process hosts.
    #[error("{0}")]
    Unsupported(String),
    /// A name is reserved or used twice.
    #[error("the name {0:?} is reserved or already in use: choose another")]
    Name(&'static str),
    /// A host can never start.
    #[error("{0} can never start: its `after` names an unknown or late host, or leads to a cycle")]
    Dependency(&'static str),
    /// The duration or the timeout is out of range.
    #[error("`{0}` must be more than zero, and at most one hour")]
    Time(&'static str),
    /// A host starts or is upgraded too late.
    #[error("{0} starts or is upgraded when the faults have ended: raise `duration`")]
    Late(&'static str),
    /// A late host is upgraded before it has started.
    #[error("{0} is upgraded before its `start_at`, so its first command would never run")]
    EarlyUpgrade(&'static str),
    /// The workload could never fail, or lacks a program that its model needs.
    #[error("{0}")]
    Incomplete(&'static str),
    /// A program or one of its files is missing, or its preparation has failed.
    #[error("cannot add {0}: {1}")]
    Process(&'static str, TestError),
}

type AddChecker = Box<dyn FnOnce(Test) -> Test>;

/// A test of programs, in phases:
///
/// 1. The [hosts](Self::host) start and become ready.
/// 2. The [setup](Self::setup) runs.
/// 3. The [clients](Self::client) and the faults start. The times of faults count from here.
/// 4. After the [duration](Self::duration), all faults end. The hosts become ready again, and the
///    clients finish.
/// 5. The [check](Self::check) runs.
///
/// A run fails if a host exits, if another program fails, if an assertion of an Antithesis SDK
/// fails, if the history that the programs print violates the model, or if the system
/// [stops serving](Self::allow_unavailability). `docs/test-files.md` has the details.
///
/// As in a test file, many faults of a `Swarm` are aimed: they start right after a disk
/// operation or a reply. The test's scheduled faults can name a host, a
/// [selector](Self::selector), or a [client](Self::add_client) that has its own machine.
///
/// ```no_run
/// use steadfast_host::{Host, Process, Workload, servers};
/// use steadfast_sim::fault::{FaultKind, Swarm};
///
/// let shop = Host::new("shop", Process::command("./shop"));
/// Workload::new()
///     .host(Host::new("db", servers::postgres()))
///     .host(shop.after("db").ready_on_port(80))
///     .client("customer", Process::command("./order.py"))
///     .check(Process::command("./list_orders.py"))
///     .set_model()
///     .run(steadfast_sim::test("orders").swarm(Swarm::of(FaultKind::NODES)));
/// ```
#[must_use = "a workload runs when `run` is called"]
pub struct Workload {
    hosts: Vec<Host>,
    steps: Vec<Step>,
    selectors: Vec<(&'static str, Process)>,
    expected: Vec<(&'static str, Episode)>,
    pub(super) model: Option<(Judgement, AddChecker)>,
    pub(super) checker: Option<Process>,
    duration: Duration,
    timeout: Duration,
    allows_unavailability: bool,
}

impl Default for Workload {
    fn default() -> Self {
        Self::new()
    }
}

impl Workload {
    /// Returns an error if the platform has no process hosts.
    pub(crate) fn check_platform() -> Result<(), WorkloadError> {
        platform::check().map_err(WorkloadError::Unsupported)
    }

    /// Creates a workload without programs.
    pub const fn new() -> Self {
        Self {
            hosts: Vec::new(),
            steps: Vec::new(),
            selectors: Vec::new(),
            expected: Vec::new(),
            model: None,
            checker: None,
            duration: Duration::from_secs(10),
            timeout: Duration::from_secs(60),
            allows_unavailability: false,
        }
    }

    /// Adds a host.
    pub fn host(mut self, host: Host) -> Self {
        self.hosts.push(host);
        self
    }

    /// Sets the program that runs once all hosts are ready, before any fault.
    pub fn setup(mut self, process: Process) -> Self {
        self.steps.push(Step::new(SETUP, Role::Setup, process));
        self
    }

    /// Adds a program that runs during the faults. It must end by itself.
    pub fn client(self, name: &'static str, process: Process) -> Self {
        self.add_client(Client::new(name, process))
    }

    /// Adds a [client](Self::client) with further settings.
    pub fn add_client(mut self, client: Client) -> Self {
        self.steps.push(client.0);
        self
    }

    /// Adds a program that prints the name or address of a host, such as the current leader.
    ///
    /// A fault that the test [schedules](Test::inject) on `name` runs the program on the clients'
    /// machine, and then starts on that host. The program is repeated while it fails or prints
    /// nothing. The run fails if it prints anything else, or never succeeds although no fault had
    /// an effect.
    pub fn selector(mut self, name: &'static str, process: Process) -> Self {
        self.selectors.push((name, process));
        self
    }

    /// Adds the reachability assertion that an episode of the plan has an effect.
    pub(crate) fn expect_effect(mut self, assertion: &'static str, episode: Episode) -> Self {
        self.expected.push((assertion, episode));
        self
    }

    /// Sets the program that runs after the faults and the clients, once all hosts are ready again.
    pub fn check(mut self, process: Process) -> Self {
        self.steps.push(Step::new(CHECK, Role::Check, process));
        self
    }

    /// Checks the history that the programs print with [`FinalRead`]. The [check](Self::check)
    /// must print the final read.
    pub fn set_model(mut self) -> Self {
        let add = |test: Test| test.checker(|| FinalRead::new(HISTORY, CHECK));
        self.model = Some((Judgement::Set, Box::new(add)));
        self
    }

    /// Checks that the history that the programs print is linearizable.
    pub fn linearizable<M>(mut self, model: M) -> Self
    where
        M: Model<Call: Send, Answer: Send> + Clone + Send + Sync + 'static,
    {
        let add = |test: Test| test.checker(move || Linearizable::new(HISTORY, model.clone()));
        self.model = Some((Judgement::Linearizability, Box::new(add)));
        self
    }

    /// Sets the simulated time for which faults are injected, in place of [`Test::duration`].
    /// Defaults to 10 seconds.
    pub const fn duration(mut self, duration: Duration) -> Self {
        self.duration = duration;
        self
    }

    /// Sets the simulated time that each other wait may take: for readiness, the setup, the end of
    /// the clients, the check, and the stop of a host. Defaults to 60 seconds.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Allows the system to stop serving the clients.
    ///
    /// By default, each kind of operation in the history must succeed again after the faults. Unless
    /// the history shows that, the clients run again after the check, and the run fails if such
    /// operations keep failing.
    ///
    /// # Kinds of operation
    ///
    /// Each `op` is a separate kind, as are a queue's acknowledgements and read-only transactions.
    /// A key that has worked, and then fails repeatedly while others work, must recover too. A host
    /// that has refused the clients from the start, as a follower may, is not checked.
    ///
    /// # The repetition
    ///
    /// The clients run again in rounds, for at most the [duration](Self::duration) plus the
    /// [timeout](Self::timeout). Their operations are not added to the history, and their
    /// assertions and exit codes are ignored.
    ///
    /// | The repeated operations of a kind | Verdict |
    /// |---|---|
    /// | Succeed with an effect | The run passes, unless there is a partial outage. |
    /// | Keep failing, or get no response within the timeout | The run fails. A `dequeue` that returns null while a message waits has failed. |
    /// | Succeed without an effect, as a resent value or a refused `cas` or `acquire` does | The run passes if none fails in that round. If the history has no failure, one resent value is enough. |
    /// | Are not sent, or have only excused failures | The run is inconclusive if the last such operation in the history failed without an excuse. Otherwise it passes, and the summary notes if no run has shown the recovery. |
    ///
    /// These failures are excused, because a correct system can have them:
    ///
    /// - A `fail` or `info` for a value that the system already has. Once a client has resent a
    ///   value, the exits and assertions of hosts are ignored too.
    /// - A timeout of a receive from an empty queue.
    /// - A `fail` of `cas`, `acquire` or `release`, unless the clients print refusals as `ok` with
    ///   `false`.
    ///
    /// Clients may have no reason to send some operations, such as the `release` of a free lock.
    /// Such a kind need not be repeated if it failed before the hosts recovered and other kinds
    /// succeed.
    ///
    /// # Partial outages
    ///
    /// To rule out a partial outage, a kind must succeed as many times in a row as at the start of
    /// the run, up to 100, or for a whole round. Otherwise Fisher's exact test compares its failure
    /// rates at the start and in the repetition. The run fails if a constant rate, as from
    /// conflicts, would explain the counts with a probability under one in a million. Finding one
    /// dead shard of two takes about 25 initial successes, and one of eight about 120.
    pub const fn allow_unavailability(mut self) -> Self {
        self.allows_unavailability = true;
        self
    }

    /// Runs the workload with the seeds, faults and other settings of `test`.
    ///
    /// # Panics
    ///
    /// Panics if a seed fails, as [`Test::run`] does, or with a [`WorkloadError`].
    #[track_caller]
    pub fn run(self, test: Test) {
        match self.add_to(test) {
            Ok(test) => test.run_programs(),
            Err(error) => panic!("{error}"),
        }
    }

    /// Adds the programs to `test`, after it has run their [preparations](Process::prepare).
    ///
    /// # Errors
    ///
    /// Returns a [`WorkloadError`] if the workload cannot run.
    pub fn add_to(self, test: Test) -> Result<Test, WorkloadError> {
        Self::check_platform()?;
        self.validate()?;
        let mut test = with_controlled_faults(with_processes(test));
        test = test.duration(self.duration);
        let mut schedule = Schedule {
            expected: self.expected,
            checker: complete_checker(self.checker)?,
            duration: self.duration,
            timeout: self.timeout,
            ..Schedule::default()
        };
        if let Some((judgement, add_checker)) = self.model {
            schedule.judgement = Some(judgement);
            test = add_checker(test).checker(Undecided::default);
        }
        for host in self.hosts {
            test = add_host(test, &mut schedule, host)?;
        }
        for step in self.steps {
            test = add_step(test, &mut schedule, step)?;
        }
        if self.allows_unavailability {
            schedule.repeatable.clear();
        }
        for (index, (name, process)) in (0..).zip(self.selectors) {
            let process = complete(name, process, UNRECORDED)?;
            let selector = Selector::new(name, selected(index), process);
            schedule.selectors.push(selector);
            test = with_selector(test, name);
        }
        let schedule = Arc::new(schedule);
        Ok(test.client(SCHEDULE, move || schedule.clone().run()))
    }

    fn validate(&self) -> Result<(), WorkloadError> {
        for (name, time) in [("duration", self.duration), ("timeout", self.timeout)] {
            if time.is_zero() || time > TIME_MAX {
                return Err(WorkloadError::Time(name));
            }
        }
        let hosts = self.hosts.iter().map(|host| (host.name, Role::Host));
        let steps = self.steps.iter().map(|step| (step.name, step.role));
        let selectors = self.selectors.iter().map(|(name, _)| (*name, Role::Client));
        let mut names = BTreeSet::new();
        for (name, role) in hosts.chain(steps).chain(selectors) {
            let is_chosen = matches!(role, Role::Host | Role::Client);
            if !names.insert(name) || is_chosen && RESERVED.contains(&name) {
                return Err(WorkloadError::Name(name));
            }
        }
        if let Some(name) = first_blocked(&self.hosts) {
            return Err(WorkloadError::Dependency(name));
        }
        let is_late = |host: &&Host| host.last_change() >= Some(self.duration);
        if let Some(host) = self.hosts.iter().find(is_late) {
            return Err(WorkloadError::Late(host.name));
        }
        if let Some(host) = self.hosts.iter().find(|host| host.is_upgraded_early()) {
            return Err(WorkloadError::EarlyUpgrade(host.name));
        }
        let has = |role: Role| self.steps.iter().any(|step| step.role == role);
        let judgement = self.model.as_ref().map(|(judgement, _)| *judgement);
        if let Some(text) = judgement.and_then(Judgement::describe_missing_check)
            && !has(Role::Check)
        {
            return Err(WorkloadError::Incomplete(text));
        }
        let has_condition = self
            .hosts
            .iter()
            .any(|host| !matches!(host.ready, Ready::Started));
        if !has(Role::Client) && !has(Role::Check) && !has_condition {
            let text = "nothing would be tested: add clients, a `check` or a readiness condition";
            return Err(WorkloadError::Incomplete(text));
        }
        Ok(())
    }
}

fn add_host(mut test: Test, schedule: &mut Schedule, host: Host) -> Result<Test, WorkloadError> {
    let name = host.name;
    let (ready, ready_text) = match host.ready {
        Ready::Command(probe) => {
            let probe = complete(name, Arc::unwrap_or_clone(probe), UNRECORDED)?;
            (Ready::Command(probe), None)
        }
        Ready::Log(text) => (Ready::Log(text.clone()), Some(text)),
        ready @ (Ready::Started | Ready::Port(_)) => (ready, None),
    };
    let reader = Reader {
        role: Role::Host,
        judgement: schedule.judgement,
        ready_text,
    };
    let mut versions = vec![complete(name, host.process, reader.clone())?];
    let mut operations = Vec::new();
    for (time, process) in host.upgrades {
        let (action, process) = match process {
            Some(process) => ("upgrade", complete(name, process, reader.clone())?),
            None => ("rollback", versions[0].clone()),
        };
        operations.push((time, action, schedule.upgrades.len() as u64));
        let assertion =
            format!("the {action} of {name} at {time:?} takes place while a client runs");
        schedule.upgrades.push(Upgrade {
            host: schedule.hosts.len(),
            version: versions.len(),
            action,
            assertion: assertion.leak(),
        });
        versions.push(process);
    }
    let service = Arc::new(Service {
        name,
        versions,
        exit_codes: host.exit_codes,
        timeout: schedule.timeout,
    });
    test = test.host(name, move || run_host(service.clone()));
    for (time, action, value) in operations {
        test = with_operation(test, time, action, value);
    }
    schedule.hosts.push(Startup {
        name,
        ready,
        after: host.after,
        start_at: host.start_at,
    });
    Ok(test)
}

fn add_step(test: Test, schedule: &mut Schedule, step: Step) -> Result<Test, WorkloadError> {
    let Step { name, role, .. } = step;
    let recorded = Reader {
        role,
        judgement: schedule.judgement,
        ready_text: None,
    };
    let reader = if step.has_history {
        recorded
    } else {
        UNRECORDED
    };
    let process = complete(name, step.process, reader)?;
    schedule.steps.push((name, role, process.clone()));
    if role == Role::Client && step.has_history {
        schedule.recorded.push(name);
        schedule.repeatable.push((name, process.clone()));
    }
    if step.has_own_machine {
        // A restart repeats the whole client, and a pause costs it at most `duration`.
        schedule.grace = schedule.duration;
        return Ok(test.host(name, move || run_client(name, process.clone())));
    }
    Ok(test.client(name, move || run_step(name, role, process.clone())))
}

fn complete(
    name: &'static str,
    mut process: Process,
    reader: Reader,
) -> Result<Arc<Process>, WorkloadError> {
    for (variable, value) in SDK_VARIABLES {
        process.environment.insert(variable.into(), value.into());
    }
    process.reader = Some(reader);
    let process = process.complete(name);
    process
        .map(Arc::new)
        .map_err(|error| WorkloadError::Process(name, error))
}
