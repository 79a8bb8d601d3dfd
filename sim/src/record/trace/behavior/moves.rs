//! Recognizes the steps by which a cluster child is rebalanced. The order in which the nodes have
//! started decides whether that happens, so a snapshot shows the child as if it had stayed.

use std::collections::{BTreeMap, BTreeSet};

use steadfast_base::label::Label;
use steadfast_base::types::ProcessId;

use crate::trace::annotation::ActorAction;

/// The progress of a move, in order.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The child can still decline.
    Requested,
    Stopping,
    Exited,
    Spawned,
    /// The new instance has loaded its state, and has taken no message since.
    Started,
}

#[derive(Default)]
pub(super) struct Moves {
    /// The moves in progress, by the path of their child.
    stages: BTreeMap<Label, Stage>,
    /// The instances that have ended in a move.
    pub(super) departed: BTreeSet<ProcessId>,
}

impl Moves {
    pub(super) fn request(&mut self, path: &Label, is_requested: bool) {
        if is_requested {
            self.stages.insert(path.clone(), Stage::Requested);
        } else if self.stages.get(path) == Some(&Stage::Requested) {
            self.stages.remove(path);
        }
    }

    /// Returns `true` if the start of this child is part of a move.
    pub(super) fn spawn(&mut self, path: &Label) -> bool {
        self.advance(path, |stage| {
            (stage == Stage::Exited).then_some(Stage::Spawned)
        })
    }

    /// Returns `true` if an exit is part of a move. A failure ends the move, so the restart is shown.
    pub(super) fn exit(&mut self, path: &Label, process: ProcessId, has_failed: bool) -> bool {
        let is_moved = self.advance(path, |stage| {
            let is_leaving = matches!(stage, Stage::Requested | Stage::Stopping);
            (is_leaving && !has_failed).then_some(Stage::Exited)
        });
        if is_moved {
            self.departed.insert(process);
        }
        is_moved
    }

    /// Returns `true` if an actor's step is part of a move, as those of its hooks are. `has_saved` is
    /// whether the actor has a stored state.
    pub(super) fn step(&mut self, path: &Label, action: &ActorAction, has_saved: bool) -> bool {
        use ActorAction::{Deleted, Saved, Starts, Stops, Takes};
        match (self.stages.get(path), action) {
            // A move stores even the state of an actor that makes no checkpoint. Any other change
            // of the stored state is shown, because a hook may have damaged it.
            (Some(Stage::Stopping), Saved(_)) => return !has_saved,
            (_, Saved(_) | Deleted) => return false,
            (Some(Stage::Requested), _) if !matches!(action, Stops(_)) => return false,
            _ => {}
        }
        self.advance(path, |stage| match (stage, action) {
            (Stage::Requested, Stops(_)) => Some(Stage::Stopping),
            (Stage::Spawned, Starts(_)) => Some(Stage::Started),
            (_, Starts(_) | Stops(_) | Takes(_)) => None,
            _ => Some(stage),
        })
    }

    /// Sets the next stage of a child's move, or ends the move. Returns `true` if it continues.
    fn advance(&mut self, path: &Label, next: impl FnOnce(Stage) -> Option<Stage>) -> bool {
        let Some(stage) = self.stages.remove(path).and_then(next) else {
            return false;
        };
        self.stages.insert(path.clone(), stage);
        true
    }
}
