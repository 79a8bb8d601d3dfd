//! Generates plans from seeds.

use std::time::Duration;

use steadfast::runtime::{EntropyStream, NodeId};
use steadfast_sim::{Key, Operation, Plan};

use super::uniform::is_uniform;

/// Chooses the fault-free message latency of a plan: usually the default, otherwise a
/// latency typical of one rack or of a link between cities.
pub(crate) fn generate_latency(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "network");
    if is_uniform() || rng.chance(0.5) {
        return;
    }
    let (shortest, longest) = rng.one_of(&[(20, 200), (500, 5_000), (4_000, 12_000)]);
    plan.topology.delay_min = Duration::from_micros(shortest);
    plan.topology.delay_max = Duration::from_micros(longest);
}

/// A random generator for the parts of a plan. Each label has its own stream, so generating
/// more values for one part does not change the others.
pub(crate) struct Rng(EntropyStream);

impl Rng {
    /// The earliest time of a generated operation, which lets the nodes start.
    pub(crate) const FIRST_OPERATION: Duration = Duration::from_millis(200);

    /// Creates the stream named `label` for `seed`.
    pub(crate) fn new(seed: u64, label: &str) -> Self {
        let key = Key::new(seed, "plan").with_text(label);
        let mut bytes = [0_u8; 32];
        for (index, chunk) in bytes.as_chunks_mut().0.iter_mut().enumerate() {
            *chunk = key.with(index as u64).bits().to_le_bytes();
        }
        Self(EntropyStream::from_seed(bytes))
    }

    /// Returns an integer in `low..=high`.
    pub(crate) fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.0.below(high.saturating_sub(low) + 1)
    }

    /// Returns a duration in `low..=high`, with millisecond resolution.
    pub(crate) fn time(&mut self, low: Duration, high: Duration) -> Duration {
        Duration::from_millis(self.between(low.as_millis() as u64, high.as_millis() as u64))
    }

    /// Returns one of the first `nodes` nodes.
    pub(crate) fn node(&mut self, nodes: u32) -> NodeId {
        NodeId(self.between(1, nodes.into()) as u32)
    }

    /// Returns `true` with the given probability.
    pub(crate) fn chance(&mut self, probability: f64) -> bool {
        self.0.chance(probability)
    }

    /// Returns a random item.
    pub(crate) fn one_of<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.0.below(items.len() as u64) as usize]
    }

    /// Returns an operation with a random 32-bit value.
    pub(crate) fn operation(&mut self, at: Duration, node: NodeId, action: &str) -> Operation {
        Operation {
            at,
            node,
            action: action.into(),
            value: self.between(0, u32::MAX.into()),
        }
    }

    /// Generates `count` operations at random times before `until`, sorted by time. Each
    /// has an action and a value below `values`. The weights of the actions vary by seed,
    /// and may be zero.
    pub(crate) fn operations(
        &mut self,
        count: u64,
        until: Duration,
        nodes: u32,
        actions: &[impl Copy + Into<&'static str>],
        values: u64,
    ) -> Vec<Operation> {
        let names: Vec<&str> = actions.iter().copied().map(Into::into).collect();
        self.named_operations(count, until, nodes, &names, values)
    }

    /// Implements [`Self::operations`] once for all types of actions.
    fn named_operations(
        &mut self,
        count: u64,
        until: Duration,
        nodes: u32,
        actions: &[&str],
        values: u64,
    ) -> Vec<Operation> {
        let actions = self.weighted(actions);
        let mut operations: Vec<_> = (0..count)
            .map(|_| Operation {
                at: self.time(Self::FIRST_OPERATION, until),
                node: self.node(nodes),
                action: self.one_of(&actions).into(),
                value: self.between(0, values.saturating_sub(1)),
            })
            .collect();
        operations.sort_by_key(|operation| operation.at);
        operations
    }

    /// Returns the items, each repeated according to its weight for this seed. Never empty.
    fn weighted<T: Copy>(&mut self, items: &[T]) -> Vec<T> {
        if is_uniform() || self.chance(0.25) {
            return items.to_vec();
        }
        let mut weighted = Vec::new();
        for item in items {
            let weight = self.one_of(&[0, 1, 1, 4]);
            weighted.extend(std::iter::repeat_n(*item, weight));
        }
        if weighted.is_empty() {
            items.to_vec()
        } else {
            weighted
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::common::uniform::uniformly;

    fn actions(seed: u64) -> BTreeSet<String> {
        let mut rng = Rng::new(seed, "test");
        let until = Duration::from_secs(5);
        let operations = rng.operations(60, until, 3, &["a", "b", "c", "d"], 9);
        let actions = operations
            .iter()
            .map(|operation| operation.action.to_string());
        actions.collect()
    }

    #[test]
    fn seeds_omit_some_actions_unless_plans_are_uniform() {
        let sizes: BTreeSet<_> = (0..200).map(|seed| actions(seed).len()).collect();
        assert_eq!(Vec::from_iter(sizes), [1, 2, 3, 4]);
        let sizes = uniformly(|| (0..200).map(|seed| actions(seed).len()).min());
        assert_eq!(sizes, Some(4));
        assert!(!is_uniform());
    }
}
