//! The failover of a registry, which must follow an unhealthy status and have no other cause.

use std::collections::BTreeMap;

use steadfast::event::{HealthStatus, RegistryEvent};
use steadfast::membership::Member;
use steadfast_sim::check::Subject;

use super::disturbances::Cause;
use super::notes::Note;
use super::oracle::Case;

crate::common::invariants! {
    pub(super) FAILS_OVER = "an_unhealthy_backend_is_replaced":
        "an undrained registry fails over exactly if an accident has made its backend unhealthy";
}

/// The backend that is replaced. The workload never switches from it.
const PRIMARY: &str = "consistent";
const NO_ATTEMPT: &str = "has kept an unhealthy backend without an attempt to replace it";

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Usable,
    Unhealthy,
    /// It was still unhealthy when the system had settled, so no fault can excuse a missing attempt.
    Overdue,
    /// It is unhealthy, and a switch has failed.
    Refused,
}

/// The state of the first backend on each incarnation that has a failover.
#[derive(Default)]
pub(super) struct Failovers(BTreeMap<Member, State>);

impl Failovers {
    pub(super) fn note(&mut self, note: &Note, case: &Case<'_>) {
        if let Note::MayFailOver(member) = note {
            // The end of an earlier incarnation may have interrupted its attempt.
            (self.0).retain(|other, state| other.node != member.node || *state == State::Overdue);
            self.0.insert(*member, State::Usable);
        } else if matches!(note, Note::Settled) && case.disturbances.can_settle() {
            for state in self.0.values_mut() {
                if *state == State::Unhealthy {
                    *state = State::Overdue;
                }
            }
        }
    }

    pub(super) fn finish(&self, case: &mut Case<'_>) {
        for (on, _) in self.0.iter().filter(|(_, state)| **state == State::Overdue) {
            let detail = format!("the registry of {on} {NO_ATTEMPT}");
            case.violated(FAILS_OVER, detail, Some(Subject::Node(on.node)));
        }
    }

    pub(super) fn observe(&mut self, on: Member, event: &RegistryEvent, case: &mut Case<'_>) {
        let Some(state) = self.0.get_mut(&on) else {
            return;
        };
        let is_affected = (case.disturbances.current()).affects(on.node, Cause::Accident);
        let mut violated = |problem| {
            let detail = format!("the registry of {on} {problem}");
            case.violated(FAILS_OVER, detail, Some(Subject::Node(on.node)));
        };
        if let RegistryEvent::BackendHealthChanged { backend, to, .. } = event
            && *backend == PRIMARY
        {
            if matches!(state, State::Unhealthy | State::Overdue) {
                violated(NO_ATTEMPT);
            }
            *state = [State::Usable, State::Unhealthy][usize::from(*to == HealthStatus::Unhealthy)];
        } else if matches!(event, RegistryEvent::SwitchRefused { .. }) && *state != State::Usable {
            *state = State::Refused;
        } else if matches!(event, RegistryEvent::BackendSwitched { from, .. } if *from == PRIMARY) {
            if *state == State::Usable {
                violated("has replaced a backend that was not unhealthy");
            } else if !is_affected {
                violated("has failed over without an accident");
            }
            *state = State::Usable;
        }
    }
}
