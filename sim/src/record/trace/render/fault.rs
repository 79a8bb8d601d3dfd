//! Renders fault episode events.

use steadfast_base::runtime::NodeId;

use super::names::Names;
use super::template::{join, optional, templates};
use crate::fault::{Delay, Fault, Target};
use crate::trace::FaultEvent;
use crate::trace::annotation::ProgramNames;

pub(super) fn event(names: &Names, event: &FaultEvent) -> String {
    templates! { event;
        FaultEvent::Armed { episode } => "fault {} armed", names.fault(*episode);
        FaultEvent::Fired { episode, fault, target } =>
            "fault {} fired {}{}", names.fault(*episode), describe_target(target, &names.programs),
            optional(": ", describe_parameters(fault));
        FaultEvent::Effective { episode } => "fault {} was effective", names.fault(*episode);
        FaultEvent::Healed { episode, after } =>
            "fault {} healed after {after:?}", names.fault(*episode);
    }
}

/// Describes the target of a fault, such as `on n2`.
pub(crate) fn describe_target(target: &Target, names: &ProgramNames) -> String {
    let group = |nodes: &[NodeId]| join(nodes.iter().map(|node| names.node(*node)), ", ");
    match target {
        Target::All => "everywhere".to_owned(),
        Target::Leader => "on the leader".to_owned(),
        Target::Node(node)
        | Target::Link {
            from: node,
            to: Target::DISK,
        } => format!("on {}", names.node(*node)),
        Target::Link { from, to } => format!("on {}->{}", names.node(*from), names.node(*to)),
        Target::Between { left, right } => {
            format!("between {} and {}", group(left), group(right))
        }
        Target::OneWay { from, to } => format!("from {} to {}", group(from), group(to)),
    }
}

/// Rounds a fault's probability or factor to four digits, for a report. Event logs keep all
/// digits, because users compare them with snapshots.
pub(crate) fn rounded(mut fault: Fault) -> Fault {
    if let Fault::Drop { probability: value }
    | Fault::Duplicate { probability: value }
    | Fault::Reorder {
        probability: value, ..
    }
    | Fault::DiskError { probability: value }
    | Fault::Delay(Delay::Bimodal {
        slow_probability: value,
        ..
    })
    | Fault::Slow { factor: value } = &mut fault
    {
        *value = format!("{value:.3e}").parse().unwrap_or(*value);
    }
    fault
}

/// Describes the parameters of a fault, if it has any.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "most faults have no parameters"
)]
pub(crate) fn describe_parameters(fault: &Fault) -> Option<String> {
    match *fault {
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
        Fault::FailedWrite | Fault::FailedSync => Some("then a crash".to_owned()),
        Fault::PortDelay { milliseconds } => Some(format!("{milliseconds} ms")),
        Fault::SplitSegments { delay_max } => Some(format!("tails up to {delay_max:?} late")),
        _ => fault.rate().map(|rate| format!("{rate} bytes/s")),
    }
}
