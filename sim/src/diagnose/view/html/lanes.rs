//! The lanes of a page: one for each node, and one for each client.

use serde::Serialize;

use crate::diagnose::timeline::{Entry, Timeline};
use crate::plan::Plan;

/// The lane number of events that belong to no node or client.
const NO_LANE: u32 = 0;

/// The number and the name of each lane. Clients are numbered after the nodes.
#[derive(Serialize)]
pub(super) struct Lanes {
    nodes: Vec<(u32, String)>,
    clients: Vec<(u32, String)>,
}

impl Lanes {
    pub(super) fn new(plan: &Plan, timeline: &Timeline<'_>) -> Self {
        let nodes = plan
            .topology
            .ids()
            .map(|node| (node.0, timeline.names.node(node)));
        let mut clients: Vec<String> = Vec::new();
        for annotation in &timeline.annotations {
            let source = &annotation.source;
            if source.node.is_none() && !clients.iter().any(|name| *name == *source.name) {
                clients.push(source.name.to_string());
            }
        }
        Self {
            nodes: nodes.collect(),
            clients: (plan.topology.nodes + 1..).zip(clients).collect(),
        }
    }

    pub(super) fn lane(&self, entry: Entry<'_>) -> u32 {
        let source = match entry {
            Entry::Record(record) => return record.node.map_or(NO_LANE, |node| node.0),
            Entry::Annotation(annotation) => &annotation.source,
        };
        if let Some(node) = source.node {
            return node.0;
        }
        let client = self.clients.iter().find(|(_, name)| *name == *source.name);
        client.map_or(NO_LANE, |(lane, _)| *lane)
    }
}
