//! Runs the clients again after the check, until the system has served what is in doubt.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all, select};
use steadfast_sim::__private::host;
use steadfast_sim::SimRuntime;

use super::availability::{Probes, Recovery, Verdict};
use super::evidence::{Classifier, Completion, members};
use super::history::{Event, EventType, Judgement, Pending, Tally};
use super::interrupted::next_start;
use super::partial_outage::Comparisons;
use super::phases::{Schedule, until};
use super::progress::{Progress, Violation};
use super::undecided;
use crate::{Process, invariants, platform};
use steadfast_sim::__private::assertions::RESUMED;

/// The pause between two rounds.
const PAUSE: Duration = Duration::from_secs(1);

/// The operations of the repeated clients, which are no part of the history.
pub(super) struct Repetition {
    judgement: Judgement,
    classifier: Classifier,
    probes: Probes,
    comparisons: Comparisons,
    pending: BTreeMap<String, Pending>,
    /// The clients with their own machines that must be running at present.
    pub(super) due: BTreeSet<&'static str>,
    /// Whether a client has sent a value that the system has already. The test has not stated what
    /// the hosts may do then, so their exits and assertions show no bug from here on.
    has_resent: bool,
    /// Whether a host has exited after that.
    has_lost_host: bool,
}

impl Repetition {
    pub(super) fn add(&mut self, event: Event<'_>) {
        if event.kind() == EventType::Invoke {
            let pending = Pending::new(&event, self.judgement);
            self.has_resent |= self.classifier.has_any(&members(&pending, self.judgement));
            self.pending.insert(event.process, pending);
        } else if let Some(pending) = self.pending.remove(&event.process)
            && !self.has_lost_host
        {
            let completion = self.classifier.complete(&pending, &event, self.judgement);
            self.count(&completion);
        }
    }

    fn count(&mut self, completion: &Completion) {
        self.probes.add(completion);
        self.comparisons.add(completion);
    }

    /// Returns whether more operations could not change the verdict.
    fn is_decided(&self) -> bool {
        self.has_lost_host || self.probes.is_empty() && self.comparisons.is_empty()
    }

    fn verdict(&self) -> Verdict {
        match (self.probes.verdict(), self.comparisons.describe_outage()) {
            (Verdict::Outage(outage), _) | (_, Some(outage)) => Verdict::Outage(outage),
            (verdict, None) => verdict,
        }
    }

    fn end_round(&mut self) {
        for pending in std::mem::take(&mut self.pending).values() {
            self.count(&self.classifier.interrupt(pending, self.judgement));
        }
        self.probes.end_round();
        self.comparisons.end_round();
    }

    /// Counts the operations that were invoked before `time` and have no completion.
    fn abandon_before(&mut self, time: Duration) {
        for pending in self.pending.values().filter(|call| call.invoked <= time) {
            (self.probes).add(&self.classifier.abandon(pending, self.judgement));
        }
    }
}

/// Calls `access` with the repetition, if it has begun.
pub(super) fn with<T>(
    runtime: &SimRuntime,
    access: impl FnOnce(&mut Repetition) -> T,
) -> Option<T> {
    Progress::with(runtime, |progress| progress.repetition.as_mut().map(access))
}

/// Waits until the repetition has begun and meets `condition`.
async fn await_state(runtime: &SimRuntime, condition: fn(&Repetition) -> bool) {
    let is_met = |progress: &mut Progress| progress.repetition.as_ref().is_some_and(condition);
    until(runtime, is_met).await;
}

/// Returns whether a client has sent a value again that the system has already.
pub(super) fn has_resent(runtime: &SimRuntime) -> bool {
    with(runtime, |repetition| repetition.has_resent) == Some(true)
}

/// Ends the repetition, because a host has not survived a value that was sent again.
pub(super) fn lose_host(runtime: &SimRuntime) {
    with(runtime, |repetition| repetition.has_lost_host = true);
}

/// Runs a client once more, whatever its result.
pub(super) async fn run_again(runtime: &SimRuntime, name: &'static str, process: &Arc<Process>) {
    if let Err(error) = platform::run(name, next_start(runtime, name, process)).await {
        runtime.note(format!("{name} has ended: {error}"));
    }
}

/// Fails the run if the system has stopped serving. The hosts were `ready` at that time.
pub(super) async fn await_service(
    runtime: &SimRuntime,
    schedule: &Schedule,
    tally: Tally,
    ready: Duration,
) -> Result<(), Violation> {
    let (Some(judgement), false) = (schedule.judgement, schedule.repeatable.is_empty()) else {
        return Ok(());
    };
    let last_restart = Progress::with(runtime, |progress| progress.last_restart);
    let recovery = Recovery {
        last_disturbance: last_restart.max(host::last_fault_end(runtime)),
        ready,
    };
    let mut classifier = tally.classifier;
    let probes = (tally.availability).probes(&recovery, |members| classifier.has_any(members));
    // A host that has exited as expected may take its share of the operations with it.
    let has_all_hosts = Progress::with(runtime, |progress| progress.exited.is_empty());
    let comparisons = if has_all_hosts && recovery.last_disturbance.is_some() {
        tally.streaks.comparisons(|kind| probes.contains(kind))
    } else {
        Comparisons::default()
    };
    let verdict = if probes.is_empty() && comparisons.is_empty() {
        Verdict::Available
    } else {
        classifier.is_repetition = true;
        let repetition = Repetition {
            judgement,
            classifier,
            probes,
            comparisons,
            pending: BTreeMap::new(),
            due: BTreeSet::new(),
            has_resent: false,
            has_lost_host: false,
        };
        Progress::with(runtime, |progress| progress.repetition = Some(repetition));
        repeat(runtime, schedule).await
    };
    if recovery.last_disturbance.is_some() {
        host::sometimes(runtime, RESUMED, verdict == Verdict::Available);
    }
    match verdict {
        Verdict::Available | Verdict::Untested => Ok(()),
        Verdict::Undecided(detail) => {
            let invariant = invariants::CLIENTS_REPEAT;
            undecided::defer(runtime, &Violation { invariant, detail });
            Ok(())
        }
        Verdict::Outage(outage) => Err(Violation {
            invariant: invariants::SERVICE_RESUMES,
            detail: format!(
                "{outage}\nif it needs more than {:?} to recover, raise `timeout`; if this is \
                 intended, set `allow_unavailability`",
                schedule.timeout
            ),
        }),
    }
}

async fn repeat(runtime: &SimRuntime, schedule: &Schedule) -> Verdict {
    runtime.note("the clients run again, to see if the system still serves");
    let world = host::world(runtime);
    let decided = pin!(await_state(runtime, Repetition::is_decided));
    let rounds = pin!(async {
        loop {
            run_round(runtime, schedule).await;
            world.sleep(PAUSE).await;
        }
    });
    // The clients may need `duration` to get to the operations that have failed.
    let limit = schedule.duration + schedule.timeout;
    world.within(limit, select(decided, rounds)).await;
    let expired = world.time().saturating_sub(schedule.timeout);
    let verdict = with(runtime, |repetition| {
        repetition.due.clear();
        repetition.abandon_before(expired);
        repetition.verdict()
    });
    verdict.expect("the repetition has begun")
}

/// Runs all clients once. They start together, as they did in the history.
async fn run_round(runtime: &SimRuntime, schedule: &Schedule) {
    let has_machine = |name| Progress::with(runtime, |progress| progress.nodes.contains_key(name));
    let (own, shared): (Vec<_>, Vec<_>) =
        (schedule.repeatable.iter()).partition(|(name, _)| has_machine(name));
    with(runtime, |repetition| {
        repetition.due.extend(own.iter().map(|(name, _)| *name));
    });
    let shared = (shared.iter()).map(|(name, process)| run_again(runtime, name, process));
    let own = await_state(runtime, |repetition| repetition.due.is_empty());
    join(join_all(shared), own).await;
    with(runtime, Repetition::end_round);
}
