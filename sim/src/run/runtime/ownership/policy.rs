//! A test's settings for findings, and the observations that its runs pass to it.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;

use crate::check::ObligationCounts;
use crate::check::ownership::{Finding, Group, Problem, Site};
use crate::plan::Plan;
use crate::record::{Origin, Outcome, Syntax, Violation};
use crate::run::invariants::program;
use crate::run::os::SharedList;
use crate::run::runtime::Shared;
use crate::run::runtime::annotate::annotate_as;
use crate::trace::annotation::{ProgramEvent, TaskChange};

/// A message from a run to its test.
#[derive(Serialize, Deserialize)]
pub(crate) enum Observation {
    Finding(Finding),
    /// The workload ended with this number of tasks and spawned actors.
    LiveTasks(usize),
    /// The workload of a test with processes ended with these counts.
    Held {
        has_faults: bool,
        counts: Vec<(Group, usize)>,
    },
    /// The run has passed with these obligations, of which one may have come too late to be checked.
    Obligations {
        counts: ObligationCounts,
        late: Option<Label>,
    },
    /// A process of this host may leak on the path of a disk error.
    DiskError(NodeId),
    /// A call has crashed this host in the repetitions of a census run, which has reset its counts.
    CountsReset(NodeId),
    /// A census run has ended, with the reasons why it is incomplete.
    CensusEnded {
        failure: Option<String>,
        omission: Option<String>,
    },
    /// That run had this plan, and has passed although a leak would fail it.
    CensusPassed(Box<Plan>),
    /// In a rehearsal, the body and the clients have ended at this time, after some time had passed.
    WorkloadEnded(Duration),
    /// In a rehearsal, the test has asked for the system of this node.
    NodeUsed(NodeId),
}

/// A test's settings for findings, shared by the processes of its runs.
pub struct Policy {
    /// Whether orphans, leaks and swallowed errors fail the run. Otherwise, nothing looks for them.
    pub(crate) checks_tasks: bool,
    /// Whether the test makes no census runs.
    pub(crate) skips_census: bool,
    /// Whether cluster actors attest their states.
    pub(crate) audits_states: bool,
    pub(crate) has_processes: bool,
    /// Whether it has several clients and nothing else, and has not turned off the default faults.
    pub(crate) lacks_hosts: bool,
    /// The assertion that a host accepts a connection, for each one that must if it listens.
    pub(crate) accept_assertions: BTreeMap<NodeId, &'static str>,
    pub(crate) syntax: Syntax,
    pub(crate) allowed: Vec<&'static str>,
    /// Each returns the message of the error in one type of `Result`.
    pub(crate) describers: Vec<fn(&dyn Any) -> Option<String>>,
    /// Set during the run without faults that measures the test's workload.
    pub(crate) is_rehearsing: AtomicBool,
    /// Set once a run has left an error unread. Reading logs displaces the program's subscriber.
    pub(crate) reads_logs: AtomicBool,
    /// The observations with their seeds, unless no file could be created.
    pub(crate) observations: Option<SharedList<(u64, Observation)>>,
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            checks_tasks: true,
            skips_census: false,
            audits_states: false,
            has_processes: false,
            lacks_hosts: false,
            accept_assertions: BTreeMap::new(),
            syntax: Syntax::default(),
            allowed: Vec::new(),
            describers: Vec::new(),
            is_rehearsing: false.into(),
            reads_logs: false.into(),
            observations: None,
        }
    }
}

/// The effect of a finding on its test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Consequence {
    /// The run violates this invariant.
    Fails(&'static str),
    /// The finding may or may not be a bug.
    Inconclusive,
    /// A correct program can cause it, so the summary only mentions it.
    Note,
    None,
}

impl Policy {
    /// Returns `true` for a `#[tokio::test]`, which ends with its body, and may handle panics.
    pub(crate) fn is_of_existing_test(&self) -> bool {
        self.syntax == Syntax::Manifest
    }

    pub(crate) fn allows(&self, site: &Site) -> bool {
        self.allowed.iter().any(|pattern| site.matches(pattern))
    }

    /// Returns `true` if the test has passed this name to `allow_site`.
    pub(crate) fn allows_name(&self, name: &str) -> bool {
        self.allows(&Site::named(name))
    }

    /// Returns `true` if the test allows a reachability assertion, which then need not hold in any run.
    pub(crate) fn allows_assertion(&self, name: &str) -> bool {
        self.allowed.contains(&name)
    }

    /// Returns `true` if a failed run must be repeated with its logs, which later runs then read.
    pub(crate) fn starts_reading_logs(&self, outcome: &Outcome) -> bool {
        matches!(outcome, Outcome::Violated(violation) if violation.invariant == program::NO_SWALLOWED_ERROR)
            && !self.reads_logs.swap(true, Ordering::Relaxed)
    }

    pub(crate) const fn consequence(&self, problem: Problem) -> Consequence {
        use Consequence::{Fails, Inconclusive, Note};
        match problem {
            Problem::Undecodable => Fails(program::DECODABLE),
            // Many installed programs report a signal in their exit code.
            Problem::FailedExit if self.has_processes => Note,
            Problem::FailedOperation
            | Problem::FailedProcess
            | Problem::SystemError
            | Problem::FailedExit => Fails(program::NO_UNEXPLAINED_ERROR),
            Problem::FailedClient | Problem::ServingClient => Inconclusive,
            Problem::ExitError | Problem::ErrorBeforeRestart => Note,
            // The remaining problems are those of tasks.
            _ if !self.checks_tasks => Consequence::None,
            Problem::Leak(_)
            | Problem::OrphanedTask
            | Problem::OrphanedActor
            | Problem::StrandedProgram => Fails(program::NO_ORPHANED_TASK),
            Problem::SwallowedError
            | Problem::SwallowedPanic
            | Problem::DroppedReply
            | Problem::KilledChild
            | Problem::FailedThread => Fails(program::NO_SWALLOWED_ERROR),
            Problem::PossiblyLoggedError | Problem::UnexaminedGrowth => Inconclusive,
            Problem::UnexaminedTasks | Problem::DependencyError | Problem::VanishedPeer => Note,
            Problem::LoggedError => Consequence::None,
        }
    }
}

/// Returns `true` if a run has failed because of a leak or an orphan.
pub(crate) fn is_orphan(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Violated(violation) if violation.invariant == program::NO_ORPHANED_TASK)
}

/// Passes an observation to the test. One that cannot be passed on fails the run.
pub(crate) fn observe(shared: &Shared, observation: Observation) {
    if let Some(policy) = &shared.policy
        && let Some(observations) = &policy.observations
        && let Err(error) = observations.push(&(shared.plan.seed, observation))
    {
        let text = format!("cannot write a finding to the temporary directory: {error}");
        // This variant also covers the failures of the simulator itself.
        shared.lock().end(Outcome::Panicked { text, place: None });
    }
}

/// Passes an observation to the test if this run is its rehearsal.
pub(crate) fn observe_in_rehearsal(shared: &Shared, observation: Observation) {
    let policy = shared.policy.as_ref();
    if policy.is_some_and(|policy| policy.is_rehearsing.load(Ordering::Relaxed)) {
        observe(shared, observation);
    }
}

/// Notes a census run that has passed, so that the examination after a replay need not repeat it.
pub(crate) fn observe_pass(shared: &Shared, plan: &Plan) {
    let state = shared.lock();
    let is_reusable = state.journal.outcome().is_none()
        && !state.journal.is_full()
        && state.journal.ownership.is_repeating();
    drop(state);
    if is_reusable {
        observe(shared, Observation::CensusPassed(Box::new(plan.clone())));
    }
}

/// Fails the run if the policy denies one of its findings, and passes the others to the test.
pub(crate) fn conclude_findings(shared: &Shared, now: u64) {
    let Some(policy) = &shared.policy else { return };
    let findings = shared.lock().journal.ownership.take_findings();
    for mut finding in findings {
        let problem = finding.problem;
        let consequence = policy.consequence(problem);
        if consequence == Consequence::None {
            continue;
        }
        let task = finding.source.task.as_ref();
        finding.caller = task.and_then(|(number, _)| shared.callers.describe(*number));
        let mut state = shared.lock();
        if let Consequence::Fails(invariant) = consequence
            && !state.journal.is_closed()
            && (problem.is_leak() || !state.journal.ownership.is_repeating())
        {
            let (text, site) = (finding.to_string(), finding.site.pattern());
            let detail = Violation::format_finding(&text, site, policy.syntax);
            if finding.source.task.is_some() {
                let event = ProgramEvent::Task(TaskChange::Reported);
                annotate_as(&mut state, now, finding.source, event);
            }
            (state.journal).violate(now, Origin::Program.key(), invariant, detail);
            continue;
        }
        drop(state);
        observe(shared, Observation::Finding(finding));
    }
}

/// Concludes the findings so far, and returns `true` if the run has failed.
pub(crate) fn has_failed(shared: &Shared) -> bool {
    let mut state = shared.lock();
    // The test has ended, and the run cannot wait for an owner to read these panics.
    if state.journal.ownership.has_open_panics() {
        state.journal.ownership.tasks.end_workload();
        state.journal.ownership.report_unread_errors();
    }
    drop(state);
    conclude_findings(shared, shared.now());
    let state = shared.lock();
    (state.journal.outcome()).is_some_and(|outcome| *outcome != Outcome::Passed)
}
