//! Finds a short cycle of dependencies.
//!
//! The strongly connected components decide in linear time whether there is a cycle. Only the search
//! for a shorter one has a budget.

use std::collections::{BTreeMap, VecDeque};

use petgraph::algo::kosaraju_scc;
use petgraph::graph::{DiGraph, EdgeReference, NodeIndex};
use petgraph::visit::EdgeRef as _;

use super::dependencies::{Cause, Dependencies, Dependency, Source};
use crate::check::consistency::anomaly::is_ok;

/// The number of edges that the search for a shorter cycle may follow: in any graph, and for each of
/// its edges.
const STEPS_MIN: usize = 1_000_000;
const STEPS_PER_EDGE: usize = 2;

/// A selection of dependencies. Each has all cycles of the layers before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Layer {
    /// The order of appends.
    Appends,
    /// Also the appends that reads have seen.
    Information,
    /// Also those that they have missed, but never two such dependencies in a row.
    Snapshot,
    /// Also two in a row.
    Serial,
    /// Also real time.
    RealTime,
}

impl Layer {
    const ALL: [Self; 5] = [
        Self::Appends,
        Self::Information,
        Self::Snapshot,
        Self::Serial,
        Self::RealTime,
    ];

    /// Returns the first layer that has dependencies of this cause.
    const fn of(cause: Cause<'_>) -> Self {
        match cause {
            Cause::Appended { .. } => Self::Appends,
            Cause::Read { .. } => Self::Information,
            Cause::Missed { .. } => Self::Snapshot,
            Cause::RealTime => Self::RealTime,
        }
    }
}

/// A cycle, in which each dependency starts at the target of the one before it.
pub(super) struct Cycle<'a> {
    pub(super) layer: Layer,
    pub(super) dependencies: Vec<Dependency<'a>>,
}

/// A graph in which an edge has a weight if it enters another transaction.
type Graph<'a> = DiGraph<(), Option<&'a Dependency<'a>>>;

/// Returns a cycle of the first layer that has one, up to `last`.
pub(super) fn find<'a>(dependencies: &'a Dependencies<'a>, last: Layer) -> Option<Cycle<'a>> {
    let search = |layer| {
        let dependencies = shortest_cycle(&graph(dependencies, layer))?;
        Some(Cycle {
            layer,
            dependencies,
        })
    };
    // Most histories have no cycle, which one graph shows.
    let found = search(last)?;
    let mut earlier = Layer::ALL.into_iter().filter(|layer| *layer < last);
    earlier.find_map(search).or(Some(found))
}

/// Builds the graph of a layer. It has a node for each group of readers, and then, in the order of the
/// timeline, for each transaction's snapshot, its commit, and the time after it.
///
/// A missed append leads from a snapshot to a commit, and all other dependencies lead from a commit to
/// a snapshot. Where the two are separate nodes, no path has two missed appends in a row.
fn graph<'a>(dependencies: &'a Dependencies<'a>, layer: Layer) -> Graph<'a> {
    let Dependencies {
        history,
        all,
        groups,
        timeline,
    } = dependencies;
    let mut ranks = vec![0; timeline.len()];
    for (rank, &id) in timeline.iter().enumerate() {
        ranks[id] = rank;
    }
    // Each transaction has three nodes. Only the snapshot layer uses the first; in the others, the
    // snapshot is the commit.
    let node = |rank: usize, part: usize| NodeIndex::new(groups.len() + 3 * rank + part);
    let snapshot = |id: usize| node(ranks[id], usize::from(layer != Layer::Snapshot));
    let commit = |id: usize| node(ranks[id], 1);
    let time = |rank: usize| node(rank, 2);

    let mut graph = Graph::default();
    for _ in 0..groups.len() + 3 * timeline.len() {
        graph.add_node(());
    }
    for (group, readers) in groups.iter().enumerate() {
        for &reader in readers {
            graph.add_edge(snapshot(reader), NodeIndex::new(group), None);
        }
    }
    for (rank, &id) in timeline.iter().enumerate() {
        if layer == Layer::Snapshot {
            graph.add_edge(snapshot(id), commit(id), None);
        }
        if layer == Layer::RealTime && is_ok(&history[id]) {
            graph.add_edge(commit(id), time(rank), None);
        }
        if layer == Layer::RealTime && rank > 0 {
            graph.add_edge(time(rank - 1), time(rank), None);
        }
    }
    for dependency in all.iter().filter(|edge| Layer::of(edge.cause) <= layer) {
        let is_missed = matches!(dependency.cause, Cause::Missed { .. });
        let source = match dependency.source {
            Source::One(id) if is_missed => snapshot(id),
            Source::One(id) => commit(id),
            Source::Readers(group) => NodeIndex::new(group),
            Source::CompletedBy(rank) => time(rank),
        };
        let target = if is_missed {
            commit(dependency.target)
        } else {
            snapshot(dependency.target)
        };
        graph.add_edge(source, target, Some(dependency));
    }
    graph
}

/// Returns the cycle with the fewest transactions, or the best within the budget.
fn shortest_cycle<'a>(graph: &Graph<'a>) -> Option<Vec<Dependency<'a>>> {
    // The library's other algorithm is recursive, and a long path would overflow the stack.
    let mut components = kosaraju_scc(graph);
    components.retain(|nodes| nodes.len() > 1);
    components.sort_by_key(Vec::len);
    let mut search = Search {
        graph,
        components: vec![None; graph.node_count()],
        steps: 0,
    };
    for (component, nodes) in components.iter().enumerate() {
        for node in nodes {
            search.components[node.index()] = Some(component);
        }
    }
    // The last node of a component is the last of some cycle.
    let mut best = search.cycle_ending_at(*components.first()?.iter().max()?, usize::MAX)?;
    let budget = STEPS_MIN + STEPS_PER_EDGE * graph.edge_count();
    for node in graph.node_indices() {
        // No cycle has fewer than two transactions.
        if best.len() == 2 || search.steps > budget {
            break;
        }
        if search.components[node.index()].is_some() {
            best = search.cycle_ending_at(node, best.len()).unwrap_or(best);
        }
    }
    Some(best)
}

struct Search<'a, 'g> {
    graph: &'g Graph<'a>,
    /// The component of each node that is on a cycle.
    components: Vec<Option<usize>>,
    steps: usize,
}

impl<'a> Search<'a, '_> {
    /// Returns the shortest cycle whose last node is `end`, if it is shorter than `limit`.
    ///
    /// Most dependencies lead forwards in time, so a search that ignores later nodes stays small.
    fn cycle_ending_at(&mut self, end: NodeIndex, limit: usize) -> Option<Vec<Dependency<'a>>> {
        let mut arrivals = BTreeMap::<NodeIndex, EdgeReference<'_, _>>::new();
        // A breadth-first search, in which an edge without a weight adds nothing to the length.
        let mut queue = VecDeque::new();
        let (mut node, mut length) = (end, 0);
        while !arrivals.contains_key(&end) {
            for edge in self.graph.edges(node) {
                self.steps += 1;
                let next = edge.target();
                if next > end || self.components[next.index()] != self.components[end.index()] {
                    continue;
                }
                match edge.weight() {
                    None => queue.push_front((edge, length)),
                    Some(_) if length + 1 < limit => queue.push_back((edge, length + 1)),
                    Some(_) => {}
                }
            }
            let mut candidates = std::iter::from_fn(|| queue.pop_front());
            let edge;
            (edge, length) = candidates.find(|(edge, _)| !arrivals.contains_key(&edge.target()))?;
            node = edge.target();
            arrivals.insert(node, edge);
        }
        // Follow the arrivals backwards from `end`, until the edge that leaves it.
        let edges = std::iter::successors(arrivals.get(&end), |edge| {
            arrivals
                .get(&edge.source())
                .filter(|_| edge.source() != end)
        });
        let mut cycle: Vec<_> = edges.filter_map(|edge| edge.weight().copied()).collect();
        cycle.reverse();
        Some(cycle)
    }
}
