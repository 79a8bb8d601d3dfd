//! The nodes and states that the manual specifies for cluster children.

use std::collections::{BTreeMap, BTreeSet};

use steadfast::runtime::NodeId;

use super::super::cell::{Start, Starts};

pub(super) const CELLS: &str = "cells";
pub(super) const SINGLETON: &str = "singleton";

pub(super) fn place(name: &str, nodes: &[NodeId]) -> NodeId {
    nodes[name.bytes().map(usize::from).sum::<usize>() % nodes.len()]
}

pub(super) fn child_type(name: &str) -> &'static str {
    if name == SINGLETON { SINGLETON } else { CELLS }
}

pub(super) struct Cell {
    pub(super) node: NodeId,
    pub(super) state: u64,
    pub(super) stored: u64,
    pub(super) pinned: Option<NodeId>,
}

#[derive(Default)]
pub(super) struct Model {
    pub(super) rebalances: bool,
    pub(super) running: BTreeSet<NodeId>,
    pub(super) drained: BTreeSet<NodeId>,
    pub(super) isolated: Option<NodeId>,
    pub(super) cells: BTreeMap<&'static str, Cell>,
    pub(super) starts: Starts,
}

impl Model {
    pub(super) fn available(&self) -> Vec<NodeId> {
        let mut nodes = Vec::from_iter(self.running.iter().copied());
        let is_avoided =
            |node: &NodeId| self.drained.contains(node) || self.isolated == Some(*node);
        if !nodes.iter().all(is_avoided) {
            nodes.retain(|node| !is_avoided(node));
        }
        nodes
    }

    fn target(&self, name: &str, pinned: Option<NodeId>) -> NodeId {
        let nodes = self.available();
        let pinned = pinned.filter(|node| nodes.contains(node));
        pinned.unwrap_or_else(|| place(name, &nodes))
    }

    /// Starts an instance on the node on which it is placed.
    pub(super) fn start(&mut self, name: &'static str, state: u64, pinned: Option<NodeId>) {
        let cell = Cell {
            node: self.target(name, pinned),
            state,
            stored: state,
            pinned,
        };
        self.cells.insert(name, cell);
        self.record_start(name, false);
    }

    /// Selects the node for the next attempt of a child that is given up.
    pub(super) fn place_again(&mut self, name: &str) {
        let node = self.target(name, self.cells[name].pinned);
        if let Some(cell) = self.cells.get_mut(name) {
            cell.node = node;
        }
    }

    /// Starts an instance with the stored state, on the same node.
    pub(super) fn record_start(&mut self, name: &str, was_interrupted: bool) {
        if let Some(cell) = self.cells.get_mut(name) {
            cell.state = cell.stored;
            self.starts.entry(name.into()).or_default().push(Start {
                node: cell.node,
                state: cell.state,
                was_interrupted,
            });
        }
    }

    /// Moves the children after the available nodes have changed.
    pub(super) fn rebalance(&mut self) {
        for name in Vec::from_iter(self.cells.keys().copied()) {
            let cell = &self.cells[name];
            let may_move = self.rebalances && name != SINGLETON;
            let is_misplaced = cell.node != self.target(name, cell.pinned);
            if may_move && is_misplaced || !self.available().contains(&cell.node) {
                self.start(name, cell.state, cell.pinned);
            }
        }
    }
}
