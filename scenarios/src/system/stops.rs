//! The result of a stop, which must equal both the losses that its node has reported and those that
//! the workload has seen.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use steadfast::__private::audit::Concern;
use steadfast::SystemError;
use steadfast::membership::Member;
use steadfast::process::{ExitReason, ProcessId};
use steadfast::runtime::NodeId;
use steadfast_sim::check::Subject;

use super::disturbances::Cause;
use super::ledger::member_of;
use super::losses::Report;
use super::notes::Note;
use super::oracle::Case;
use crate::common::listed;

crate::common::invariants! {
    pub(super) CLEAN_STOP_LOSSLESS = "a_clean_stop_loses_nothing":
        "a stop that reports success has lost nothing";
    UNCLEAN_STOP_HAS_CAUSE = "an_unclean_stop_has_a_cause":
        "a stop reports a loss only after a fault or a misbehaving program";
}

pub(super) const RESULT_RULE: &str = "a stop's result equals its node's reports";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum StopResult {
    Clean,
    Unclean,
    Lost { children: usize, messages: usize },
    Failed(String),
}

impl From<Result<(), SystemError>> for StopResult {
    fn from(result: Result<(), SystemError>) -> Self {
        match result {
            Ok(()) => Self::Clean,
            Err(SystemError::UncleanStop) => Self::Unclean,
            Err(SystemError::StateLost {
                children, messages, ..
            }) => Self::Lost { children, messages },
            Err(error) => Self::Failed(error.to_string()),
        }
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the others are short")]
fn describe(concern: &Concern) -> String {
    match concern {
        Concern::Process(process) => process.to_string(),
        Concern::Child(child) | Concern::Outbox(child) => child.to_string(),
        other => format!("{other:?}"),
    }
}

/// The losses that a node has reported since its system received the signal.
#[derive(Default)]
struct Reported {
    states: BTreeSet<Concern>,
    messages: usize,
    first: Option<Concern>,
}

#[derive(Default)]
pub(super) struct Stops {
    stopping: BTreeSet<Member>,
    /// Those that were paused between the signal and its arrival.
    delayed: BTreeSet<Member>,
    clean: BTreeSet<Member>,
    reported: BTreeMap<Member, Reported>,
    /// The processes that have exited during the stop of their node, and whether each has failed by
    /// itself.
    stopped: BTreeMap<ProcessId, bool>,
    /// Whether each instance that has begun a message has finished its `stop` hook or its body.
    has_finished: BTreeMap<ProcessId, bool>,
    /// They may become known before or after the result.
    losses: BTreeMap<ProcessId, String>,
}

impl Stops {
    pub(super) fn note(&mut self, note: &Note, case: &mut Case<'_>) {
        match note {
            Note::Stops(member) => self.stopping.extend([*member]),
            Note::CountsLosses(member) => {
                self.reported.insert(*member, Reported::default());
                // No program can attribute an exit to a stop that it has yet to see. A handler can fail
                // before the signal's task runs, and after a pause, an expired lease can cause kills.
                let is_delayed = self.delayed.contains(member);
                self.stopped.retain(|process, has_failed| {
                    member_of(*process) != *member || !(*has_failed || is_delayed)
                });
            }
            Note::Works(process) => self.has_finished.extend([(*process, false)]),
            Note::Finishes(process) => {
                self.has_finished
                    .entry(*process)
                    .and_modify(|finished| *finished = true);
            }
            Note::Stopped {
                member,
                result,
                is_in_time,
            } => self.check_result(*member, result, *is_in_time, case),
            Note::Lost {
                process, detail, ..
            } => {
                self.losses.insert(*process, detail.clone());
                self.compare(case);
            }
            _ => {}
        }
    }

    pub(super) fn exited(&mut self, process: ProcessId, reason: &ExitReason) {
        let has_finished = self.has_finished.remove(&process);
        if self.stopping.contains(&member_of(process)) {
            let has_failed = matches!(reason, ExitReason::Error(_) | ExitReason::Panic(_));
            self.stopped.insert(process, has_failed);
            if has_finished.is_some_and(|finished| !finished || reason.is_abnormal()) {
                let loss = format!("{process} has not stopped in order");
                self.losses.insert(process, loss);
            }
        }
    }

    pub(super) fn resumed(&mut self, node: NodeId) {
        let own = self.stopping.iter().filter(|process| process.node == node);
        self.delayed.extend(own.copied());
    }

    pub(super) fn report(&mut self, report: &Report) {
        if let Some(reported) = self.reported.get_mut(&report.by) {
            let subject = || report.subject.clone();
            reported.states.extend((report.states > 0).then(subject));
            reported.messages += report.messages;
            reported.first.get_or_insert_with(subject);
        }
    }

    fn check_result(
        &mut self,
        on: Member,
        result: &StopResult,
        in_time: bool,
        case: &mut Case<'_>,
    ) {
        let reported = self.reported.remove(&on).unwrap_or_default();
        let expected = match (reported.states.len(), reported.messages) {
            (0, 0) if reported.first.is_none() && in_time => StopResult::Clean,
            (0, 0) => StopResult::Unclean,
            (children, messages) => StopResult::Lost { children, messages },
        };
        let exposure = case.disturbances.current();
        let has_accident = exposure.has(Cause::Accident);
        // A tree that an accident delays is killed, and its error precedes the losses.
        let is_killed = matches!(result, StopResult::Failed(_)) && has_accident;
        case.count(RESULT_RULE, !is_killed);
        let may_lose = exposure.affects_store_of(on.node, Cause::Accident);
        case.count("a stop loses nothing of a healthy program", !may_lose);
        let subject = Some(Subject::Node(on.node));
        if *result != expected && !is_killed {
            let is_clean = *result == StopResult::Clean;
            let invariant = [UNCLEAN_STOP_HAS_CAUSE, CLEAN_STOP_LOSSLESS][usize::from(is_clean)];
            let first = listed(reported.first.as_ref().map(describe));
            let detail = format!(
                "the stop of {on} ends as {result:?}, but its reports, first of {first}, make it \
                 {expected:?}"
            );
            case.violated(invariant, detail, subject);
        } else if !in_time && !has_accident {
            let detail = format!("the stop of {on} has timed out without an accident");
            case.violated(UNCLEAN_STOP_HAS_CAUSE, detail, subject);
        }
        self.clean
            .extend((*result == StopResult::Clean).then_some(on));
        self.compare(case);
    }

    fn compare(&self, case: &mut Case<'_>) {
        for (process, loss) in &self.losses {
            if self.stopped.contains_key(process) && self.clean.contains(&member_of(*process)) {
                let detail = format!("the stop of {} is clean, but {loss}", process.node);
                let subject = Some(Subject::Process(*process));
                return case.violated(CLEAN_STOP_LOSSLESS, detail, subject);
            }
        }
    }
}
