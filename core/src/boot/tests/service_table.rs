//! Tests of how the service table handles individual events.

use super::plan::{labels, service};
use crate::boot::health::{Observation, Thresholds};
use crate::boot::plan::BootPlan;
use crate::boot::service_table::{ServiceOptions, ServiceTable};
use crate::event::{BootEvent, HealthStatus, SupervisionEvent};
use crate::label::Label;
use crate::process::ExitReason;
use crate::runtime::Timestamp;
use crate::testing::process;

fn started(child: &str, local: u64) -> SupervisionEvent {
    SupervisionEvent::ChildStarted {
        supervisor: process(1),
        child: child.into(),
        process: process(local),
        starts: 1,
    }
}

fn exited(child: &str, local: u64) -> SupervisionEvent {
    SupervisionEvent::ChildExited {
        supervisor: process(1),
        child: child.into(),
        process: process(local),
        reason: ExitReason::failed("crash"),
        expected: false,
    }
}

/// `web` needs `disk`; both run, as processes 2 and 3.
fn booted() -> ServiceTable {
    let disk = service("disk", "base", &[]);
    let web = service("web", "base", &["disk"]);
    let plan = BootPlan::new(labels(&["base"]), vec![disk, web]).unwrap();
    let options = ServiceOptions {
        transient: false,
        thresholds: Thresholds {
            failures_to_unhealthy: 1,
            successes_to_healthy: 1,
        },
    };
    let mut table = ServiceTable::new(plan, vec![options, options]);
    table.begin();
    handle(&mut table, &started("disk", 2));
    let events = handle(&mut table, &started("web", 3));
    assert_eq!(events.last(), Some(&BootEvent::Completed));
    table
}

fn handle(table: &mut ServiceTable, event: &SupervisionEvent) -> Vec<BootEvent> {
    table.handle_event(event, Timestamp::ZERO)
}

fn dependents_restarted(events: &[BootEvent]) -> usize {
    let is_one = |event: &&BootEvent| matches!(event, BootEvent::DependentRestarted { .. });
    events.iter().filter(is_one).count()
}

#[test]
fn check_result_of_a_previous_process_is_ignored() {
    let mut table = booted();
    handle(&mut table, &exited("web", 3));
    handle(&mut table, &started("web", 4));
    let failed = || Observation::Failed("stale".into());
    assert!(table.record(&"web".into(), process(3), failed()).is_empty());
    let service = table.service("web", Timestamp::ZERO).unwrap();
    assert_eq!(service.health, HealthStatus::Healthy);
    assert_eq!(table.record(&"web".into(), process(4), failed()).len(), 1);
}

#[test]
fn service_that_restarts_alone_is_not_reported_as_a_dependent() {
    let mut table = booted();
    handle(&mut table, &exited("disk", 2));
    handle(&mut table, &started("disk", 4));
    handle(&mut table, &exited("web", 3));
    let alone = handle(&mut table, &started("web", 5));
    assert_eq!(dependents_restarted(&alone), 0);

    handle(&mut table, &exited("web", 5));
    handle(&mut table, &exited("disk", 4));
    handle(&mut table, &started("disk", 6));
    let along = handle(&mut table, &started("web", 7));
    assert_eq!(dependents_restarted(&along), 1);
}

#[test]
fn failed_start_of_a_healthy_service_changes_its_health() {
    let mut table = booted();
    handle(&mut table, &exited("web", 3));
    let (supervisor, child) = (process(1), Label::from("web"));
    let failed = SupervisionEvent::ChildStartFailed {
        supervisor,
        child: child.clone(),
        reason: ExitReason::failed("no port"),
    };
    let ignored = SupervisionEvent::ChildIgnored { supervisor, child };
    handle(&mut table, &ignored);
    let events = handle(&mut table, &failed);
    let [BootEvent::HealthChanged { to, .. }] = events[..] else {
        panic!("{events:?}");
    };
    assert_eq!(to, HealthStatus::Unhealthy);
}

#[test]
fn duplicate_or_stale_exit_is_ignored() {
    let mut table = booted();
    assert_eq!(handle(&mut table, &exited("web", 3)).len(), 2);
    assert!(handle(&mut table, &exited("web", 3)).is_empty());
    handle(&mut table, &started("web", 4));
    assert!(handle(&mut table, &exited("web", 3)).is_empty());
    assert_eq!(table.process("web"), Some(process(4)));
}
