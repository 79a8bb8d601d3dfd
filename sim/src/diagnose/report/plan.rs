//! Short descriptions of plans and fault episodes.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use crate::fault::{Aim, Choice, Episode, Start, Target, Trigger};
use crate::plan::{Limits, Order, Plan, Preemption, Topology};
use crate::trace::annotation::ProgramNames;
use crate::trace::render::{describe_parameters, describe_target, rounded};

/// Describes a plan in one line: its nodes and operations, then any non-default settings.
pub(crate) fn describe_run(plan: &Plan, names: &ProgramNames, shows_duration: bool) -> String {
    let mut text = describe_machines(plan, names);
    if !plan.operations.is_empty() {
        let mut actions: BTreeMap<&str, u64> = BTreeMap::new();
        for operation in &plan.operations {
            *actions.entry(&operation.action).or_default() += 1;
        }
        let actions: Vec<_> = actions
            .iter()
            .map(|(action, times)| format!("{times} {action}"))
            .collect();
        let operations = count(plan.operations.len() as u64, "operation");
        append(&mut text, &format!("{operations} ({})", actions.join(", ")));
    }
    let default = Topology::new(plan.topology.nodes);
    let delays = (plan.topology.delay_min, plan.topology.delay_max);
    if delays != (default.delay_min, default.delay_max) {
        append(
            &mut text,
            &format!("delays {:?} to {:?}", delays.0, delays.1),
        );
    }
    let limits = &plan.limits;
    let default = Limits::default();
    let durations = [
        ("duration", limits.safety, default.safety),
        ("liveness", limits.liveness, default.liveness),
        ("stop", limits.stop, default.stop),
    ];
    for (name, limit, default) in durations.into_iter().skip(usize::from(!shows_duration)) {
        if limit != default {
            append(&mut text, &format!("{name} {limit:?}"));
        }
    }
    if limits.records_max != default.records_max {
        append(
            &mut text,
            &format!("at most {} records", limits.records_max),
        );
    }
    if plan.order != Order::Uniform {
        append(&mut text, &plan.order.to_string());
    }
    match plan.preemption {
        Preemption::Never => {}
        Preemption::Switching => append(&mut text, "task switches at ready operations"),
        Preemption::InPlace => append(&mut text, "yields at ready operations"),
    }
    if plan.scheduler_seed != plan.seed {
        append(
            &mut text,
            &format!("scheduler seed {}", plan.scheduler_seed),
        );
    }
    text
}

/// Describes an episode in one line, such as `crash on n2 at 1.2s for 3s`.
#[must_use]
pub(crate) fn describe_episode(episode: &Episode) -> String {
    describe_named_episode(episode, &ProgramNames::default())
}

pub(super) fn describe_named_episode(episode: &Episode, names: &ProgramNames) -> String {
    let word = episode.fault.word_on(&episode.target);
    let mut text = format!("{word} {}", describe_target(&episode.target, names));
    if let Some(strength) = describe_parameters(&rounded(episode.fault)) {
        write!(text, " ({strength})").expect("writing to a String cannot fail");
    }
    text.push(' ');
    text.push_str(&describe_start(episode, names));
    if let Some(duration) = episode.duration {
        let millis = Duration::new(duration.as_secs(), duration.subsec_millis() * 1_000_000);
        // An aim leaves no room in the line for all digits.
        let is_rounded = Aim::of(&episode.start).is_some() && !millis.is_zero();
        let duration = if is_rounded { millis } else { duration };
        write!(text, " for {duration:?}").expect("writing to a String cannot fail");
    } else if episode.is_permanent() {
        text.push_str(", permanent");
    }
    text
}

fn describe_machines(plan: &Plan, names: &ProgramNames) -> String {
    let hosts = names
        .hosts
        .iter()
        .map(|(node, name)| format!("host {name} ({node})"));
    let clients = names.clients.iter().map(|name| format!("client {name}"));
    let mut machines: Vec<String> = hosts.chain(clients).collect();
    if machines.is_empty() || names.has_other_nodes {
        machines.insert(0, count(u64::from(plan.topology.nodes), "node"));
    }
    machines.join(", ")
}

fn append(text: &mut String, part: &str) {
    text.push_str(", ");
    text.push_str(part);
}

pub(crate) fn count(number: u64, noun: &str) -> String {
    match number {
        1 => format!("1 {noun}"),
        _ => format!("{number} {noun}s"),
    }
}

fn describe_aim(aim: &Aim, target: &Target, names: &ProgramNames) -> String {
    let whole_millis = |time: Duration| Duration::from_millis(time.as_millis() as u64);
    let [start, end] = [aim.window.start, aim.window.end].map(whole_millis);
    let place = if *target == Target::Node(aim.node) || aim.node == Aim::ANY_NODE {
        String::new()
    } else {
        format!(" on {}", names.node(aim.node))
    };
    match &aim.moment {
        Choice::Rare => format!("at a rare moment{place} from {start:?} to {end:?}"),
        Choice::Recovery => format!("in the recovery from another fault, until {end:?}"),
        Choice::Nth(count) => format!("at moment {count}{place} from {start:?} to {end:?}"),
        Choice::Any => format!("at a random moment{place} from {start:?} to {end:?}"),
        Choice::Named(kind, count) if start.is_zero() => {
            format!("after {kind}{place} (number {count})")
        }
        Choice::Named(kind, count) => {
            format!("after {kind}{place} (number {count} from {start:?})")
        }
    }
}

fn describe_start(episode: &Episode, names: &ProgramNames) -> String {
    let (event, count) = match &episode.start {
        Start::At(time) => return format!("at {time:?}"),
        Start::On { event, count } => (event, count),
    };
    match event {
        Trigger::Restart => format!("on restart {count}"),
        Trigger::ChildStarted(child) => format!("on start {count} of {child}"),
        Trigger::SupervisorStopping => format!("on supervisor stop {count}"),
        Trigger::AbnormalExit => format!("on abnormal exit {count}"),
        Trigger::NodeStarted(node) => format!("on start {count} of {node}"),
        Trigger::MessageSent { from, to } => format!("on message {count} {from}->{to}"),
        Trigger::Led => format!("on leader election {count}"),
        Trigger::LeaderStored => format!("on write {count} to the leader's disk"),
        Trigger::FollowerStored => format!("on write {count} to a follower's disk"),
        Trigger::LeaderApplied => format!("on commit {count} applied by the leader"),
        Trigger::Note(text) => format!("on note {count} {text:?}"),
        Trigger::Event(event) => format!("at occurrence {count} of {event}"),
        Trigger::Between { first, last } => {
            format!("at occurrence {count} of {first} until {last}")
        }
        Trigger::Sequence(events) => {
            let events = Vec::from_iter(events.iter().map(|event| &**event));
            format!("at occurrence {count} of {}", events.join(" then "))
        }
        Trigger::Timed(event, timing) => {
            let (delay, start) = (timing.delay, timing.window.start);
            format!("{delay:?} after occurrence {count} of {event} since {start:?}")
        }
        Trigger::Moment(moments) => {
            describe_aim(&Aim::new(moments, *count), &episode.target, names)
        }
    }
}
