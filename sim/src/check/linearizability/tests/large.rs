//! Long histories, some with many indeterminate operations.

use steadfast::Label;

use super::fixture::witness_of;
use crate::check::linearizability::{
    Bounds, Register, RegisterAnswer, RegisterCall, Verdict, check,
};
use crate::history::{Completion, History, Moment, Outcome, Value};
use crate::plan::Key;

type Registers = History<RegisterCall, RegisterAnswer>;

/// An operation that has been invoked and has not completed.
struct OpenOperation {
    process: Label,
    call: RegisterCall,
    /// The result, once the call has taken effect.
    answer: Option<RegisterAnswer>,
}

/// Generates a history of a correct register with overlapping clients: each call takes
/// effect between its invocation and its completion. `unknown` per thousand calls are
/// indeterminate; a lost call has no effect.
pub(super) fn registers(operations: usize, clients: u64, values: u64, unknown: u64) -> Registers {
    // Callers may append one operation.
    let mut history = History::new(operations + 1);
    let mut open: Vec<Option<OpenOperation>> = Vec::new();
    open.resize_with(usize::try_from(clients).unwrap(), || None);
    let mut value = Value::Null;
    let mut position = 0;
    let mut turn = 0_u64;
    while history.operations().len() < operations || open.iter().any(Option::is_some) {
        turn += 1;
        let key = Key::new(7, "registers").with(turn);
        let client = usize::try_from(key.with(1).below(clients)).unwrap();
        position += 1;
        let moment = Moment::at(position);
        match &mut open[client] {
            None if history.operations().len() < operations => {
                let call = call(key, values);
                // After an indeterminate call, the client continues under a new process ID.
                let process = Label::from(format!("{client}.{turn}"));
                history
                    .invoke(process.clone(), "".into(), call.clone(), moment)
                    .unwrap();
                open[client] = Some(OpenOperation {
                    process,
                    call,
                    answer: None,
                });
            }
            None => {}
            Some(OpenOperation {
                call,
                answer: answer @ None,
                ..
            }) => *answer = Some(perform(call, &mut value)),
            Some(OpenOperation {
                process,
                answer: Some(answer),
                ..
            }) => {
                let completion = match answer {
                    _ if key.with(3).below(1_000) < unknown => Completion::Unknown,
                    RegisterAnswer::Differed => Completion::Failed,
                    RegisterAnswer::Value(_) | RegisterAnswer::Done => {
                        Completion::Ok(answer.clone())
                    }
                };
                history.complete(process, completion, moment).unwrap();
                open[client] = None;
            }
        }
    }
    history
}

fn call(key: Key, values: u64) -> RegisterCall {
    let value = |number| Value::from(key.with(number).below(values));
    match key.with(2).below(3) {
        0 => RegisterCall::Read,
        1 => RegisterCall::Write(value(4)),
        _ => RegisterCall::Cas {
            old: value(4),
            new: value(5),
        },
    }
}

fn perform(call: &RegisterCall, value: &mut Value) -> RegisterAnswer {
    match call {
        RegisterCall::Read => RegisterAnswer::Value(value.clone()),
        RegisterCall::Write(new) => {
            *value = new.clone();
            RegisterAnswer::Done
        }
        RegisterCall::Cas { old, new } if old == value => {
            *value = new.clone();
            RegisterAnswer::Done
        }
        RegisterCall::Cas { .. } => RegisterAnswer::Differed,
    }
}

/// Appends a read of `value` to a register history.
pub(super) fn with_a_wrong_read(mut history: Registers, position: u64, value: Value) -> Registers {
    let reader = Label::from("reader");
    history
        .invoke(
            reader.clone(),
            "".into(),
            RegisterCall::Read,
            Moment::at(position),
        )
        .unwrap();
    let answer = RegisterAnswer::Value(value);
    history
        .complete(&reader, Completion::Ok(answer), Moment::at(position + 1))
        .unwrap();
    history
}

#[test]
fn ten_thousand_operations_of_ten_clients_take_few_steps() {
    for (values, unknown) in [(5, 0), (5, 5), (1_000_000, 2)] {
        let history = registers(10_000, 10, values, unknown);
        let result = check(&Register, &history, Bounds::default());
        assert_eq!(result.verdict, Verdict::Linearizable, "{values} {unknown}");
        assert!(result.steps < 250_000, "{values} {unknown}: {result:?}");
    }
}

#[test]
fn wrong_read_at_end_of_long_history_is_found() {
    // This value was never written.
    let history = with_a_wrong_read(registers(2_000, 10, 5, 5), 1_000_000, Value::Int(-1));
    let result = check(&Register, &history, Bounds::default());
    let witness = witness_of(result);
    assert_eq!(witness.culprit.process, "reader");
    assert!(witness.earliest && witness.minimal, "{witness}");
    assert_eq!(witness.facts_count, 1, "{witness}");
}

/// The search alone cannot decide this in 100 million steps: linearizing an indeterminate
/// operation too early fails only much later.
#[test]
fn many_unknown_outcomes_among_many_values_are_decided_in_few_steps() {
    for unknown in [50, 300] {
        let history = registers(10_000, 10, 1_000_000, unknown);
        let result = check(&Register, &history, Bounds::default());
        assert_eq!(result.verdict, Verdict::Linearizable, "{unknown}");
        assert!(result.steps < 4_000_000, "{unknown}: {result:?}");
    }
}

/// One of the last reads returns a value that was overwritten long before it began.
#[test]
fn stale_read_among_unknown_outcomes_has_minimal_witness() {
    let mut history = registers(10_000, 10, 1_000_000, 50);
    let reads: Vec<Value> = history
        .operations()
        .iter()
        .filter_map(|operation| match &operation.outcome {
            Outcome::Ok(RegisterAnswer::Value(value)) => Some(value.clone()),
            Outcome::Ok(_) | Outcome::Failed | Outcome::Unknown => None,
        })
        .collect();
    history = with_a_wrong_read(history, 1_000_000, reads[reads.len() - 60].clone());
    let result = check(&Register, &history, Bounds::default());
    let witness = witness_of(result);
    assert_eq!(witness.culprit.process, "reader");
    assert!(witness.earliest && witness.minimal, "{witness}");
    assert!(witness.facts_count <= 3, "{witness}");
}
