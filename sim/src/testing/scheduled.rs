//! Faults that a test schedules on a host or node by its name, and the operations of a workload.

use std::ops::Range;
use std::time::Duration;

use steadfast_base::runtime::NodeId;

use super::test::Test;
use crate::fault::{Episode, Fault, Target};
use crate::plan::{Operation, Plan};

/// The name of the node that leads the replicated store when a fault starts.
const LEADER: &str = "leader";

/// A fault whose target is resolved when the test runs, because hosts may be added after it.
pub(super) struct ScheduledFault {
    pub(super) fault: Fault,
    pub(super) name: &'static str,
    pub(super) time: Range<Duration>,
}

impl ScheduledFault {
    /// Returns the episode for a test with `nodes` nodes, the first of which run `hosts`, and with
    /// the `selectors` of its workload.
    ///
    /// # Panics
    ///
    /// Panics if the name is unknown, or if the fault ends before it starts.
    pub(super) fn episode(&self, hosts: &[&str], selectors: &[&str], nodes: u32) -> Episode {
        let Self { fault, name, time } = self;
        let word = fault.word();
        assert!(
            time.start <= time.end,
            "the {word} of {name:?} ends before it starts: {time:?}"
        );
        let host = (1..).zip(hosts).find(|(_, host)| *host == name);
        let node = (1..=nodes).find(|node| NodeId(*node).to_string() == *name);
        let selector = (0..).zip(selectors).find(|(_, selector)| *selector == name);
        let selected = selector.map(|(index, _)| Target::selected(index));
        let target = match selected.or(host.map(|(node, _)| node).or(node).map(NodeId)) {
            Some(node) => Target::Node(node),
            None if *name == LEADER => Target::Leader,
            None => panic!(
                "the {word} of {name:?} names no host or node: use one of the hosts {hosts:?}, a \
                 node from \"n1\" to \"n{nodes}\", or {LEADER:?}. Clients are exempt from faults."
            ),
        };
        Episode::during(*fault, target, time.clone())
    }
}

/// The additions of a `steadfast-host` workload to the plans of its test.
#[derive(Default)]
pub(super) struct WorkloadSchedule {
    /// The names of its selectors, in the order of their placeholders.
    pub(super) selectors: Vec<&'static str>,
    /// The operations of every seed, in ascending order of time.
    pub(super) operations: Vec<Operation>,
}

impl Test {
    /// Sets a function that adds random faults, which shrinking may remove.
    pub(crate) fn with_generator(
        mut self,
        generate: impl Fn(&mut Plan) + Send + Sync + 'static,
    ) -> Self {
        self.settings.generator = Some(Box::new(generate));
        self
    }

    /// Lets scheduled faults name the next selector of a workload.
    pub(crate) fn with_selector(mut self, name: &'static str) -> Self {
        self.settings.by_workload.selectors.push(name);
        self
    }

    /// Adds an operation on the last host to every plan.
    pub(crate) fn with_operation(mut self, at: Duration, action: &'static str, value: u64) -> Self {
        let operation = Operation {
            at,
            node: NodeId(self.programs.nodes()),
            action: action.into(),
            value,
        };
        let operations = &mut self.settings.by_workload.operations;
        operations.insert(operations.partition_point(|op| op.at <= at), operation);
        self
    }
}
