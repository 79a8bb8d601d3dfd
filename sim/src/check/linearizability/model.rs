//! Sequential specifications of objects.

use std::fmt;

use steadfast_base::label::Label;

use super::bounds::Bounds;
use super::check::{EveryKey, check_keys};
use super::initial_state::WithInitialState;
use crate::history::{HistoryOf, Operation, Vocabulary};

/// The states in which a call can return a given result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fits<S> {
    /// Every state.
    Everywhere,
    /// Only this state.
    Only(S),
    /// Some states, or unknown.
    Somewhere,
}

/// The sequential specification of an object: how operations map to objects, the initial
/// state, and the effect of each call. All methods must be pure.
///
/// # Contract
///
/// [`step`](Self::step) is deterministic: a state, a call and a result have at most one
/// next state. If a call is valid with some result, it must also be valid with an unknown
/// result, and must then allow every continuation that the known result allows.
pub trait Model: Vocabulary {
    /// The state of an object. Its `Display` output appears in witnesses. States must
    /// compare unequal if a later result can distinguish them.
    type State: Clone + Ord + fmt::Display;

    /// Returns the object that an operation applies to. Objects are checked independently,
    /// so a call on one must not affect another.
    fn partition(&self, operation: &Operation<Self::Call, Self::Answer>) -> Label {
        operation.key.clone()
    }

    /// Returns the initial state of an object.
    fn initial(&self) -> Self::State;

    /// Returns the state after `call`, or `None` if the call cannot return `answer` in
    /// `state`. If `answer` is `None`, the result is unknown and the call takes whatever
    /// effect it has in that state; if it has none, the method may return `None`.
    fn step(
        &self,
        state: &Self::State,
        call: &Self::Call,
        answer: Option<&Self::Answer>,
    ) -> Option<Self::State>;

    /// Returns whether the call, with this result, leaves every state unchanged. `false` is
    /// always safe; `true` speeds up checks.
    fn observes_only(&self, call: &Self::Call, answer: Option<&Self::Answer>) -> bool;

    /// Returns whether the call, with this result, is valid in every state and always leads
    /// to the same state. `false` is always safe; `true` speeds up checks.
    fn overwrites(&self, call: &Self::Call, answer: Option<&Self::Answer>) -> bool;

    /// Returns the approximate heap size of a state, in bytes.
    fn heap_bytes(&self, state: &Self::State) -> usize;

    /// Returns the states in which the call can return this result. The default,
    /// [`Fits::Somewhere`], is always safe; the other variants speed up checks and shorten
    /// witnesses.
    fn fits(&self, _call: &Self::Call, _answer: Option<&Self::Answer>) -> Fits<Self::State> {
        Fits::Somewhere
    }

    /// Returns whether the call can contribute to reaching a state. If it cannot, any
    /// sequence of calls that reaches the state must also reach it without this call. In a
    /// sequence that reaches the state and starts with an [overwrite](Self::overwrites), at
    /// least one call must contribute. The default, `true`, is always safe; `false` speeds
    /// up checks and shortens witnesses.
    fn serves(&self, _call: &Self::Call, _to: &Self::State) -> bool {
        true
    }

    /// Returns whether non-overwriting calls may lead from one state to another. This is
    /// only a search heuristic. By default, a state leads only to itself.
    fn leads(&self, from: &Self::State, to: &Self::State) -> bool {
        from == to
    }

    /// Checks a history. Built-in models override this with a non-generic function, so that
    /// the large search code is compiled once instead of in every dependent crate.
    #[doc(hidden)]
    fn judge(&self, history: &HistoryOf<Self>, bounds: Bounds, every: bool) -> EveryKey
    where
        Self: Sized,
    {
        check_keys(self, history, bounds, every)
    }

    /// Like [`judge`](Self::judge), for a model with a custom initial state.
    #[doc(hidden)]
    fn judge_beginning(
        model: &WithInitialState<Self>,
        history: &HistoryOf<Self>,
        bounds: Bounds,
        every: bool,
    ) -> EveryKey
    where
        Self: Sized,
    {
        check_keys(model, history, bounds, every)
    }
}

/// Implements the non-generic check methods of a built-in model.
macro_rules! compiled_once {
    () => {
        fn judge(
            &self,
            history: &$crate::history::HistoryOf<Self>,
            bounds: $crate::check::linearizability::Bounds,
            every: bool,
        ) -> $crate::check::linearizability::EveryKey {
            let model =
                $crate::check::linearizability::WithInitialState::new(*self, self.initial());
            Self::judge_beginning(&model, history, bounds, every)
        }

        fn judge_beginning(
            model: &$crate::check::linearizability::WithInitialState<Self>,
            history: &$crate::history::HistoryOf<Self>,
            bounds: $crate::check::linearizability::Bounds,
            every: bool,
        ) -> $crate::check::linearizability::EveryKey {
            $crate::check::linearizability::check::check_keys(model, history, bounds, every)
        }
    };
}

pub(super) use compiled_once;
