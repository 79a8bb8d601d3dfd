//! Models with a custom initial state.

use steadfast_base::label::Label;

use super::bounds::Bounds;
use super::check::EveryKey;
use super::model::{Fits, Model};
use crate::history::{HistoryOf, Invocation, Operation, Value, Vocabulary};

/// Wraps a model to change its initial state, for example for a register that holds 0
/// before the first write.
///
/// ```
/// use steadfast_sim::check::linearizability::{WithInitialState, Model, Register};
/// use steadfast_sim::history::Value;
///
/// let model = WithInitialState::new(Register, Value::from(0_i64));
/// assert_eq!(model.initial(), Value::from(0_i64));
/// ```
#[derive(Debug, Clone, Copy)]
pub struct WithInitialState<M: Model> {
    model: M,
    initial: M::State,
}

impl<M: Model> WithInitialState<M> {
    /// Wraps `model` so that its objects start in the state `initial`.
    pub const fn new(model: M, initial: M::State) -> Self {
        Self { model, initial }
    }
}

impl<M: Model> Vocabulary for WithInitialState<M> {
    type Call = M::Call;
    type Answer = M::Answer;

    fn op(&self, call: &M::Call) -> &str {
        self.model.op(call)
    }

    fn call(&self, invocation: Invocation<'_>) -> Result<M::Call, String> {
        self.model.call(invocation)
    }

    fn answer(&self, call: &M::Call, value: &Value) -> Result<M::Answer, String> {
        self.model.answer(call, value)
    }

    fn done(&self, call: &M::Call) -> Option<M::Answer> {
        self.model.done(call)
    }
}

impl<M: Model> Model for WithInitialState<M> {
    type State = M::State;

    fn partition(&self, operation: &Operation<M::Call, M::Answer>) -> Label {
        self.model.partition(operation)
    }

    fn initial(&self) -> M::State {
        self.initial.clone()
    }

    fn step(
        &self,
        state: &M::State,
        call: &M::Call,
        answer: Option<&M::Answer>,
    ) -> Option<M::State> {
        self.model.step(state, call, answer)
    }

    fn observes_only(&self, call: &M::Call, answer: Option<&M::Answer>) -> bool {
        self.model.observes_only(call, answer)
    }

    fn overwrites(&self, call: &M::Call, answer: Option<&M::Answer>) -> bool {
        self.model.overwrites(call, answer)
    }

    fn heap_bytes(&self, state: &M::State) -> usize {
        self.model.heap_bytes(state)
    }

    fn fits(&self, call: &M::Call, answer: Option<&M::Answer>) -> Fits<M::State> {
        self.model.fits(call, answer)
    }

    fn serves(&self, call: &M::Call, to: &M::State) -> bool {
        self.model.serves(call, to)
    }

    fn leads(&self, from: &M::State, to: &M::State) -> bool {
        self.model.leads(from, to)
    }

    fn judge(&self, history: &HistoryOf<Self>, bounds: Bounds, every: bool) -> EveryKey {
        M::judge_beginning(self, history, bounds, every)
    }
}
