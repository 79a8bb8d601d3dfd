//! Long histories, some with many indeterminate operations.

use steadfast::Label;

use super::fixture::witness_of;
use crate::check::linearizability::{
    Bounds, Register, RegisterAnswer, RegisterCall, Verdict, Witness, check,
};
use crate::history::{Completion, History, Moment, Outcome, Value};
use crate::plan::Key;

type Registers = History<RegisterCall, RegisterAnswer>;

/// An operation that has been invoked and has not completed.
struct OpenOperation<C, A> {
    process: Label,
    call: C,
    /// The result, once the call has taken effect.
    answer: Option<A>,
}

/// Generates a history of overlapping clients on one key. In each turn, a random client invokes,
/// performs or completes an operation. `invoke` returns a process and its call, given the random
/// key of the turn, the client and the turn.
pub(super) fn overlapping<C: Clone, A>(
    (operations, clients): (usize, u64),
    random: Key,
    key: &str,
    invoke: impl Fn(Key, u64, u64) -> (Label, C),
    mut perform: impl FnMut(&C) -> A,
    complete: impl Fn(Key, A) -> Completion<A>,
) -> History<C, A> {
    // Callers may append one operation.
    let mut history = History::new(operations + 1);
    let mut open: Vec<Option<OpenOperation<C, A>>> = (0..clients).map(|_| None).collect();
    let mut turn = 0_u64;
    while history.operations().len() < operations || open.iter().any(Option::is_some) {
        turn += 1;
        let (random, moment) = (random.with(turn), Moment::at(turn));
        let client = random.with(1).below(clients);
        let slot = &mut open[usize::try_from(client).unwrap()];
        if let Some(operation) = slot {
            let Some(answer) = operation.answer.take() else {
                operation.answer = Some(perform(&operation.call));
                continue;
            };
            let completed = history.complete(&operation.process, complete(random, answer), moment);
            completed.unwrap();
            *slot = None;
        } else if history.operations().len() < operations {
            let (process, call) = invoke(random, client, turn);
            let invoked = history.invoke(process.clone(), key.into(), call.clone(), moment);
            invoked.unwrap();
            *slot = Some(OpenOperation {
                process,
                call,
                answer: None,
            });
        }
    }
    history
}

/// Generates a history of a correct register with overlapping clients: each call takes
/// effect between its invocation and its completion. `unknown` per thousand calls are
/// indeterminate; a lost call has no effect.
pub(super) fn registers(operations: usize, clients: u64, values: u64, unknown: u64) -> Registers {
    let mut value = Value::Null;
    overlapping(
        (operations, clients),
        Key::new(7, "registers"),
        "",
        // After an indeterminate call, the client continues under a new process ID.
        |key, client, turn| (format!("{client}.{turn}").into(), call(key, values)),
        |call| perform(call, &mut value),
        |key, answer| match answer {
            _ if key.with(3).below(1_000) < unknown => Completion::Unknown,
            RegisterAnswer::Differed => Completion::Failed,
            RegisterAnswer::Value(_) | RegisterAnswer::Done => Completion::Ok(answer),
        },
    )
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

/// Appends a successful operation of the process `reader`, long after all others.
pub(super) fn with_read<C, A>(
    mut history: History<C, A>,
    key: &str,
    call: C,
    answer: A,
) -> History<C, A> {
    let reader = Label::from("reader");
    let (start, end) = (Moment::at(1_000_000), Moment::at(1_000_001));
    let invoked = history.invoke(reader.clone(), key.into(), call, start);
    invoked.unwrap();
    let completed = history.complete(&reader, Completion::Ok(answer), end);
    completed.unwrap();
    history
}

/// Appends a read of `value` to a register history, and returns the witness against it.
pub(super) fn wrong_read(history: Registers, value: Value) -> Witness {
    let answer = RegisterAnswer::Value(value);
    let history = with_read(history, "", RegisterCall::Read, answer);
    let witness = witness_of(check(&Register, &history, Bounds::default()));
    assert_eq!(witness.culprit.process, "reader");
    witness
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
    let witness = wrong_read(registers(2_000, 10, 5, 5), Value::Int(-1));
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
    let history = registers(10_000, 10, 1_000_000, 50);
    let operations = history.operations().iter();
    let reads = Vec::from_iter(operations.filter_map(|operation| match &operation.outcome {
        Outcome::Ok(RegisterAnswer::Value(value)) => Some(value.clone()),
        Outcome::Ok(_) | Outcome::Failed | Outcome::Unknown => None,
    }));
    let witness = wrong_read(history, reads[reads.len() - 60].clone());
    assert!(witness.earliest && witness.minimal, "{witness}");
    assert!(witness.facts_count <= 3, "{witness}");
}
