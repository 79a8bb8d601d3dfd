//! Renders the simulator's run, node, task, network and disk events.

use super::names::Names;
use super::style::Style;
use super::template::{flag, join, optional, templates};
use super::text::OneLine;
use crate::trace::{DiskEvent, DropCause, NetEvent, NodeEvent, Phase, RunEvent, TaskEvent};

pub(super) fn run(event: &RunEvent) -> String {
    templates! { event;
        RunEvent::PhaseStarted { phase } => "run phase {}", phase_name(*phase);
        RunEvent::CoreHealed { core } => "run healed the core: {}", join(core, ", ");
        RunEvent::Note { text } => "note {}", OneLine(text);
        RunEvent::Finished => "run finished";
    }
}

pub(super) fn node(event: &NodeEvent) -> String {
    templates! { event;
        NodeEvent::Started { incarnation } => "node started, incarnation {incarnation}";
        NodeEvent::Crashed { incarnation, wiped } =>
            "node crashed, incarnation {incarnation}{}", flag(*wiped, ", its disk wiped");
        NodeEvent::Paused => "node paused";
        NodeEvent::Resumed => "node resumed";
        NodeEvent::Stopping { incarnation } => "node stopping, incarnation {incarnation}";
        NodeEvent::Stopped { incarnation, orderly: true } =>
            "node stopped, incarnation {incarnation}: nothing was killed";
        NodeEvent::Stopped { incarnation, orderly: false } =>
            "node stopped, incarnation {incarnation}: something was killed";
    }
}

pub(super) fn task(
    names: &Names,
    style: Style<'_>,
    show_location: bool,
    event: &TaskEvent,
) -> String {
    let name = |task| names.task(task, style);
    let location = |place: &str| optional(" at ", show_location.then_some(OneLine(place)));
    templates! { event;
        TaskEvent::Spawned { task, owner: None, place, .. } =>
            "task {} spawned from outside{}", name(*task), location(place);
        TaskEvent::Spawned { task, owner: Some(owner), place, .. } =>
            "task {} spawned by {}{}", name(*task), name(*owner), location(place);
        TaskEvent::Ended { task, end } => "task {} ended: {}", name(*task), OneLine(end);
        TaskEvent::Foreign { count: 0 } => "no tasks yet";
        TaskEvent::Foreign { count } => "task found that the runtime did not start, {count} in all";
    }
}

pub(super) fn net(event: &NetEvent) -> String {
    templates! { event;
        NetEvent::Sent { message, port, len, hash } =>
            "message {message} sent to port {}, {len} bytes, hash {hash:016x}", port.0;
        NetEvent::Delivered { message, copy: 0 } => "message {message} delivered";
        NetEvent::Delivered { message, copy } => "message {message} delivered again, copy {copy}";
        NetEvent::Dropped { message, cause } =>
            "message {message} dropped: {}", describe_drop(*cause);
        NetEvent::Refused { message } => "message {message} refused";
    }
}

pub(super) fn disk(style: Style<'_>, event: &DiskEvent) -> String {
    templates! { event;
        DiskEvent::Done { operation, file, len } =>
            "disk {operation} {}, {len} bytes", style.name(file);
        // The reason names the system call of a process host, and its file.
        DiskEvent::Failed { reason, .. } if reason.starts_with('`') => "disk {}", OneLine(reason);
        DiskEvent::Failed { operation, file, reason } =>
            "disk {operation} {} failed: {}", style.name(file), OneLine(reason);
        DiskEvent::Lost { file, len, torn } =>
            "disk lost {len} bytes of {} in the crash{}",
            style.name(&file.to_string()), flag(*torn, ", a torn tail is left");
    }
}

pub(crate) const fn phase_name(phase: Phase) -> &'static str {
    match phase {
        Phase::Boot => "boot",
        Phase::Safety => "safety",
        Phase::Liveness => "liveness",
        Phase::Stop => "stop",
    }
}

const fn describe_drop(cause: DropCause) -> &'static str {
    match cause {
        DropCause::Lost => "lost",
        DropCause::Cut => "the link was cut",
        DropCause::CutInFlight => "the link was cut while it was under way",
        DropCause::NodeDown => "the receiver was down",
        DropCause::PortClosed => "nobody listened",
        DropCause::InboxFull => "the inbox was full",
    }
}
