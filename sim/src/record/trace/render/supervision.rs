//! Renders supervision events.

use std::time::Duration;

use steadfast_base::event::SupervisionEvent;
use steadfast_base::types::{AutoShutdown, Restart, ShutdownPolicy, Strategy};

use super::core::{CoreRenderer, exit};
use super::template::{flag, templates};
use crate::trace::subject::subject;

/// Renders an event as `supervisor S ...` or `supervisor S child c ...`.
pub(super) fn event(renderer: &CoreRenderer<'_>, event: &SupervisionEvent) -> String {
    let (supervisor, child) = subject(event);
    let supervisor = renderer.process(supervisor);
    let predicate = predicate(renderer, event);
    match child.map(|child| renderer.style.name(child)) {
        None => format!("supervisor {supervisor} {predicate}"),
        Some(child) => format!("supervisor {supervisor} child {child} {predicate}"),
    }
}

fn predicate(renderer: &CoreRenderer<'_>, event: &SupervisionEvent) -> String {
    use SupervisionEvent as E;
    templates! { event;
        E::SupervisorStarted { strategy, intensity, period, auto_shutdown, dynamic, .. } =>
            "started: {}{}",
            limits(*strategy, *intensity, *period, *auto_shutdown), flag(*dynamic, ", dynamic");
        E::SupervisorReconfigured { strategy, intensity, period, auto_shutdown, .. } =>
            "reconfigured: {}", limits(*strategy, *intensity, *period, *auto_shutdown);
        E::ChildAdded { index, restart, shutdown, significant, .. } =>
            "added at {index}: {}, shutdown {}{}", restart_name(*restart),
            describe_shutdown(*shutdown), flag(*significant, ", significant");
        E::ChildRemoved { .. } => "removed";
        E::ChildStarted { process, starts, .. } =>
            "started as {}, start {starts}", renderer.process(*process);
        E::ChildStartFailed { reason, .. } => "failed to start: {}", exit(reason);
        E::ChildIgnored { .. } => "declined to start";
        E::ChildExited { process, reason, expected: true, .. } =>
            "exited as asked, was {}: {}", renderer.process(*process), exit(reason);
        E::ChildExited { process, reason, expected: false, .. } =>
            "exited unasked, was {}: {}", renderer.process(*process), exit(reason);
        E::RestartScheduled { delay, in_window: 0, .. } =>
            "to be restarted in {delay:?}, not counted during an outage of the store or a name";
        E::RestartScheduled { delay, in_window, .. } =>
            "to be restarted in {delay:?}, {in_window} in the window";
        E::RestartCancelled { .. } => "will not be restarted, as asked";
        E::ChildStopping { process, shutdown, .. } =>
            "asked to stop, is {}: {}", renderer.process(*process), describe_shutdown(*shutdown);
        E::ChildKilled { process, .. } => "killed, was {}", renderer.process(*process);
        E::ChildLimitExceeded { in_window, .. } => "given up alone, {in_window} in its own window";
        E::IntensityExceeded { in_window, .. } =>
            "exceeded the intensity, {in_window} in the window";
        E::AutoShutdown { .. } => "decided the auto-shutdown";
        E::SupervisorStopping { reason, .. } => "stopping: {}", exit(reason);
        E::SupervisorStopped { .. } => "stopped";
    }
}

fn limits(
    strategy: Strategy,
    intensity: u32,
    period: Duration,
    auto_shutdown: AutoShutdown,
) -> String {
    let strategy = match strategy {
        Strategy::OneForOne => "one_for_one",
        Strategy::OneForAll => "one_for_all",
        Strategy::RestForOne => "rest_for_one",
        Strategy::DependentsForOne => "dependents_for_one",
    };
    let auto_shutdown = match auto_shutdown {
        AutoShutdown::Never => "",
        AutoShutdown::AnySignificant => ", auto-shutdown any_significant",
        AutoShutdown::AllSignificant => ", auto-shutdown all_significant",
    };
    format!("{strategy}, intensity {intensity} in {period:?}{auto_shutdown}")
}

const fn restart_name(restart: Restart) -> &'static str {
    match restart {
        Restart::Permanent => "permanent",
        Restart::Transient => "transient",
        Restart::Temporary => "temporary",
    }
}

fn describe_shutdown(shutdown: ShutdownPolicy) -> String {
    match shutdown {
        ShutdownPolicy::Brutal => "brutal".to_owned(),
        ShutdownPolicy::Timeout(limit) => format!("within {limit:?}"),
        ShutdownPolicy::Infinite => "infinite".to_owned(),
    }
}
