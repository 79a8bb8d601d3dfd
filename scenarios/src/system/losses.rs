//! The account of the work that actors and cluster children accept, under any plan.
//!
//! A message is handled, or a loss is reported for its receiver, or the incarnation that held it has
//! crashed. The same holds for the changes of each instance. Conversely, each report needs a loss in
//! this account, and that loss needs a cause of its own.
//!
//! Neither a report nor a crash excuses the loss of a reminder, so `settle.rs` waits for each.

use std::collections::{BTreeMap, BTreeSet};

use steadfast::__private::audit::Concern;
use steadfast::Label;
use steadfast::actor::ClusterActor as _;
use steadfast::membership::Member;
use steadfast::process::{ExitReason, ProcessId};
use steadfast::runtime::NodeId;
use steadfast_sim::check::Subject;

use super::actors::Wallet;
use super::calm::{LOSES_NOTHING, NO_ERROR};
use super::disturbances::Cause;
use super::history::LOSS_NEEDS_FAULT;
use super::ledger::member_of;
use super::misbehaviour::{CHILDREN, name_of};
use super::notes::{Expected, MessageId, Note, Program, Route, Topic};
use super::oracle::Case;
use super::programs::REMOVAL_HANDS_OVER;

crate::common::invariants! {
    pub(super) LOSS_IS_REPORTED = "every_loss_is_reported":
        "accepted work is done, or its loss is reported for its actor, or its node has crashed";
    pub(super) REPORT_IS_TRUE = "a_reported_loss_is_real":
        "a loss is reported only for work that is lost or in doubt";
}

const MESSAGE_RULE: &str = "a message is handled, or its loss is reported";
pub(super) const INSTANCE_RULE: &str = "an instance stops in order, or its loss is reported";
pub(super) const STATE_RULE: &str = "a stored state is a possible one";

/// The library's report of a loss. Without states and messages, a process has not finished.
pub(super) struct Report {
    pub(super) by: Member,
    pub(super) subject: Concern,
    pub(super) states: usize,
    pub(super) messages: usize,
    /// Whether the messages were in their sender's outbox, and not in a mailbox.
    is_of_outbox: bool,
}

impl Report {
    pub(super) fn new(by: Member, subject: &Concern, states: usize, messages: usize) -> Self {
        let (subject, is_of_outbox) = match subject {
            Concern::Outbox(child) => (Concern::Child(child.clone()), true),
            other => (other.clone(), *other == Concern::OtherOutbox),
        };
        Self {
            by,
            subject,
            states,
            messages,
            is_of_outbox,
        }
    }

    pub(super) const fn is_of_mailbox(&self) -> bool {
        self.messages > 0 && !self.is_of_outbox
    }
}

/// A message that has not been handled.
struct Message {
    to: Label,
    from: ProcessId,
    route: Route,
    is_accepted: bool,
    /// Whether the sender's node holds it, in its outbox or in a mailbox.
    is_at_sender: bool,
    is_on_crashed_node: bool,
}

#[derive(Default)]
struct Instance {
    /// The `TYPE/NAME` under which it receives messages.
    name: String,
    exit: Option<ExitReason>,
    /// Whether it is a local actor, which stores no state.
    is_local: bool,
    has_work: bool,
    has_finished: bool,
    is_reported: bool,
    is_state_reported: bool,
    has_crashed: bool,
    /// Whether a report of lost messages concerns it.
    has_dropped: bool,
    /// Whether such a report is of its mailbox, and not of an expired cast.
    has_dropped_mail: bool,
    /// Whether a loss of the sends that have passed its output gate is reported.
    has_lost_sends: bool,
    /// The node of the previous instance of its name.
    came_from: Option<NodeId>,
    /// The nodes before whose current drains it had a successor, with no report since.
    precedes_drains_of: BTreeSet<NodeId>,
    /// Whether its child was stopped, so that it has left no state.
    is_deleted: bool,
    /// The states that the store was allowed to have after it, if that was checked.
    expected: Option<Expected>,
    /// The changes that its successor lacks, and whether those are only its last handler's.
    loss: Option<(String, bool)>,
}

impl Instance {
    fn is_interrupted(&self) -> bool {
        let is_early = |exit: &ExitReason| *exit != ExitReason::Normal && !self.has_finished;
        (self.exit.as_ref()).is_some_and(|exit| exit.is_abnormal() || is_early(exit))
    }

    fn has_failed(&self) -> bool {
        matches!(self.exit, Some(ExitReason::Error(_) | ExitReason::Panic(_)))
    }

    /// Returns whether the check of the stored state would have rejected all but its last one.
    fn is_compared_exactly(&self) -> bool {
        let may_lose = self.is_state_reported || self.has_crashed || self.has_failed();
        self.expected == Some(Expected::Last)
            || self.expected == Some(Expected::LastUnlessLost) && !may_lose
    }

    /// Returns the loss for which it has neither a report nor a crash.
    fn unreported_loss(&self) -> Option<&str> {
        if let Some((loss, is_last_change)) = &self.loss {
            // The changes of a handler that has failed are not meant to be stored.
            let is_discarded = *is_last_change && self.has_failed();
            if !(is_discarded || self.is_state_reported || self.has_crashed) {
                return Some(loss);
            }
        }
        let is_cut_short = self.is_interrupted() || self.exit.is_some() && !self.has_finished;
        // A reminder that fails stays stored, and `settle.rs` waits for its retry.
        let is_retried = matches!(&self.exit, Some(ExitReason::Error(cause))
            if cause.message.starts_with("in the reminder"));
        (self.has_work && is_cut_short && !is_retried && !self.is_reported && !self.has_crashed)
            .then_some("it has not stopped in order")
    }
}

/// Returns whether an actor has this name. Unlike a plain child, it saves before it exits, and all
/// of its messages are tracked.
pub(super) fn is_actor(name: &str) -> bool {
    name.split('/').next() == Some(Wallet::NAME)
}

#[derive(Default)]
pub(super) struct Losses {
    messages: BTreeMap<MessageId, Message>,
    instances: BTreeMap<ProcessId, Instance>,
    /// The latest instance of each name on each incarnation.
    latest: BTreeMap<(Member, Label), ProcessId>,
    /// The latest instance of each name on any node.
    newest: BTreeMap<String, ProcessId>,
    /// The instance of each name that has left a drained node, until one starts on another.
    migrating: BTreeMap<String, ProcessId>,
    inspectors: BTreeSet<Member>,
    /// The programs that have waited for another one, which may be on any node.
    callers: BTreeSet<ProcessId>,
    /// The number of messages that were reported as lost, for each name that has any report.
    reported: BTreeMap<Label, usize>,
    stopping: BTreeSet<Member>,
    /// The callers with very short timeouts, and the receivers of each node's casts from those.
    impatient: BTreeSet<ProcessId>,
    short_casts: BTreeSet<(Member, Label)>,
}

impl Losses {
    pub(super) fn note(&mut self, note: &Note, case: &mut Case<'_>) {
        match note {
            Note::Sends {
                id,
                from,
                to,
                route,
            } => {
                let message = Message {
                    to: name_of(to),
                    from: *from,
                    route: *route,
                    is_accepted: false,
                    is_at_sender: *route != Route::Send,
                    is_on_crashed_node: false,
                };
                if *route == Route::Cast && self.impatient.contains(from) {
                    self.short_casts.insert((member_of(*from), name_of(to)));
                }
                self.messages.insert(*id, message);
            }
            Note::Misbehaves(Program::Impatient(process)) => self.impatient.extend([*process]),
            Note::Accepted(id) => {
                if let Some(message) = self.messages.get_mut(id) {
                    message.is_accepted = true;
                }
            }
            Note::Released(id) => {
                if let Some(message) = self.messages.get_mut(id) {
                    message.is_at_sender = false;
                }
            }
            Note::Handles(id) => {
                if let Some(message) = self.messages.remove(id) {
                    case.count(MESSAGE_RULE, !message.is_on_crashed_node);
                }
            }
            Note::Serves(process, name) => {
                self.started(*process, name_of(name));
                self.update(*process, |instance| instance.is_local = true);
            }
            Note::Works(process) => self.update(*process, |instance| instance.has_work = true),
            Note::Finishes(process) => {
                self.update(*process, |instance| instance.has_finished = true);
            }
            Note::CallsOthers(process) => self.callers.extend([*process]),
            Note::Lost {
                process,
                detail,
                is_last_change,
            } => self.update(*process, |instance| {
                instance.loss = Some((detail.clone(), *is_last_change));
            }),
            Note::Resumes(process, expected) => {
                self.update(*process, |instance| instance.expected = Some(*expected));
            }
            // After an accident, the child may be created once more.
            Note::Deleted(process) if !case.disturbances.current().has(Cause::Accident) => {
                self.update(*process, |instance| instance.is_deleted = true);
            }
            Note::Inspects(member) => self.inspectors.extend([*member]),
            Note::Begins(Topic::Drain(node)) => self.begin_drains(*node),
            Note::Migrates(process) => {
                let name = self
                    .instances
                    .get(process)
                    .map(|instance| instance.name.clone());
                self.migrating.extend(name.map(|name| (name, *process)));
            }
            Note::Stops(member) | Note::StartFails(member) => self.stopping.extend([*member]),
            _ => {}
        }
    }

    fn begin_drains(&mut self, node: NodeId) {
        for (process, instance) in &mut self.instances {
            if self.newest.get(&instance.name) != Some(process) {
                instance.precedes_drains_of.insert(node);
            }
        }
    }

    fn update(&mut self, process: ProcessId, change: impl FnOnce(&mut Instance)) {
        if let Some(instance) = self.instances.get_mut(&process) {
            change(instance);
        }
    }

    pub(super) fn started(&mut self, process: ProcessId, name: Label) {
        let previous = self.newest.insert(name.to_string(), process);
        let instance = self.instances.entry(process).or_default();
        instance.name = name.to_string();
        instance.came_from = previous.map(|previous| previous.node);
        (self.migrating).retain(|child, last| **child != *name || last.node == process.node);
        self.latest.insert((member_of(process), name), process);
    }

    pub(super) fn exited(&mut self, process: ProcessId, reason: &ExitReason, case: &mut Case<'_>) {
        self.update(process, |instance| instance.exit = Some(reason.clone()));
        let Some(instance) = self.instances.get(&process) else {
            return;
        };
        let on = member_of(process);
        let calls_others = self.calls_others(process);
        if instance.has_work {
            let may_lose = may_lose(on, &instance.name, calls_others, Cause::Accident, case);
            case.count("an instance that exits loses nothing", !may_lose);
        }
        if instance.has_failed()
            && !case.programs.includes(process)
            && !may_lose(on, &instance.name, calls_others, Cause::Restart, case)
        {
            let detail = format!("the healthy {} has failed: {reason}", instance.name);
            case.violated(NO_ERROR, detail, Some(Subject::Process(process)));
        }
    }

    /// Accounts for the work that an incarnation holds.
    pub(super) fn crashed(&mut self, member: Member) {
        let mut hosted = BTreeSet::new();
        for ((_, name), process) in self.latest.iter().filter(|((on, _), _)| *on == member) {
            let Some(instance) = self.instances.get_mut(process) else {
                continue;
            };
            let has_returned = instance.exit == Some(ExitReason::Normal);
            instance.has_crashed = !has_returned || !is_actor(name);
            hosted.extend((!has_returned).then_some(name));
        }
        for message in self.messages.values_mut() {
            let is_queued = message.is_at_sender && member_of(message.from) == member;
            message.is_on_crashed_node |= is_queued || hosted.contains(&message.to);
        }
    }

    /// Returns the instances that are running on a node.
    pub(super) fn running_on(&self, node: NodeId) -> Vec<ProcessId> {
        let running = self.instances.iter().filter(|(process, instance)| {
            process.node == node && instance.exit.is_none() && !instance.has_crashed
        });
        running.map(|(process, _)| *process).collect()
    }

    /// Returns those of them that are cluster children.
    pub(super) fn children_on(&self, node: NodeId) -> Vec<ProcessId> {
        let mut running = self.running_on(node);
        running.retain(|id| !self.instances[id].is_local);
        running
    }

    /// Returns the nodes that have run a cluster child.
    pub(super) fn hosts(&self) -> BTreeSet<NodeId> {
        let children = self
            .instances
            .iter()
            .filter(|(_, instance)| !instance.is_local);
        children.map(|(process, _)| process.node).collect()
    }

    /// Returns the latest instances of a child: on this incarnation, and on any.
    pub(super) fn latest(&self, on: Member, name: Label) -> Vec<ProcessId> {
        let newest = self.newest.get(&name.to_string());
        let own = self.latest.get(&(on, name));
        own.into_iter().chain(newest).copied().collect()
    }

    /// Returns whether the latest instance of a child on this incarnation has exited without
    /// handling a message.
    pub(super) fn has_exited_without_work(&self, on: Member, name: Label) -> bool {
        let process = self.latest.get(&(on, name));
        let instance = process.and_then(|process| self.instances.get(process));
        instance.is_some_and(|instance| !instance.has_work && instance.exit.is_some())
    }

    pub(super) fn calls_others(&self, process: ProcessId) -> bool {
        self.callers.contains(&process)
    }

    pub(super) fn name(&self, process: ProcessId) -> Option<Label> {
        Some(self.instances.get(&process)?.name.as_str().into())
    }

    /// Returns whether the loss of an instance's state, or of messages in its mailbox, is reported.
    pub(super) fn has_lost_work(&self, process: ProcessId) -> bool {
        let instance = self.instances.get(&process);
        instance.is_some_and(|instance| instance.is_state_reported || instance.has_dropped_mail)
    }

    /// Returns whether an instance has left a drained node, and has no successor on another.
    pub(super) fn is_migrating(&self, process: ProcessId) -> bool {
        self.migrating.values().any(|id| *id == process)
    }

    /// Returns the instances of a child that do not precede the current drains of a node, and their
    /// hosts.
    fn during_drains<'a>(
        &'a self,
        name: &'a str,
        node: NodeId,
    ) -> impl Iterator<Item = (NodeId, &'a Instance)> {
        let own = (self.instances.iter()).filter(move |(_, instance)| {
            instance.name == name && !instance.precedes_drains_of.contains(&node)
        });
        own.map(|(process, instance)| (process.node, instance))
    }

    /// Returns whether a child has a loss that may fail the current drains of a node: one on that
    /// node, or messages that a failed start on another has dropped.
    pub(super) fn has_loss(&self, name: &str, node: NodeId) -> bool {
        self.during_drains(name, node).any(|(host, instance)| {
            if host != node {
                // The first instance after the move may fail before its start is recorded.
                let is_arriving = !instance.has_work || instance.came_from == Some(node);
                return is_arriving && instance.has_dropped && instance.is_interrupted();
            }
            instance.is_reported
                || instance.has_dropped
                || instance.is_interrupted()
                || instance.has_crashed
        })
    }

    /// Returns whether a child has failed or was killed during the current drains of a node.
    pub(super) fn was_interrupted(&self, name: &str, node: NodeId) -> bool {
        self.during_drains(name, node)
            .any(|(_, instance)| instance.is_interrupted())
    }

    fn unhandled<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Message> {
        self.messages
            .values()
            .filter(move |message| &*message.to == name)
    }

    fn unreported(&self, name: &str) -> usize {
        let reported = self.reported.get(&Label::from(name)).copied().unwrap_or(0);
        self.unhandled(name).count().saturating_sub(reported)
    }

    /// Returns the name that a report concerns, and its instance on the reporting node.
    fn subject_of(&self, report: &Report, case: &Case<'_>) -> (Label, Option<ProcessId>) {
        let Report { by, subject, .. } = report;
        if let Concern::Child(child) = subject {
            let name = name_of(child);
            let latest = self.latest.get(&(*by, name.clone())).copied();
            return (name, latest);
        }
        let Concern::Process(process) = subject else {
            return (format!("{subject:?}").into(), None);
        };
        if let Some(instance) = self.instances.get(process) {
            return (instance.name.as_str().into(), Some(*process));
        }
        // An instance of a local actor may exit before it has noted its name.
        let path = case.programs.path(*process);
        let mut latest = self.latest.iter();
        match latest.find(|((on, _), process)| on == by && case.programs.path(**process) == path) {
            Some(((_, name), other)) if report.messages > 0 => (name.clone(), Some(*other)),
            Some(_) | None => (process.to_string().into(), None),
        }
    }

    /// Matches a report with a loss and its cause. Returns whether it is that of an expired cast.
    pub(super) fn report(&mut self, report: &Report, case: &mut Case<'_>) -> bool {
        if let Concern::SendsOf(sender) = report.subject {
            self.report_sends(report, sender, case);
            return false;
        }
        let (name, process) = self.subject_of(report, case);
        let instance = process.and_then(|process| self.instances.get(&process));
        let misbehaves = case.programs.includes_concern(report.by, &report.subject);
        let is_cast = report.is_of_outbox && !is_actor(&name);
        let exposure = case.disturbances.current();
        let is_in_doubt = exposure.affects_store_of(report.by.node, Cause::Accident);
        let is_held = instance.is_some_and(|instance| {
            !instance.is_state_reported && (instance.exit.is_none() || instance.is_interrupted())
        });
        let (is_real, has_cause) = if is_cast && !misbehaves {
            self.check_cast(report, &name, case)
        } else {
            // A voter that stops repeats the losses of the nodes that it has suspended.
            let is_repeated = self.stopping.contains(&report.by)
                && (self.reported.contains_key(&name) || is_in_doubt);
            // A plain child leaves the write of its state to its host.
            let is_unwritten = instance.is_some() && !is_actor(&name) && is_in_doubt;
            let is_real = match (report.states, report.messages) {
                (0, 0) => {
                    misbehaves
                        || instance.is_none_or(|instance| instance.exit != Some(ExitReason::Normal))
                }
                (0, messages) => !is_actor(&name) || self.unreported(&name) >= messages,
                _ => is_held || is_repeated || is_unwritten,
            };
            let cause = [Cause::Restart, Cause::Accident][usize::from(report.states > 0)];
            let calls_others = process.is_some_and(|process| self.calls_others(process));
            let has_cause = misbehaves || may_lose(report.by, &name, calls_others, cause, case);
            (is_real, has_cause)
        };
        complain(report, &name, (is_real, has_cause), case);
        if let Some(process) = process {
            self.update(process, |instance| {
                instance.has_dropped |= report.messages > 0;
                instance.has_dropped_mail |= report.is_of_mailbox();
                instance.precedes_drains_of.clear();
            });
        }
        if let Some(process) = process.filter(|_| !is_cast) {
            self.update(process, |instance| {
                instance.is_reported |= report.states > 0 || report.messages == 0;
                instance.is_state_reported |=
                    report.states > 0 && (is_held || !is_actor(&instance.name));
            });
        }
        // A report of other messages must not account for a later loss.
        let messages = report.messages.min(self.unreported(&name));
        *self.reported.entry(name).or_default() += messages;
        is_cast && !misbehaves
    }

    /// Matches a report of the sends of an output gate with their sender and a cause. Their
    /// acknowledgements may be missing, so that they are in doubt although they were handled.
    fn report_sends(&mut self, report: &Report, sender: ProcessId, case: &mut Case<'_>) {
        let name = (self.name(sender)).unwrap_or_else(|| sender.to_string().into());
        let is_real = self.calls_others(sender);
        let has_cause = may_lose(report.by, &name, true, Cause::Restart, case);
        complain(report, &name, (is_real, has_cause), case);
        self.update(sender, |instance| instance.has_lost_sends = true);
    }

    /// Returns whether a reported cast is missing, and whether it has a reason to be.
    fn check_cast(&self, report: &Report, name: &Label, case: &Case<'_>) -> (bool, bool) {
        let exposure = case.disturbances.current();
        let is_own = report.subject != Concern::OtherOutbox;
        let casts = self.messages.values().filter(|message| {
            message.route == Route::Cast
                && is_own == (member_of(message.from) == report.by)
                && (!is_own || message.to == *name)
        });
        // Its acknowledgement may be missing, so that it is in doubt although it was handled.
        let may_expire =
            exposure.has(Cause::Restart) || self.short_casts.contains(&(report.by, name.clone()));
        (may_expire || casts.count() > 0, may_expire)
    }

    pub(super) fn check_instances(&self, case: &mut Case<'_>) {
        for (process, instance) in &self.instances {
            if let Some(loss) = instance.unreported_loss() {
                let detail = format!("no loss is reported for {}, but {loss}", instance.name);
                return case.violated(LOSS_IS_REPORTED, detail, Some(Subject::Process(*process)));
            }
        }
    }

    pub(super) fn finish(&mut self, case: &mut Case<'_>) {
        let subject = |name: &Label| Some(Subject::Name(format!("{CHILDREN}{name}").into()));
        for (name, reported) in self.reported.iter().filter(|(name, _)| is_actor(name)) {
            if *reported > self.unhandled(name).count() {
                let detail = format!("{name} has handled a message that was reported as lost");
                case.violated(REPORT_IS_TRUE, detail, subject(name));
            }
        }
        for (id, message) in &self.messages {
            // A gate discards the sends of a change that is not stored.
            let is_discarded = message.route == Route::Held
                && (self.instances.get(&message.from))
                    .is_some_and(|sender| sender.has_lost_sends || sender.is_interrupted());
            if !message.is_accepted || is_discarded {
                continue;
            }
            case.count(MESSAGE_RULE, !message.is_on_crashed_node);
            let reported = self.reported.entry(message.to.clone()).or_default();
            if !message.is_on_crashed_node && *reported == 0 {
                let detail = format!("{} has accepted {id}, and never handled it", message.to);
                return case.violated(LOSS_IS_REPORTED, detail, subject(&message.to));
            }
            *reported -= usize::from(!message.is_on_crashed_node);
        }
        for (process, instance) in &self.instances {
            // An inspector's instances are the means of the comparison, and change no state.
            if !instance.has_work || self.inspectors.contains(&member_of(*process)) {
                continue;
            }
            case.count(INSTANCE_RULE, !instance.has_crashed);
            if !instance.is_local && !instance.is_deleted {
                case.count(STATE_RULE, instance.expected.is_some());
                case.count(
                    "a stored state is the last one",
                    instance.is_compared_exactly(),
                );
            }
        }
        self.check_instances(case);
    }
}

/// Returns whether an instance may lose work: it misbehaves, its node or its store has had an
/// accident, or it calls others that a disturbance of at least `cause` may affect.
fn may_lose(on: Member, name: &str, calls_others: bool, cause: Cause, case: &Case<'_>) -> bool {
    let exposure = case.disturbances.current();
    case.programs.includes_name(on, name)
        || exposure.affects_store_of(on.node, Cause::Accident)
        || calls_others && exposure.has(cause)
        // A refused call fails its handler, but is no reason to lose a state.
        || calls_others && cause < Cause::Accident && case.disturbances.is_removed(on.node)
}

fn complain(report: &Report, name: &str, (is_real, has_cause): (bool, bool), case: &mut Case<'_>) {
    let Report {
        by,
        states,
        messages,
        ..
    } = report;
    let (invariant, reason) = if !is_real {
        (REPORT_IS_TRUE, "the workload knows of no such loss")
    } else if has_cause {
        return;
    } else if !case.disturbances.current().has(Cause::Restart) {
        (LOSES_NOTHING, "it is healthy, and there is no accident")
    } else if case.disturbances.is_removed(by.node) {
        (REMOVAL_HANDS_OVER, "no accident affects it")
    } else {
        (LOSS_NEEDS_FAULT, "no accident affects it")
    };
    let detail = match states + messages {
        0 => format!("{name} has failed or was killed on {by}; {reason}"),
        _ => format!("{by} has lost {states} states and {messages} messages of {name}; {reason}"),
    };
    let subject = Subject::Name(format!("{CHILDREN}{name}").into());
    case.violated(invariant, detail, Some(subject));
}
