//! Histories with too many clients for an exhaustive search.

use steadfast::Label;

use super::fixture::witness_of;
use super::large::{registers, with_a_wrong_read};
use crate::check::linearizability::{Bounds, Kv, KvAnswer, KvCall, Register, Verdict, check};
use crate::history::{Completion, History, Moment, Value};
use crate::plan::Key;

type Texts = History<KvCall, KvAnswer>;

/// Generates a history of puts, appends and gets on one correct string, with unique values.
/// Each call takes effect between its invocation and its completion.
fn texts(operations: usize, clients: u64) -> Texts {
    let mut history = History::new(operations + 1);
    let mut open: Vec<Option<(KvCall, Option<KvAnswer>)>> = Vec::new();
    open.resize_with(usize::try_from(clients).unwrap(), || None);
    let mut text: Option<Label> = None;
    let mut turn = 0_u64;
    while history.operations().len() < operations || open.iter().any(Option::is_some) {
        turn += 1;
        let key = Key::new(11, "texts").with(turn);
        let client = key.with(1).below(clients);
        let process = Label::from(client.to_string());
        let moment = Moment::at(turn);
        match &mut open[usize::try_from(client).unwrap()] {
            slot @ None if history.operations().len() < operations => {
                let new = Label::from(format!("{turn} "));
                let call = match key.with(2).below(4) {
                    0 => KvCall::Put(new),
                    1 => KvCall::Append(new),
                    _ => KvCall::Get,
                };
                let invoked = history.invoke(process, "k".into(), call.clone(), moment);
                invoked.unwrap();
                *slot = Some((call, None));
            }
            None => {}
            Some((call, answer @ None)) => {
                match call {
                    KvCall::Put(new) => text = Some(new.clone()),
                    KvCall::Append(new) => {
                        let before = text.as_deref().unwrap_or_default();
                        text = Some(format!("{before}{new}").into());
                    }
                    KvCall::Get | KvCall::Delete | KvCall::Cas { .. } => {}
                }
                *answer = Some(if *call == KvCall::Get {
                    KvAnswer::Text(text.clone())
                } else {
                    KvAnswer::Done
                });
            }
            slot @ Some(_) => {
                let answer = slot.take().and_then(|(_, answer)| answer).unwrap();
                history
                    .complete(&process, Completion::Ok(answer), moment)
                    .unwrap();
            }
        }
    }
    history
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
        let mut history = texts(5_000, clients);
        let reader = Label::from("reader");
        let (invoked, ended) = (Moment::at(1_000_000), Moment::at(1_000_001));
        history
            .invoke(reader.clone(), "k".into(), KvCall::Get, invoked)
            .unwrap();
        let missing = Completion::Ok(KvAnswer::Text(None));
        history.complete(&reader, missing, ended).unwrap();
        let witness = witness_of(check(&Kv, &history, Bounds::default()));
        assert_eq!(witness.culprit.process, "reader");
        assert!(witness.minimal && witness.facts_count == 2, "{witness}");
        assert!(witness.facts[0].call.starts_with("put "), "{witness}");
    }
    let history = with_a_wrong_read(registers(5_000, 50, 5, 0), 1_000_000, Value::Int(-1));
    let witness = witness_of(check(&Register, &history, Bounds::default()));
    assert_eq!(witness.culprit.process, "reader");
    assert!(witness.minimal && witness.facts_count <= 2, "{witness}");
}

#[test]
fn undecidable_history_respects_step_limit() {
    let history = registers(20_000, 50, 5, 0);
    let steps = 100_000;
    let bounds = Bounds {
        steps,
        ..Bounds::default()
    };
    let result = check(&Register, &history, bounds);
    // Each of the four searches respects the bound separately.
    assert!(result.steps <= 4 * steps, "{result:?}");
    assert!(!matches!(result.verdict, Verdict::Illegal(_)), "{result:?}");
}
