//! Checks that no waiter passes a held barrier.

use std::collections::BTreeMap;

use steadfast::Label;
use steadfast::event::{BarrierEvent, CoordinationEvent};
use steadfast::runtime::NodeId;
use steadfast::store::{LeaseId, Revision};

use super::input::Input;
use crate::check::framework::{Checker, Findings, checker_metadata, invariants};
use crate::trace::Record;

invariants! {
    ONE_HOLDER = "one_holds_a_barrier": "a barrier has at most one holder";
    MONOTONIC_GENERATIONS = "generations_grow": "barrier generations increase monotonically";
    HELD_BARRIER_BLOCKS = "nobody_passes_a_held_barrier": "no waiter passes a held barrier";
}

#[derive(Debug, Clone, Copy)]
struct Hold {
    node: NodeId,
    session: LeaseId,
    generation: Revision,
}

#[derive(Debug, Default)]
struct Barrier {
    held: Option<Hold>,
    /// The highest generation so far.
    highest: Option<Revision>,
}

/// Checks barriers that one session holds while others wait. Assumes that no node is paused
/// and that clock drift is small.
///
/// | invariant | violated when | stored key |
/// |---|---|---|
/// | a barrier has at most one holder | a session acquires a barrier that another session holds | `one_holds_a_barrier` |
/// | barrier generations increase monotonically | a barrier's new generation is not higher than all earlier ones | `generations_grow` |
/// | no waiter passes a held barrier | a waiter passes a generation that is still held | `nobody_passes_a_held_barrier` |
///
/// A crash lifts the node's barriers. Memory is bounded by one holder per barrier.
#[derive(Debug, Default)]
pub struct Barriers {
    barriers: BTreeMap<Label, Barrier>,
}

impl Barriers {
    /// Creates the checker.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            barriers: BTreeMap::new(),
        }
    }

    fn held(&mut self, name: &Label, hold: Hold, findings: &mut Findings) {
        let state = self.barriers.entry(name.clone()).or_default();
        let Hold {
            node,
            session,
            generation,
        } = hold;
        let subject = format!("{session} on {node} holds {name} in generation {generation}");
        if let Some(other) = state.held {
            let session = other.session;
            let generation = other.generation;
            let detail = format!("{subject}, and so does {session} in generation {generation}");
            findings.violated(ONE_HOLDER, detail);
        }
        if let Some(before) = state.highest.filter(|before| *before >= generation) {
            findings.violated(MONOTONIC_GENERATIONS, format!("{subject}, after {before}"));
        }
        state.highest = state.highest.max(Some(generation));
        state.held = Some(hold);
    }

    fn lifted(&mut self, name: &Label, generation: Revision) {
        if let Some(state) = self.barriers.get_mut(name) {
            state.held = state.held.filter(|hold| hold.generation != generation);
        }
    }

    fn observe_barrier(&mut self, node: NodeId, event: &BarrierEvent, findings: &mut Findings) {
        use BarrierEvent as E;
        match event {
            E::Held {
                barrier,
                session,
                generation,
            } => {
                let session = *session;
                let generation = *generation;
                let hold = Hold {
                    node,
                    session,
                    generation,
                };
                self.held(barrier, hold, findings);
            }
            E::Lifted {
                barrier,
                generation,
            }
            | E::Withdrawn {
                barrier,
                generation: Some(generation),
                ..
            } => self.lifted(barrier, *generation),
            E::Passed {
                barrier,
                session,
                generation,
            } => {
                let held = self.barriers.get(barrier).and_then(|state| state.held);
                if held.is_some_and(|hold| hold.generation == *generation) {
                    let detail = format!(
                        "{session} on {node} passes {barrier}, held in generation {generation}"
                    );
                    findings.violated(HELD_BARRIER_BLOCKS, detail);
                }
            }
            E::Arrived { .. }
            | E::Left { .. }
            | E::Withdrawn {
                generation: None, ..
            }
            | E::Reset { .. }
            | E::Refused { .. } => {}
        }
    }
}

impl Checker for Barriers {
    checker_metadata!(name: "gates", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        match Input::from_record(record) {
            Some(Input::Event(node, CoordinationEvent::Barrier(event))) => {
                self.observe_barrier(node, event, findings);
            }
            Some(Input::NodeReset(node)) => {
                for state in self.barriers.values_mut() {
                    state.held = state.held.filter(|hold| hold.node != node);
                }
            }
            Some(Input::Event(..)) | None => {}
        }
    }
}
