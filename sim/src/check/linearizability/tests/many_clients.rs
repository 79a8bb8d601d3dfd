//! Histories with too many clients for an exhaustive search.

use steadfast::Label;

use super::fixture::{at_most, witness_of};
use super::large::{overlapping, registers, with_read, wrong_read};
use crate::check::linearizability::{Bounds, Kv, KvAnswer, KvCall, Register, Verdict, check};
use crate::history::{Completion, History, Value};
use crate::plan::Key;

type Texts = History<KvCall, KvAnswer>;

/// Generates a history of puts, appends and gets on one correct string, with unique values.
/// Each call takes effect between its invocation and its completion.
fn texts(operations: usize, clients: u64) -> Texts {
    let invoke = |key: Key, client: u64, turn: u64| {
        let new = Label::from(format!("{turn} "));
        let call = match key.with(2).below(4) {
            0 => KvCall::Put(new),
            1 => KvCall::Append(new),
            _ => KvCall::Get,
        };
        (Label::from(client.to_string()), call)
    };
    let mut text: Option<Label> = None;
    let perform = |call: &KvCall| {
        match call {
            KvCall::Put(new) => text = Some(new.clone()),
            KvCall::Append(new) => {
                let before = text.as_deref().unwrap_or_default();
                text = Some(format!("{before}{new}").into());
            }
            KvCall::Get => return KvAnswer::Text(text.clone()),
            KvCall::Delete | KvCall::Cas { .. } => {}
        }
        KvAnswer::Done
    };
    let (size, random) = ((operations, clients), Key::new(11, "texts"));
    let complete = |_, answer| Completion::Ok(answer);
    overlapping(size, random, "k", invoke, perform, complete)
}

#[test]
fn unique_writes_are_linearized_for_any_number_of_clients() {
    for unknown in [0, 20] {
        let history = registers(5_000, 50, 1_000_000, unknown);
        let result = check(&Register, &history, Bounds::default());
        assert_eq!(result.verdict, Verdict::Linearizable, "{unknown}");
        assert!(result.steps < 500_000, "{result:?}");
    }
    let result = check(&Kv, &texts(5_000, 50), Bounds::default());
    assert_eq!(result.verdict, Verdict::Linearizable);
    assert!(result.steps < 500_000, "{result:?}");
}

/// The last of thousands of responses reports no value, which any earlier put contradicts.
#[test]
fn wrong_read_after_thousands_of_operations_has_minimal_witness() {
    for clients in [3, 50] {
        let missing = KvAnswer::Text(None);
        let history = with_read(texts(5_000, clients), "k", KvCall::Get, missing);
        let witness = witness_of(check(&Kv, &history, Bounds::default()));
        assert_eq!(witness.culprit.process, "reader");
        assert!(witness.minimal && witness.facts_count == 2, "{witness}");
        assert!(witness.facts[0].call.starts_with("put "), "{witness}");
    }
    let witness = wrong_read(registers(5_000, 50, 5, 0), Value::Int(-1));
    assert!(witness.minimal && witness.facts_count <= 2, "{witness}");
}

#[test]
fn undecidable_history_respects_step_limit() {
    let history = registers(20_000, 50, 5, 0);
    let steps = 100_000;
    let result = check(&Register, &history, at_most(steps));
    // Each of the four searches respects the bound separately.
    assert!(result.steps <= 4 * steps, "{result:?}");
    assert!(!matches!(result.verdict, Verdict::Illegal(_)), "{result:?}");
}
