//! Faults that a test schedules on a host or node by its name.

use std::ops::Range;
use std::time::Duration;

use steadfast::runtime::NodeId;

use crate::fault::{Episode, Fault, Target};

/// The name of the node that leads the replicated store when a fault starts.
const LEADER: &str = "leader";

/// A fault whose target is resolved when the test runs, because hosts may be added after it.
pub(super) struct ScheduledFault {
    pub(super) fault: Fault,
    pub(super) name: &'static str,
    pub(super) time: Range<Duration>,
}

impl ScheduledFault {
    /// Returns the episode for a test with `nodes` nodes, the first of which run `hosts`.
    ///
    /// # Panics
    ///
    /// Panics if the name is unknown, or if the fault ends before it starts.
    pub(super) fn episode(&self, hosts: &[&str], nodes: u32) -> Episode {
        let Self { fault, name, time } = self;
        let word = fault.word();
        assert!(
            time.start <= time.end,
            "the {word} of {name:?} ends before it starts: {time:?}"
        );
        let host = (1..).zip(hosts).find(|(_, host)| *host == name);
        let node = (1..=nodes).find(|node| NodeId(*node).to_string() == *name);
        let target = match host.map(|(node, _)| node).or(node) {
            Some(node) => Target::Node(NodeId(node)),
            None if *name == LEADER => Target::Leader,
            None => panic!(
                "the {word} of {name:?} names no host or node: use one of the hosts {hosts:?}, a \
                 node from \"n1\" to \"n{nodes}\", or {LEADER:?}. Clients are exempt from faults."
            ),
        };
        Episode::during(*fault, target, time.clone())
    }
}
