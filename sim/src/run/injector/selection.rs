//! Episodes that are due, and wait until a selector of the workload has chosen their target.

use steadfast_base::runtime::NodeId;

use super::Injector;

/// The result of a selection for the episode with this index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Selection {
    /// It has its target, and the caller must begin it again.
    Aimed(u32),
    /// It never starts, because its target has no link between two nodes left.
    Skipped(u32),
}

impl Injector {
    /// Returns whether an episode waits for the selector with this placeholder.
    pub(crate) fn awaits_selection(&self, selector: NodeId) -> bool {
        (self.unselected.iter()).any(|(_, awaited)| *awaited == selector)
    }

    /// Aims the episodes that wait for `selector` at `node`, in the order in which they were due.
    pub(crate) fn select(&mut self, selector: NodeId, node: NodeId) -> Vec<Selection> {
        let waiting = (self.unselected).extract_if(.., |(_, awaited)| *awaited == selector);
        let selections = waiting.map(|(index, _)| {
            let target = &mut self.episodes[index as usize].episode.target;
            let Some(selected) = target.select(selector, node) else {
                return Selection::Skipped(index);
            };
            *target = selected;
            Selection::Aimed(index)
        });
        selections.collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::fault::{Episode, Fault, Target};
    use crate::plan::Plan;

    #[test]
    fn partition_between_the_selected_node_and_itself_is_skipped() {
        let selector = Target::selected(0);
        let mut plan = Plan::new("selection", 0, 2);
        for peer in [NodeId(1), NodeId(2)] {
            let target = Target::Between {
                left: vec![selector],
                right: vec![peer],
            };
            let time = Duration::ZERO..Duration::from_secs(1);
            plan.episodes
                .push(Episode::during(Fault::Hold, target, time));
        }
        let mut injector = Injector::new(&plan);
        for (index, _) in injector.arm() {
            assert!(injector.begin(0, index).is_none());
        }
        let selections = injector.select(selector, NodeId(1));
        assert_eq!(selections, [Selection::Skipped(0), Selection::Aimed(1)]);
    }
}
