//! The driver of a switch's [`Phase`].

use std::sync::Arc;

use super::phase::{Effect, Input, Phase};
use super::registry::Registry;
use super::shared::ClosedGate;
use crate::registry::backend::Backend;

/// One switch on this node. Dropping it ends the switch, so cancellation needs no other cleanup.
///
/// It must be dropped before the switch's turn is released. Otherwise it could open the gate of the
/// next switch.
pub(super) struct Attempt<'a> {
    registry: &'a Registry,
    phase: Phase,
    gate: Option<ClosedGate<'a>>,
    /// The new backend of a switch of this node alone, if it reserves names before it is active.
    /// Unlike the standby of a cluster's switch, it holds no entries yet and must receive no exits.
    candidate: Option<Arc<dyn Backend>>,
}

impl<'a> Attempt<'a> {
    pub(super) const fn new(registry: &'a Registry, candidate: Option<Arc<dyn Backend>>) -> Self {
        Self {
            registry,
            phase: Phase::Starting,
            gate: None,
            candidate,
        }
    }

    pub(super) fn step(&mut self, input: Input) {
        let Registry {
            node, shared, tree, ..
        } = self.registry;
        if let Input::Activate { .. } = input {
            self.candidate = None;
        }
        let (next, effects) = self.phase.step(input);
        self.phase = next;
        for effect in effects {
            match effect {
                Effect::CloseGate => self.gate = Some(shared.close_gate()),
                Effect::OpenGate => self.gate = None,
                Effect::ReportDoubt => shared.selection.lock().is_in_doubt = true,
                Effect::ClearDoubt => shared.selection.lock().is_in_doubt = false,
                Effect::RetireInactive => match self.candidate.take() {
                    Some(candidate) => candidate.retire(),
                    // Only a switch of the cluster has a standby, and switches take turns.
                    None => shared.retire_standby(),
                },
                Effect::RestartDriver => tree.request_driver_restart(node),
            }
        }
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        self.step(Input::End);
    }
}
