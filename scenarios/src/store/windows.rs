//! Faults that are triggered by store events, for example between two steps of a snapshot.

use std::time::Duration;

use steadfast_sim::Plan;
use steadfast_sim::fault::{Episode, Fault, Start, Target, Trigger};

use crate::draw::Draw;

/// The trigger events, each with the highest occurrence count at which it may trigger a
/// fault.
const EVENTS: [(&str, u64); 10] = [
    ("disk.replace store/snapshot", 6),
    ("disk.sync store/snapshot", 6),
    ("disk.remove store/snapshot", 4),
    ("disk.replace store/log", 6),
    ("disk.sync store/log", 60),
    ("store.installed", 2),
    ("store.truncated", 2),
    ("store.voted", 6),
    ("store.led", 3),
    ("store.opened", 4),
];

/// Generates up to two event-triggered faults.
pub(crate) fn windows(plan: &Plan) -> Vec<Episode> {
    let mut draw = Draw::new(plan.seed, "windows");
    let count = draw.between(0, 2);
    let node = Target::Node(Target::EVENT_NODE);
    let faults = [
        (Fault::Crash { wipe_disk: false }, node.clone()),
        (Fault::Crash { wipe_disk: false }, node.clone()),
        (Fault::Cut { in_flight: true }, node),
        (Fault::Hold, Target::disk(Target::EVENT_NODE)),
    ];
    let episodes = (0..count).map(|_| {
        let (event, most) = draw.one_of(&EVENTS);
        let (fault, target) = faults[draw.between(0, 3) as usize].clone();
        Episode {
            fault,
            target,
            start: Start::On {
                event: Trigger::event(event),
                count: draw.between(1, most) as u32,
            },
            duration: Some(Duration::from_millis(draw.between(20, 2_000))),
        }
    });
    episodes.collect()
}
