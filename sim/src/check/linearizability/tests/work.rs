//! Counts the calls of the model, some of which a result's `steps` omit.

use std::cell::Cell;

use super::fixture::verdict;
use crate::check::linearizability::{Counter, CounterAnswer, CounterCall, Model};
use crate::history::{Invocation, Value, Vocabulary};

/// A counter that only adds, with the number of its steps.
struct Counted(Cell<u64>);

impl Vocabulary for Counted {
    type Call = CounterCall;
    type Answer = CounterAnswer;

    fn op(&self, _: &CounterCall) -> &'static str {
        "add"
    }

    fn call(&self, invocation: Invocation<'_>) -> Result<CounterCall, String> {
        Counter.call(invocation)
    }

    fn answer(&self, call: &CounterCall, value: &Value) -> Result<CounterAnswer, String> {
        Counter.answer(call, value)
    }
}

impl Model for Counted {
    type State = i64;

    fn initial(&self) -> i64 {
        0
    }

    fn step(&self, state: &i64, call: &CounterCall, answer: Option<&CounterAnswer>) -> Option<i64> {
        self.0.set(self.0.get() + 1);
        Counter.step(state, call, answer)
    }

    fn observes_only(&self, _: &CounterCall, _: Option<&CounterAnswer>) -> bool {
        false
    }

    fn overwrites(&self, _: &CounterCall, _: Option<&CounterAnswer>) -> bool {
        false
    }

    fn heap_bytes(&self, _: &i64) -> usize {
        0
    }
}

#[test]
fn two_indeterminate_additions_in_a_row_take_few_steps() {
    let lines = (1..=30).map(|n| match n {
        28 | 29 => format!("{n} :invoke :add {n}"),
        _ => format!("0 :invoke :add {n}|0 :ok :add {}", n * (n + 1) / 2),
    });
    let model = Counted(Cell::new(0));
    let found = verdict(&model, &Vec::from_iter(lines).join("|"));
    assert_eq!(found, "linearizable");
    assert!(model.0.get() < 200, "{} steps", model.0.get());
}
