//! Tests of the events that `tracing` subscribers receive.

#[cfg(feature = "raft")]
mod outages;
mod spans;

use std::time::Duration;

use tracing::Level;

use super::emit;
use super::events::log_event;
use crate::event::{BootEvent, Event, FailureEvent, ProcessEvent, SupervisionEvent};
use crate::failure::{FailureId, Severity};
use crate::process::{ExitReason, ProcessId};
use crate::runtime::{Incarnation, NodeId};
use crate::testing::{Log, LogLine};

const PROCESS: ProcessId = ProcessId {
    node: NodeId(1),
    incarnation: Incarnation(2),
    local: 7,
};

fn collect(level_max: Level, events: &[Event]) -> Vec<LogLine> {
    Log::capture(level_max, "", |_| {
        for event in events {
            log_event(NodeId(1), Incarnation(2), event);
        }
    })
}

fn spawned(parent: Option<ProcessId>) -> Event {
    Event::Process(ProcessEvent::Spawned {
        process: PROCESS,
        parent,
        path: "root/worker".into(),
    })
}

fn exited(reason: ExitReason) -> ProcessEvent {
    let process = PROCESS;
    ProcessEvent::Exited { process, reason }
}

fn restart() -> Event {
    Event::Supervision(SupervisionEvent::RestartScheduled {
        supervisor: PROCESS,
        child: "worker".into(),
        delay: Duration::from_millis(250),
        in_window: 3,
    })
}

fn incident(severity: Severity, failure: Option<FailureId>) -> Event {
    Event::Failure(FailureEvent::Incident {
        severity,
        failure,
        what: "n2 is unreachable".into(),
    })
}

/// The fields of one event, sorted by name, without those that all events have.
fn fields(seen: &LogLine) -> String {
    let common = ["node", "incarnation"];
    let all = seen.fields.iter();
    let own = all.filter(|(name, _)| !common.contains(name));
    let own = own.map(|(name, value)| format!("{name}={value}"));
    own.collect::<Vec<_>>().join(" ")
}

#[test]
fn event_is_logged_once_with_flat_fields() {
    let seen = collect(Level::TRACE, &[restart()]);
    let [seen] = &seen[..] else {
        panic!("{seen:?}");
    };
    assert_eq!((seen.level, seen.target), (Level::WARN, "steadfast"));
    assert_eq!(seen.fields["node"], "n1");
    assert_eq!(seen.fields["incarnation"], "2");
    assert_eq!(
        fields(seen),
        "child=worker delay_ms=250 event=child.restart_scheduled in_window=3 \
         supervisor=<n1.2.7>"
    );
}

#[test]
fn field_without_a_value_is_omitted() {
    let seen = collect(Level::TRACE, &[spawned(None), spawned(Some(PROCESS))]);
    let expected = "event=process.spawned path=root/worker process=<n1.2.7>";
    assert_eq!(fields(&seen[0]), expected);
    assert_eq!(seen[1].fields["parent"], "<n1.2.7>");
}

#[test]
fn level_follows_the_severity_of_the_event() {
    let exited = |reason| Event::Process(exited(reason));
    let exceeded = Event::Supervision(SupervisionEvent::IntensityExceeded {
        supervisor: PROCESS,
        child: "worker".into(),
        in_window: 4,
    });
    let cases = [
        (exited(ExitReason::Normal), Level::DEBUG),
        (exited(ExitReason::Killed), Level::DEBUG),
        (exited(ExitReason::Panic("boom".into())), Level::WARN),
        (restart(), Level::WARN),
        (exceeded, Level::ERROR),
        (incident(Severity::Warning, None), Level::WARN),
        (incident(Severity::Error, None), Level::ERROR),
        (Event::Boot(BootEvent::Completed), Level::INFO),
    ];
    for (event, level) in cases {
        let seen = collect(Level::TRACE, std::slice::from_ref(&event));
        assert_eq!(seen[0].level, level, "{event:?}");
    }
}

#[test]
fn events_below_the_subscribers_level_are_not_recorded() {
    let seen = collect(Level::WARN, &[spawned(None), restart()]);
    assert_eq!(seen.len(), 1);
    assert_eq!(seen[0].fields["event"], "child.restart_scheduled");
}

#[test]
fn control_characters_are_escaped_in_every_kind_of_field() {
    const TEXT: &str = "tea\nERROR forged\u{1b}[2J";
    let exited = exited(ExitReason::Panic(TEXT.into()));
    let planned = Event::Boot(BootEvent::Planned {
        order: vec![TEXT.into()],
    });
    let seen = Log::capture(Level::TRACE, "", |_| {
        let source = emit::Source(NodeId(1), Incarnation(2));
        super::events::process(source, &exited, Some(&TEXT.into()), Some(TEXT));
        log_event(NodeId(1), Incarnation(2), &planned);
    });
    for (event, field) in [(0, "reason"), (0, "path"), (0, "place"), (1, "order")] {
        let value = &seen[event].fields[field];
        assert!(value.ends_with(r"tea\nERROR forged\u{1b}[2J"), "{value:?}");
    }
}
