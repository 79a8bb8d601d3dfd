//! The part of error accounting that demands evidence from the receiver of each failure.
//!
//! Every demand is opened by evidence, so nothing is demanded of a runtime that is not
//! audited.
//!
//! Exit reasons and incidents carry the message of a failure, but not the ID of the failure that
//! caused them. A failure therefore counts as received by one whose text contains its message.

use std::collections::{BTreeMap, BTreeSet};

use steadfast_base::__private::audit::FailureEvidence;
use steadfast_base::event::ProcessEvent;
use steadfast_base::label::Label;
use steadfast_base::types::{ExitReason, FailureId, ProcessId, Settlement};

use crate::check::framework::{Findings, invariants};
use crate::record::Subject;

invariants! {
    ESCALATION_RECEIVED = "an_escalated_failure_is_received":
        "an escalated failure reaches a supervisor or an incident";
    RETURN_RECEIVED = "a_returned_failure_is_received":
        "a returned error is read by a caller or reported";
    NOT_DISCARDED = "a_failure_ends_only_with_its_holder":
        "a failure is not discarded while its holder runs";
    IN_EXIT_REASON = "an_exit_reason_contains_the_failure":
        "an exit reason includes the failure of the process";
    REACHES_PARENT = "a_failed_child_reaches_its_parent":
        "a child's failure reaches its parent or is reported";
    HANDLED_BY_SUPERVISOR = "a_supervisor_settles_each_failed_child":
        "a supervisor handles every child failure";
}

/// The failures of one incarnation that have yet to reach a receiver.
#[derive(Default)]
pub(super) struct Receipts {
    processes: BTreeMap<ProcessId, Process>,
    /// Escalated failures that no exit reason has contained yet.
    escalated: BTreeMap<FailureId, Escalation>,
    /// Failures that were returned to a caller that has yet to read them.
    returned: BTreeMap<FailureId, Label>,
    /// Failures that are about to be returned to such a caller.
    in_transit: BTreeSet<FailureId>,
    /// Failures that are about to be escalated through the link of a process.
    linked: BTreeMap<FailureId, ProcessId>,
    /// The processes whose abnormal exit a live link has received.
    signalled_by: BTreeSet<ProcessId>,
    /// The processes that report their failed children without holding the failure.
    reporters: BTreeSet<ProcessId>,
    /// Failed processes whose parent has not received the exit.
    unreceived_exits: BTreeMap<ProcessId, UnreceivedExit>,
    /// The process whose exit is being published.
    last_exited: Option<ProcessId>,
    /// The latest evidence, if that is the exit signal of a link.
    last_signal: Option<LinkSignal>,
}

struct Escalation {
    by: ProcessId,
    /// The failure's message.
    what: Label,
}

struct UnreceivedExit {
    parent: ProcessId,
    reason: String,
}

/// The signal that `link` has exited.
struct LinkSignal {
    receiver: ProcessId,
    link: ProcessId,
}

#[derive(Default)]
struct Process {
    parent: Option<ProcessId>,
    body: Body,
    /// Whether it was killed or signalled to exit, so that its body will not run again.
    is_terminated: bool,
    /// Whether its body was dropped before it returned.
    is_interrupted: bool,
    /// Whether it has returned a value to its task handle. That may contain an exit reason.
    has_returned_value: bool,
    /// The errors and panics of its body, which its exit reason must contain.
    body_failures: Vec<Label>,
    /// The failed links whose exit signals it has yet to read, and their reasons unless an
    /// incident has named them.
    unread_links: BTreeMap<ProcessId, Option<String>>,
    /// For one of the library's supervisors, the failed children for which it has yet to
    /// create a failure, and their reasons.
    failed_children: Option<Vec<(ProcessId, String)>>,
}

#[derive(Default, PartialEq, Eq)]
enum Body {
    #[default]
    Running,
    Ended,
}

/// A failure at the moment at which it is settled.
pub(super) struct Settled {
    pub(super) failure: FailureId,
    pub(super) how: Settlement,
    pub(super) what: Label,
    pub(super) holder: Option<ProcessId>,
    pub(super) by: Settler,
}

/// The code that settles a failure.
pub(super) struct Settler {
    /// The process that is being polled, if any.
    pub(super) process: Option<ProcessId>,
    /// Whether its thread is unwinding.
    pub(super) is_panicking: bool,
}

/// Returns the text of a reason that is a failure of the process itself. A kill is the
/// sender's decision.
fn failure_text(reason: &ExitReason) -> Option<String> {
    matches!(reason, ExitReason::Error(_) | ExitReason::Panic(_)).then(|| reason.to_string())
}

impl Receipts {
    pub(super) fn audit(&mut self, evidence: &FailureEvidence) {
        use FailureEvidence as E;
        let previous = self.last_signal.take();
        match evidence {
            E::Settling { .. } => {}
            E::Linked { failure, from } => {
                self.linked.insert(*failure, *from);
            }
            E::InTransit(failure) => {
                self.in_transit.insert(*failure);
            }
            E::Received(failure) => {
                self.returned.remove(failure);
            }
            E::Signalled {
                to,
                from,
                is_child_exit,
                reason,
            } => match from {
                _ if !self.is_live(*to) => {}
                Some(child) if *is_child_exit => self.child_exit_signalled(*to, *child, reason),
                Some(_) | None => self.exit_signalled(*to, *from, reason),
            },
            E::Supervises(id) => {
                self.update(*id, |process| process.failed_children = Some(Vec::new()));
            }
            E::ReportsChildren(id) => {
                self.reporters.insert(*id);
                self.audit(&E::Supervises(*id));
            }
            E::BodyFailed { process, text } => {
                self.update(*process, |entry| entry.body_failures.push(text.clone()));
            }
            E::Terminated(id) => {
                // The exit of a link has reached a process that it terminates.
                let signal = previous.filter(|signal| signal.receiver == *id);
                self.update(*id, |entry| {
                    entry.is_terminated = true;
                    if let Some(LinkSignal { link, .. }) = signal {
                        entry.unread_links.remove(&link);
                    }
                });
            }
            E::Interrupted(id) => self.update(*id, |process| process.is_interrupted = true),
            E::BodyEnded(id) => self.update(*id, |process| process.body = Body::Ended),
            E::ValueReturned(id) => self.update(*id, |process| process.has_returned_value = true),
        }
    }

    fn update(&mut self, process: ProcessId, update: impl FnOnce(&mut Process)) {
        if let Some(process) = self.processes.get_mut(&process) {
            update(process);
        }
    }

    /// Returns whether a process can still act on a signal. One that was killed never runs again,
    /// although its body has yet to be dropped.
    fn is_live(&self, id: ProcessId) -> bool {
        let process = self.processes.get(&id);
        process.is_some_and(|process| process.body == Body::Running && !process.is_terminated)
    }

    /// Handles a live process's receipt of the exit of its child, or its read of a link's exit.
    fn child_exit_signalled(&mut self, to: ProcessId, child: ProcessId, reason: &ExitReason) {
        let Some(receiver) = self.processes.get_mut(&to) else {
            return;
        };
        // Later signals are a supervisor's notifications, and it settles the failure.
        self.last_exited = None;
        let is_link = receiver.unread_links.remove(&child).is_some();
        let parent = self.unreceived_exits.get(&child).map(|exit| exit.parent);
        if parent.map_or(is_link, |parent| parent != to) {
            return;
        }
        self.unreceived_exits.remove(&child);
        if let Some(failed) = &mut receiver.failed_children {
            failed.extend(failure_text(reason).map(|text| (child, text)));
        }
    }

    /// Handles an exit request or the exit of a link, which a live process receives.
    fn exit_signalled(&mut self, to: ProcessId, from: Option<ProcessId>, reason: &ExitReason) {
        // A signal that a process has sent while it ran does not carry its failure.
        if let Some(link) = from.filter(|sender| self.last_exited == Some(*sender)) {
            self.last_signal = Some(LinkSignal { receiver: to, link });
            self.signalled_by.insert(link);
            self.update(to, |receiver| {
                receiver.unread_links.insert(link, failure_text(reason));
            });
        }
        self.discharge(reason);
    }

    /// Resolves the escalated failures that an exit reason contains.
    fn discharge(&mut self, reason: &ExitReason) {
        if !self.escalated.is_empty() {
            let text = reason.to_string();
            self.escalated
                .retain(|_, escalation| !text.contains(&*escalation.what));
        }
    }

    /// Handles a new failure of `holder`, which accounts for one failed child if it names it.
    pub(super) fn delivered(&mut self, holder: ProcessId, what: &str) {
        self.update(holder, |supervisor| {
            let Some(failed) = &mut supervisor.failed_children else {
                return;
            };
            // One reason may be a prefix of another, and a failed start names no process.
            let matches = failed.iter().enumerate();
            let best = matches
                .filter(|(_, (_, text))| what.contains(text))
                .max_by_key(|(_, (child, text))| (what.contains(&child.to_string()), text.len()));
            if let Some((index, _)) = best {
                failed.remove(index);
            }
        });
    }

    /// Resolves every demand that an incident with the message `what` reports.
    pub(super) fn incident(&mut self, failure: FailureId, what: &str) {
        self.returned.remove(&failure);
        for reporter in self.reporters.clone() {
            self.delivered(reporter, what);
        }
        let is_named = |process: &ProcessId, text: &str| {
            what.contains(&process.to_string()) && what.contains(text)
        };
        self.unreceived_exits
            .retain(|child, exit| !is_named(child, &exit.reason));
        for process in self.processes.values_mut() {
            for (link, unreported) in &mut process.unread_links {
                unreported.take_if(|text| is_named(link, text));
            }
        }
    }

    pub(super) fn settled(&mut self, settled: Settled, findings: &mut Findings) {
        let failure = settled.failure;
        let what = settled.what;
        let holder = settled.holder.and_then(|id| self.processes.get(&id));
        match settled.how {
            Settlement::Returned => {
                // Any other process that returns a failure already holds the error.
                let is_reply = settled.by.process == settled.holder
                    && holder.is_some_and(|holder| holder.failed_children.is_some());
                let is_in_transit = self.in_transit.remove(&failure);
                if is_in_transit || is_reply {
                    self.returned.insert(failure, what);
                }
            }
            Settlement::Escalated => {
                if let Some(from) = self.linked.remove(&failure) {
                    let was_received = self.signalled_by.remove(&from);
                    if !was_received {
                        let detail = format!(
                            "{failure} was escalated through a link of {from}, but no live process \
                             received the exit signal: {what}"
                        );
                        findings.violated(ESCALATION_RECEIVED, detail);
                    }
                } else if let Some(by) = settled.by.process {
                    self.escalated.insert(failure, Escalation { by, what });
                }
            }
            Settlement::EndedWithHolder => {
                if !settled.by.is_panicking && holder.is_some_and(|holder| !holder.is_interrupted) {
                    let detail = format!("{failure} ended with a holder that still runs: {what}");
                    findings.violated(NOT_DISCARDED, detail);
                }
            }
            Settlement::Reported => {}
        }
    }

    pub(super) fn process(&mut self, event: &ProcessEvent, findings: &mut Findings) {
        match event {
            ProcessEvent::Spawned {
                process, parent, ..
            } => {
                let entry = Process {
                    parent: *parent,
                    ..Process::default()
                };
                self.processes.insert(*process, entry);
            }
            ProcessEvent::Exited { process, reason } => self.exited(*process, reason, findings),
            ProcessEvent::MessageDiscarded { .. } => {}
        }
    }

    fn exited(&mut self, id: ProcessId, reason: &ExitReason, findings: &mut Findings) {
        let Some(process) = self.processes.remove(&id) else {
            return;
        };
        let is_reporter = self.reporters.remove(&id);
        self.last_exited = Some(id);
        for (link, text) in &process.unread_links {
            let Some(text) = text else {
                continue;
            };
            let detail = format!(
                "{link} failed, but the linked process {id} did not read the exit and no incident \
                 was reported: {text}"
            );
            findings.violated_by(
                ESCALATION_RECEIVED,
                detail,
                [*link, id].map(Subject::Process),
            );
        }
        for text in &process.body_failures {
            if !reason.to_string().contains(&**text) {
                let detail =
                    format!("{id} exited with `{reason}`, which omits its failure: {text}");
                findings.violated_by(IN_EXIT_REASON, detail, [Subject::Process(id)]);
            }
        }
        self.discharge(reason);
        let is_superseded = process.is_interrupted || reason.is_abnormal();
        let escalated = self
            .escalated
            .extract_if(.., |_, escalation| escalation.by == id);
        for (failure, Escalation { what, .. }) in escalated {
            if !is_superseded && !process.has_returned_value {
                let detail = format!(
                    "{id} escalated {failure} but exited with `{reason}`; exit with the \
                     escalated reason, or call `into_error` or `report` instead: {what}"
                );
                findings.violated(ESCALATION_RECEIVED, detail);
            }
        }
        let unreceived = self
            .unreceived_exits
            .extract_if(.., |_, exit| exit.parent == id);
        for (child, UnreceivedExit { reason: text, .. }) in unreceived {
            let detail = format!(
                "{child} failed, but its parent {id} did not receive the exit and no incident \
                 was reported: {text}"
            );
            let subjects = [child, id].map(Subject::Process);
            findings.violated_by(REACHES_PARENT, detail, subjects);
        }
        // A killed supervisor reports the exits that it has deferred. A reporter has no such
        // destructor, and a panic can occur between the read of an exit and its handling.
        let is_killed_supervisor =
            process.is_terminated && !is_reporter && !matches!(reason, ExitReason::Panic(_));
        if (!process.is_interrupted || is_killed_supervisor)
            && let Some(failed) = process.failed_children
        {
            for (child, text) in failed {
                let detail = format!("supervisor {id} ignored the failure of {child}: {text}");
                let subjects = [Subject::Process(child)];
                findings.violated_by(HANDLED_BY_SUPERVISOR, detail, subjects);
            }
        }
        if let (Some(parent), Body::Ended) = (process.parent, process.body)
            && let Some(reason) = failure_text(reason)
        {
            self.unreceived_exits
                .insert(id, UnreceivedExit { parent, reason });
        }
    }

    /// Reports a returned failure that can no longer be read.
    pub(super) fn close(&self, findings: &mut Findings) {
        if let Some((failure, what)) = self.returned.first_key_value() {
            let detail = format!(
                "{failure} was returned, but no caller read it and no incident was reported: \
                 {what}"
            );
            findings.violated(RETURN_RECEIVED, detail);
        }
    }
}
