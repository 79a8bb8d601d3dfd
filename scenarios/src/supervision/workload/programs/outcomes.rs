//! A checker that follows each failure from the program that raises it to the one that reads it.
//!
//! Unlike the standard error accounting, it uses none of the library's evidence, so it also notices
//! a failure that the library wrongly considers read. Each failure has a message of its own, which
//! is all that exit reasons and incidents carry.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use steadfast::Label;
use steadfast::event::{Event, FailureEvent, ProcessEvent};
use steadfast::failure::{FailureId, Settlement};
use steadfast::process::{ExitReason, ProcessId};
use steadfast::runtime::NodeId;
use steadfast_sim::check::{Checker, Findings, Subject};
use steadfast_sim::trace::{NodeEvent, Record, TraceEvent};

use crate::common::checker_metadata;

crate::common::invariants! {
    FAILURE_IS_READ = "a_raised_failure_is_read":
        "a program's failure is read by the responsible process, escalated or reported";
    TERMINATION_IS_FINAL = "a_terminated_body_does_not_run":
        "a body is not polled after a kill or an untrapped exit signal";
    RESULT_MATCHES_EXIT = "a_result_matches_the_exit":
        "a task's result follows its exit, and has its exit reason";
}

#[derive(Debug, Clone)]
pub(super) enum Fact {
    /// The body of a process is being polled.
    Acts(ProcessId, Act),
    /// A process, which may be unknown, is about to fail with this message.
    Raises(Option<ProcessId>, String),
    /// A call has returned the failure of a task or of a start.
    Returned(ExitReason),
}

#[derive(Debug, Clone)]
pub(super) enum Act {
    Traps(bool),
    Links(ProcessId),
    /// It starts a linked task. The drop of the handle removes that link before its own exit.
    StartsLinked(ProcessId),
    /// It removes a link, or begins a call that may do so.
    MayUnlink(ProcessId),
    Signals(ProcessId, ExitReason),
    Kills(ProcessId),
    Reads(ExitReason),
    /// It has received the result of a task, which may be an exit reason.
    Joins(ProcessId, Option<ExitReason>),
    Ends,
}

impl fmt::Display for Fact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Acts(process, act) => write!(f, "{process}: {act:?}"),
            Self::Raises(_, text) => f.write_str(text),
            Self::Returned(reason) => write!(f, "a call returns: {reason}"),
        }
    }
}

#[derive(Default)]
struct Process {
    parent: Option<ProcessId>,
    /// `None` unless it runs a program.
    traps: Option<bool>,
    links: BTreeSet<ProcessId>,
    terminated_by: Option<ProcessId>,
    /// One of its tasks whose result preceded its exit, which only a kill of this process explains.
    early_result: Option<ProcessId>,
    exit: Option<ExitReason>,
}

/// The process that must read a failure unless that is reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reader {
    Any,
    Parent(ProcessId),
    Link(ProcessId),
    /// A link that has not run since the failure, and so may have been terminated before it.
    IdleLink(ProcessId),
}

/// A failure that has been neither read nor reported.
struct Unread {
    /// The failed process, if it is known.
    process: Option<ProcessId>,
    reader: Reader,
    text: String,
}

#[derive(Default)]
struct Incarnation {
    processes: BTreeMap<ProcessId, Process>,
    unread: Vec<Unread>,
    unsettled: BTreeMap<FailureId, Label>,
}

impl Incarnation {
    fn process(&mut self, id: ProcessId) -> &mut Process {
        self.processes.entry(id).or_default()
    }

    fn resolve(&mut self, message: &str, applies: impl Fn(Reader) -> bool) {
        (self.unread).retain(|unread| !(applies(unread.reader) && message.contains(&unread.text)));
    }

    fn signal(&mut self, from: ProcessId, to: ProcessId, reason: &ExitReason) {
        let receiver = self.process(to);
        if receiver.traps == Some(false) && *reason != ExitReason::Normal {
            receiver.terminated_by = Some(from);
        }
    }

    fn act(&mut self, id: ProcessId, act: Act, findings: &mut Findings) {
        // A process that terminates itself still completes the current poll.
        if let Some(other) = self.process(id).terminated_by.filter(|other| *other != id) {
            let detail = format!("{id} runs after {other} has terminated it");
            findings.violated_by(TERMINATION_IS_FINAL, detail, [Subject::Process(id)]);
        }
        for Unread { reader, .. } in &mut self.unread {
            if *reader == Reader::IdleLink(id) {
                *reader = Reader::Link(id);
            }
        }
        match act {
            Act::Traps(traps) => self.process(id).traps = Some(traps),
            Act::Links(other) => {
                self.process(id).links.insert(other);
                self.process(other).links.insert(id);
            }
            Act::StartsLinked(task) => self.process(task).links.extend([id]),
            Act::MayUnlink(other) => {
                self.process(id).links.remove(&other);
                self.process(other).links.remove(&id);
            }
            Act::Signals(other, reason) => self.signal(id, other, &reason),
            Act::Kills(other) => self.process(other).terminated_by = Some(id),
            Act::Reads(reason) => {
                let own = [Reader::Any, Reader::Parent(id), Reader::Link(id)];
                self.resolve(&reason.to_string(), |reader| own.contains(&reader));
            }
            Act::Joins(task, reason) => {
                let Process { exit, parent, .. } = self.process(task);
                if let Some(reason) = reason.filter(|reason| Some(reason) != exit.as_ref()) {
                    let exit = exit.as_ref().map_or("none yet".into(), ToString::to_string);
                    let detail =
                        format!("{id} receives `{reason}` from {task}, whose exit is {exit}");
                    findings.violated_by(RESULT_MATCHES_EXIT, detail, [Subject::Process(task)]);
                } else if let (None, Some(supervisor)) = (exit, *parent) {
                    self.process(supervisor).early_result = Some(task);
                }
            }
            Act::Ends => {}
        }
    }

    fn exited(&mut self, id: ProcessId, reason: &ExitReason, findings: &mut Findings) {
        let process = self.process(id);
        process.exit = Some(reason.clone());
        if let Some(task) = process.early_result.filter(|_| !reason.is_abnormal()) {
            let detail = format!("the result of {task} has preceded its exit");
            findings.violated_by(RESULT_MATCHES_EXIT, detail, [Subject::Process(task)]);
        }
        for link in std::mem::take(&mut process.links) {
            self.signal(id, link, reason);
            if let ExitReason::Error(_) | ExitReason::Panic(_) = reason {
                self.unread.push(Unread {
                    process: Some(id),
                    reader: Reader::IdleLink(link),
                    text: reason.to_string(),
                });
            }
        }
        (self.unread).retain(|unread| unread.reader != Reader::IdleLink(id));
    }

    fn failure(&mut self, event: &FailureEvent) {
        match event {
            FailureEvent::Delivered { failure, what, .. } => {
                self.unsettled.insert(*failure, what.clone());
            }
            FailureEvent::Settled { failure, how } => {
                // The standard error accounting follows an escalation.
                if let (Some(what), Settlement::Escalated) = (self.unsettled.remove(failure), how) {
                    self.resolve(&what, |reader| {
                        matches!(reader, Reader::Any | Reader::Parent(_))
                    });
                }
            }
            FailureEvent::Incident { what, .. } => self.resolve(what, |_| true),
            FailureEvent::Dropped { .. } => {}
        }
    }
}

/// Checks the [`Fact`]s of all programs.
#[derive(Default)]
pub(crate) struct Outcomes(BTreeMap<NodeId, Incarnation>);

impl Checker for Outcomes {
    checker_metadata!(name: "programs", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        let Some(node) = record.node else { return };
        let node = self.0.entry(node).or_default();
        match &record.event {
            TraceEvent::Run(_) => match findings.fact(record) {
                Some(Fact::Acts(process, act)) => node.act(process, act, findings),
                Some(Fact::Raises(process, text)) => {
                    let parent = process.and_then(|process| node.process(process).parent);
                    let reader = parent.map_or(Reader::Any, Reader::Parent);
                    node.unread.push(Unread {
                        process,
                        reader,
                        text,
                    });
                }
                Some(Fact::Returned(reason)) => node.resolve(&reason.to_string(), |_| true),
                None => {}
            },
            TraceEvent::Core(Event::Process(ProcessEvent::Spawned {
                process, parent, ..
            })) => {
                node.process(*process).parent = *parent;
            }
            TraceEvent::Core(Event::Process(ProcessEvent::Exited { process, reason })) => {
                node.exited(*process, reason, findings);
            }
            TraceEvent::Core(Event::Failure(event)) => node.failure(event),
            TraceEvent::Node(NodeEvent::Crashed { .. }) => *node = Incarnation::default(),
            TraceEvent::Node(NodeEvent::Stopped { .. }) => {
                for Unread {
                    process,
                    reader,
                    text,
                } in std::mem::take(node).unread
                {
                    let reader = match reader {
                        Reader::IdleLink(_) => continue,
                        Reader::Any => None,
                        Reader::Parent(id) | Reader::Link(id) => Some(id),
                    };
                    let detail = format!("a failure is neither read nor reported: {text}");
                    let subjects = process.into_iter().chain(reader).map(Subject::Process);
                    findings.violated_by(FAILURE_IS_READ, detail, subjects);
                }
            }
            TraceEvent::Core(_)
            | TraceEvent::Node(_)
            | TraceEvent::Task(_)
            | TraceEvent::Net(_)
            | TraceEvent::Disk(_)
            | TraceEvent::Fault(_) => {}
        }
    }
}
