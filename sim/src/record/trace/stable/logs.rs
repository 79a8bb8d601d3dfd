//! The section of a stable trace that shows the program's `tracing` events.

use std::collections::BTreeMap;

use steadfast_base::runtime::NodeId;

use super::identifiers::Numbering;
use crate::trace::annotation::{Annotation, ProgramEvent};
use crate::trace::render::OneLine;

#[derive(Debug, Clone, Default)]
pub(super) struct Selection {
    pub(super) targets: Vec<String>,
    /// Empty for all nodes and clients.
    pub(super) nodes: Vec<NodeId>,
}

impl Selection {
    /// Returns the selected events by host. The program's text is not renumbered.
    pub(super) fn render(&self, annotations: &[Annotation], numbering: &mut Numbering) -> String {
        let mut groups = BTreeMap::<(&str, bool), String>::new();
        for Annotation { source, event, .. } in annotations {
            if let ProgramEvent::Log(log) = event
                && self.targets.iter().any(|target| log.is_within(target))
                && (self.nodes.is_empty()
                    || source.node.is_some_and(|node| self.nodes.contains(&node)))
            {
                let is_numbered = source
                    .node
                    .is_some_and(|node| *source.name == node.to_string());
                let group = groups.entry((&source.name, is_numbered)).or_default();
                group.push_str(&format!("    {log}\n"));
            }
        }
        if groups.is_empty() {
            return String::new();
        }
        let mut groups: Vec<_> = groups.into_iter().collect();
        // Equal nodes may swap their roles when the schedule changes.
        groups.sort_by_key(|((name, is_numbered), lines)| {
            is_numbered.then(|| (numbering.masked(name), lines.clone()))
        });
        let mut text = "logs\n".to_owned();
        for ((name, is_numbered), lines) in groups {
            let name = if is_numbered {
                numbering.renumbered(name)
            } else {
                OneLine(name).to_string()
            };
            text.push_str(&format!("  on {name}\n{lines}"));
        }
        text
    }
}
