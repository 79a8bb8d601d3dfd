//! The selection of the events that need an operator's attention.

use crate::event::{
    BootEvent, CoordinationEvent, ElectionEvent, Event, FailureEvent, HealthStatus, LockEvent,
    MembershipEvent, RegistryEvent, SupervisionEvent,
};
use crate::label::Label;
use crate::types::Severity;

/// Returns the severity, log name and description of an event, if it is an incident.
#[must_use]
pub fn describe(event: &Event) -> Option<(Severity, &'static str, Label)> {
    use Severity::{Error, Warning};
    let (severity, name, what): (_, _, Label) = match event {
        Event::Failure(FailureEvent::Incident { severity, what, .. }) => {
            (*severity, "failure.incident", what.clone())
        }
        Event::Failure(FailureEvent::Dropped { what, .. }) => (
            Error,
            "failure.dropped",
            format!("an error was ignored: {what}").into(),
        ),
        Event::Supervision(event) => return supervision(event),
        Event::Membership(MembershipEvent::MemberDown { member }) => (
            Warning,
            "member.down",
            format!("{} was declared dead", member.node).into(),
        ),
        Event::Registry(event) => return registry(event),
        Event::Coordination(CoordinationEvent::Lock(LockEvent::Lost { lock, cause, .. })) => (
            Warning,
            "coordination.lock.lost",
            format!("the lock `{lock}` was lost: {cause}").into(),
        ),
        Event::Coordination(CoordinationEvent::Election(ElectionEvent::Lost {
            election,
            cause,
            ..
        })) => (
            Warning,
            "coordination.election.lost",
            format!("leadership of `{election}` was lost: {cause}").into(),
        ),
        Event::Boot(BootEvent::Failed { service, reason }) => (
            Error,
            "boot.failed",
            format!("the boot failed at `{service}`: {reason}").into(),
        ),
        Event::Boot(BootEvent::HealthChanged {
            service,
            to: HealthStatus::Unhealthy,
            detail,
            ..
        }) => (
            Warning,
            "boot.health_changed",
            format!("the service `{service}` is unhealthy: {detail}").into(),
        ),
        Event::Process(_)
        | Event::Boot(_)
        | Event::Membership(_)
        | Event::Coordination(_)
        | Event::Store(_)
        | Event::Failure(_) => return None,
    };
    Some((severity, name, what))
}

fn supervision(event: &SupervisionEvent) -> Option<(Severity, &'static str, Label)> {
    use SupervisionEvent as S;
    if let S::ChildExited {
        child,
        reason,
        expected: false,
        ..
    } = event
        && reason.is_abnormal()
    {
        let what = format!("`{child}` ended: {reason}");
        return Some((Severity::Warning, "child.exited", what.into()));
    }
    if let S::ChildStartFailed { child, reason, .. } = event {
        let what = format!("`{child}` did not start: {reason}");
        return Some((Severity::Warning, "child.start_failed", what.into()));
    }
    if let S::ChildKilled { child, .. } = event {
        let what = format!("`{child}` did not stop in time and was killed");
        return Some((Severity::Warning, "child.killed", what.into()));
    }
    if let S::ChildLimitExceeded { child, .. } = event {
        let what = format!("`{child}` exceeded its restart limit and will not be restarted");
        return Some((Severity::Error, "child.limit_exceeded", what.into()));
    }
    if let S::IntensityExceeded { child, .. } = event {
        let what =
            format!("a supervisor exceeded its restart limit because `{child}` failed too often");
        return Some((
            Severity::Error,
            "supervisor.intensity_exceeded",
            what.into(),
        ));
    }
    None
}

fn registry(event: &RegistryEvent) -> Option<(Severity, &'static str, Label)> {
    use RegistryEvent as R;
    if let R::ConflictLost { key, winner, .. } = event {
        let what = format!("the name {key} was lost to {winner} in a conflict");
        return Some((Severity::Warning, "registry.conflict_lost", what.into()));
    }
    if let R::ResolverFailed { key, what, .. } = event {
        let what = format!("the conflict resolver failed for {key}: {what}");
        return Some((Severity::Error, "registry.resolver_failed", what.into()));
    }
    if let R::BackendHealthChanged {
        to: HealthStatus::Unhealthy,
        detail,
        ..
    } = event
    {
        let what = format!("the registry is unhealthy: {detail}");
        return Some((Severity::Warning, "registry.health_changed", what.into()));
    }
    None
}
