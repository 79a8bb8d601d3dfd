//! Renders fault episode events.

use steadfast::runtime::NodeId;

use super::names::Names;
use super::template::{join, optional, templates};
use crate::fault::{Delay, Fault, Target, describe_node};
use crate::trace::FaultEvent;

pub(super) fn event(names: &Names, event: &FaultEvent) -> String {
    templates! { event;
        FaultEvent::Armed { episode } => "fault {} armed", names.fault(*episode);
        FaultEvent::Fired { episode, fault, target } =>
            "fault {} fired {}{}", names.fault(*episode), describe_target(target),
            optional(": ", describe_parameters(fault));
        FaultEvent::Effective { episode } => "fault {} was effective", names.fault(*episode);
        FaultEvent::Healed { episode, after } =>
            "fault {} healed after {after:?}", names.fault(*episode);
    }
}

/// Describes the target of a fault, such as `on n2`.
pub(crate) fn describe_target(target: &Target) -> String {
    match target {
        Target::All => "everywhere".to_owned(),
        Target::Leader => "on the leader".to_owned(),
        Target::Node(node)
        | Target::Link {
            from: node,
            to: Target::DISK,
        } => format!("on {}", describe_node(*node)),
        Target::Link { from, to } => format!("on {}->{}", describe_node(*from), describe_node(*to)),
        Target::Between { left, right } => {
            format!("between {} and {}", group(left), group(right))
        }
        Target::OneWay { from, to } => format!("from {} to {}", group(from), group(to)),
    }
}

fn group(nodes: &[NodeId]) -> String {
    join(nodes.iter().copied().map(describe_node), ", ")
}

/// Describes the parameters of a fault, if it has any.
pub(crate) fn describe_parameters(fault: &Fault) -> Option<String> {
    if let Some(extended) = fault.extended() {
        return extended.rate().map(|rate| format!("{rate} bytes/s"));
    }
    match fault {
        Fault::Drop { probability }
        | Fault::Duplicate { probability }
        | Fault::DiskError { probability } => Some(format!("probability {probability}")),
        Fault::Reorder {
            probability,
            window,
        } => Some(format!("probability {probability}, up to {window:?}")),
        Fault::Delay(Delay::Uniform { min, max }) => Some(format!("{min:?} to {max:?}")),
        Fault::Delay(Delay::Exponential { mean }) => Some(format!("{mean:?} on average")),
        Fault::Delay(Delay::Bimodal {
            fast,
            slow,
            slow_probability,
        }) => Some(format!(
            "{fast:?}, or {slow:?} with probability {slow_probability}"
        )),
        Fault::Cut { in_flight: true } => Some("with what is under way".to_owned()),
        Fault::Slow { factor } => Some(format!("{factor} times")),
        Fault::ClockOffset { offset_ms } => Some(format!("{offset_ms:+} ms")),
        Fault::ClockDrift { rate_ppm } => Some(format!("{rate_ppm:+} ppm")),
        Fault::Hold
        | Fault::Cut { in_flight: false }
        | Fault::Crash { .. }
        | Fault::Pause
        | Fault::TornTail
        | Fault::DiskFull => None,
    }
}
