//! The cause of each incident: the misbehaving program that it concerns, or a disturbance of the
//! nodes that it concerns. Its text serves only the report.

use std::collections::{BTreeMap, BTreeSet};

use steadfast::__private::audit::Concern;
use steadfast::Label;
use steadfast::event::FailureEvent;
use steadfast::failure::{FailureId, Severity};
use steadfast::membership::Member;
use steadfast::process::ProcessId;

use super::calm::NO_ERROR;
use super::disturbances::Cause;
use super::hosts::Hosts;
use super::losses::{LOSS_IS_REPORTED, Losses, Report, is_actor};
use super::mailboxes::Mailboxes;
use super::misbehaviour::{CHILDREN, name_of};
use super::notes::Note;
use super::oracle::Case;

crate::common::invariants! {
    INCIDENT_EXPLAINED = "every_incident_has_an_excuse": "every incident is explained by a fault";
}

struct Incident {
    on: Member,
    holder: Option<ProcessId>,
    concerns: Vec<Concern>,
    severity: Severity,
    what: Label,
}

#[derive(Default)]
pub(super) struct Incidents {
    /// The subjects of the next incident.
    pub(super) concerns: Vec<Concern>,
    pub(super) hosts: Hosts,
    pub(super) mailboxes: Mailboxes,
    /// The senders and receivers of lost casts that have a cause, but no incident yet.
    expired_casts: BTreeSet<(Member, Concern)>,
    /// The nodes that owe such an incident, and the receivers. It must name one of them.
    silent: BTreeMap<Member, BTreeSet<Concern>>,
    /// The process that has received each unsettled failure.
    holders: BTreeMap<FailureId, ProcessId>,
    /// The subjects of each node's latest incident, until a loss is matched with it.
    latest: BTreeMap<Member, Vec<Concern>>,
    /// An incident that waits for the evidence of the process that has reported it.
    pending: Option<Incident>,
    /// The actors whose last save has failed in the database.
    unsaved: BTreeSet<Label>,
    /// The incarnation that has yet to warn that its data directory has no owner.
    unclaimed: Option<Member>,
    /// Whether each incarnation has the database that a release adds.
    has_database: BTreeMap<Member, bool>,
}

impl Incidents {
    pub(super) fn cast_expired(&mut self, by: Member, receiver: Concern) {
        if matches!(receiver, Concern::Child(_)) {
            self.silent.entry(by).or_default().insert(receiver.clone());
            self.expired_casts.insert((by, receiver));
        }
    }

    /// Checks that a report of messages that a plain child has dropped follows an incident about it.
    pub(super) fn report(&mut self, report: &Report, case: &mut Case<'_>) {
        let Report { by, subject, .. } = report;
        if let Concern::Child(child) = subject
            && report.is_of_mailbox()
            && !is_actor(&name_of(child))
            && !self
                .latest
                .remove(by)
                .is_some_and(|latest| latest.contains(subject))
        {
            let detail = format!("{child} has dropped messages on {by} without an incident");
            case.violated(LOSS_IS_REPORTED, detail, None);
        }
    }

    pub(super) fn note(&mut self, note: &Note, case: &mut Case<'_>) {
        self.mailboxes.note(note);
        if let Note::Stopped { member, .. } = note
            && self.silent.remove(member).is_some()
        {
            let detail =
                format!("{member} has lost a queued message, and stopped without an incident");
            case.violated(LOSS_IS_REPORTED, detail, None);
        }
        if matches!(note, Note::Settled) {
            // An incident that has covered several receivers leaves no excuse for a later one.
            (self.expired_casts).retain(|(by, _)| self.silent.contains_key(by));
        }
        if let Note::Bootstrapped(member) = note {
            self.unclaimed = Some(*member);
        }
        if let Note::HasDatabase(member, has_database) = note {
            self.has_database.insert(*member, *has_database);
        }
        if let Note::Saves { actor, has_failed } = note {
            let path = Label::from(format!("{CHILDREN}{}", name_of(actor)));
            self.unsaved.remove(&path);
            self.unsaved.extend(has_failed.then_some(path));
        }
    }

    pub(super) fn observe(&mut self, on: Member, event: &FailureEvent) {
        match event {
            FailureEvent::Delivered {
                failure, process, ..
            } => self.holders.extend(process.map(|id| (*failure, id))),
            FailureEvent::Settled { failure, .. } => drop(self.holders.remove(failure)),
            FailureEvent::Dropped { .. } => {}
            FailureEvent::Incident {
                severity,
                failure,
                what,
            } => {
                self.latest.insert(on, self.concerns.clone());
                self.pending = Some(Incident {
                    on,
                    holder: failure.and_then(|failure| self.holders.get(&failure).copied()),
                    concerns: std::mem::take(&mut self.concerns),
                    severity: *severity,
                    what: what.clone(),
                });
            }
        }
    }

    /// Returns whether a node has failed to load an actor that another may have moved to the database.
    fn lacks_database(&self, on: Member, concern: &Concern, losses: &Losses) -> bool {
        let Concern::Child(child) = concern else {
            return false;
        };
        let name = name_of(child);
        is_actor(&name)
            && losses.has_exited_without_work(on, name)
            && self.has_database.get(&on) == Some(&false)
            && self.has_database.values().any(|has_database| *has_database)
    }

    /// Checks the latest incident, unless that is done. `by` is the process that has reported it.
    pub(super) fn check(&mut self, by: Option<ProcessId>, losses: &Losses, case: &mut Case<'_>) {
        let Some(incident) = self.pending.take() else {
            return;
        };
        if let [Concern::Host(lease)] = incident.concerns[..] {
            if !self.hosts.may_be_lost(lease, case) {
                let detail = format!("{}; no fault has ended that lease", incident.what);
                case.violated(INCIDENT_EXPLAINED, detail, None);
            }
            return;
        }
        if let [Concern::Process(process)] = incident.concerns[..]
            && self.mailboxes.explains(process, case)
        {
            return;
        }
        self.check_cause(&incident, by, losses, case);
    }

    /// Checks an incident that has no rule of its own.
    fn check_cause(
        &mut self,
        incident: &Incident,
        by: Option<ProcessId>,
        losses: &Losses,
        case: &mut Case<'_>,
    ) {
        let Incident {
            on, concerns, what, ..
        } = incident;
        let is_warning = incident.severity == Severity::Warning;
        // The warning has no subject, and is the first of its incarnation.
        let is_of_identity = is_warning && concerns.is_empty();
        if is_of_identity && self.unclaimed.take_if(|member| member == on).is_some() {
            return;
        }
        let cause = [Cause::Accident, Cause::PlannedStop][usize::from(is_warning)];
        let exposure = case.disturbances.current();
        let is_affected = |node| {
            exposure.affects(node, cause) || is_warning && case.disturbances.is_removed(node)
        };
        if let Some(receivers) = self.silent.get(on)
            && concerns.iter().any(|concern| receivers.contains(concern))
        {
            self.silent.remove(on);
        }
        let names_node = concerns
            .iter()
            .any(|concern| matches!(concern, Concern::Node(_)));
        let has_own_cause = match incident.holder.or(by).filter(|_| concerns.is_empty()) {
            Some(holder) => {
                let path = case.programs.path(holder);
                case.programs.includes(holder)
                    || is_warning && path.is_some_and(|path| self.unsaved.contains(path))
            }
            None => concerns.iter().any(|concern| {
                matches!(concern, Concern::Node(node) if is_affected(*node))
                    || case.programs.includes_concern(*on, concern)
                    || is_warning && self.lacks_database(*on, concern, losses)
                    || names_node && self.expired_casts.remove(&(*on, concern.clone()))
            }),
        };
        case.count(
            "an incident is explained by its own program or peer",
            has_own_cause,
        );
        let is_disturbed = if names_node {
            is_affected(on.node)
        } else {
            let mut programs = concerns
                .iter()
                .flat_map(|concern| processes(concern, *on, losses));
            exposure.affects_store_of(on.node, cause)
                || programs.any(|process| {
                    let may_fail_call =
                        exposure.has(cause) || case.disturbances.is_removed(process.node);
                    exposure.affects(process.node, cause)
                        || losses.calls_others(process) && may_fail_call
                })
        };
        if has_own_cause || is_disturbed {
            return;
        }
        let is_calm_error = !is_warning && !exposure.has(Cause::Restart);
        let invariant = [INCIDENT_EXPLAINED, NO_ERROR][usize::from(is_calm_error)];
        let detail = format!("{what}; neither a fault nor a misbehaving program explains this");
        case.violated(invariant, detail, None);
    }
}

/// Returns the processes that a node's incident concerns. A node also reports a child that another
/// has given up.
fn processes(concern: &Concern, on: Member, losses: &Losses) -> Vec<ProcessId> {
    if let Concern::Process(process) = concern {
        vec![*process]
    } else if let Concern::Child(child) = concern {
        losses.latest(on, name_of(child))
    } else {
        Vec::new()
    }
}
