//! A function that places cluster children, and its record of the nodes that it has selected.

use std::collections::BTreeSet;

use steadfast::runtime::{Identity as _, NodeId};
use steadfast_sim::SimRuntime;

use super::notes::{Scope, Topic};
use crate::common::{Mutex, Rng, invariants, listed};

invariants! {
    pub(super) PLACEMENT_APPLIES = "a_child_starts_where_it_is_placed":
        "a placement function receives the available nodes in order, and its choice applies";
}

#[derive(Default)]
struct Selections(BTreeSet<(String, NodeId)>);

/// Returns a function that selects the same node on every node.
pub(super) fn function(
    runtime: SimRuntime,
    seed: u64,
) -> impl Fn(&str, &[NodeId]) -> NodeId + Send + Sync + 'static {
    move |name, nodes| {
        if nodes.is_empty() || !nodes.is_sorted_by(|first, second| first < second) {
            let detail = format!("{name} is placed among {}, not a sorted set", listed(nodes));
            let topic = Topic::Start(runtime.node());
            runtime.fact(Scope::Always.complaint(PLACEMENT_APPLIES, &topic, detail));
        }
        // Unlike consistent hashing, this moves most children whenever the nodes change.
        let node = Rng::new(seed, name).one_of(nodes);
        let selections = runtime.shared_state::<Mutex<Selections>>();
        selections.lock().0.insert((name.to_owned(), node));
        node
    }
}

/// Returns whether the function has ever selected this node for a child.
pub(super) fn was_selected(runtime: &SimRuntime, name: &str, node: NodeId) -> bool {
    let selections = runtime.shared_state::<Mutex<Selections>>();
    selections.lock().0.contains(&(name.to_owned(), node))
}
