//! The cause of each incident: the misbehaving program that it concerns, or a disturbance of the
//! nodes that it names.

use steadfast::__private::collections::{SortedMap, SortedSet};
use steadfast::Label;
use steadfast::event::FailureEvent;
use steadfast::failure::{FailureId, Severity};
use steadfast::membership::Member;
use steadfast::process::ProcessId;
use steadfast::runtime::NodeId;

use super::calm::NO_ERROR;
use super::disturbances::Cause;
use super::misbehaviour::{CHILDREN, name_of};
use super::notes::Note;
use super::oracle::Case;

crate::common::invariants! {
    INCIDENT_EXPLAINED = "every_incident_has_an_excuse": "every incident is explained by a fault";
}

struct Incident {
    on: Member,
    holder: Option<ProcessId>,
    concerns: Option<Label>,
    severity: Severity,
    what: Label,
}

#[derive(Default)]
pub(super) struct Incidents {
    /// The subject of the next incident.
    pub(super) concerns: Option<Label>,
    /// The nodes whose next incident reports a loss that was already matched with its cause.
    pub(super) announced: SortedSet<Member>,
    /// The process that has received each unsettled failure.
    holders: SortedMap<FailureId, ProcessId>,
    /// An incident that waits for the evidence of the process that has reported it.
    pending: Option<Incident>,
    /// The actors whose last save has failed in the database.
    unsaved: SortedSet<Label>,
}

impl Incidents {
    pub(super) fn note(&mut self, note: &Note) {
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
            } => self.holders.extend(process.map(|it| (*failure, it))),
            FailureEvent::Settled { failure, .. } => drop(self.holders.remove(failure)),
            FailureEvent::Dropped { .. } => {}
            FailureEvent::Incident {
                severity,
                failure,
                what,
            } => {
                self.pending = Some(Incident {
                    on,
                    holder: failure.and_then(|failure| self.holders.get(&failure).copied()),
                    concerns: self.concerns.take(),
                    severity: *severity,
                    what: what.clone(),
                });
            }
        }
    }

    /// Checks the latest incident, unless that is done. `by` is the process that has reported it.
    pub(super) fn check(&mut self, by: Option<ProcessId>, case: &mut Case<'_>) {
        let Some(incident) = self.pending.take() else {
            return;
        };
        let (on, what, holder) = (incident.on, &incident.what, incident.holder.or(by));
        // Peers, and the subjects for which there is no evidence, are named only in the text.
        let words = || what.split([' ', ',', ':', ';', '`', '(', ')']);
        let programs = case.programs;
        let is_warning = incident.severity == Severity::Warning;
        let is_identified = match &incident.concerns {
            Some(subject) => programs.includes_name(on, subject),
            None => holder.is_some_and(|holder| programs.includes(holder)),
        };
        let is_of_program = is_identified
            || incident.concerns.is_none() && words().any(|word| programs.includes_name(on, word));
        if is_of_program {
            case.count(
                "an incident's program is known without its text",
                is_identified,
            );
        }
        let path = holder.and_then(|holder| programs.path(holder));
        let is_of_save = is_warning && path.is_some_and(|path| self.unsaved.contains(path));
        let is_matched = self.announced.remove(&on) || is_of_program || is_of_save;
        let peers = words().filter_map(|word| word.strip_prefix('n')?.parse().ok());
        let peers = Vec::from_iter(peers.map(NodeId));
        case.count(
            "an incident is matched by its program or peer",
            is_matched || !peers.is_empty(),
        );
        let cause = [Cause::Accident, Cause::PlannedStop][usize::from(is_warning)];
        let exposure = case.disturbances.current();
        let is_cause = |node: &NodeId| {
            exposure.affects(*node, cause) || is_warning && case.disturbances.removed == Some(*node)
        };
        if is_matched
            || peers.is_empty() && exposure.has(cause)
            || peers.iter().chain([&on.node]).any(is_cause)
        {
            return;
        }
        let is_calm_error = !is_warning && !exposure.has(Cause::Restart);
        let invariant = [INCIDENT_EXPLAINED, NO_ERROR][usize::from(is_calm_error)];
        let detail = format!("{what}; neither a fault nor a misbehaving program explains this");
        case.violated(invariant, detail, None);
    }
}
