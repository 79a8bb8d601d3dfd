//! Long histories with many indeterminate operations and unique writes.

use super::large::{registers, with_a_wrong_read};
use crate::check::linearizability::{Bounds, Register, RegisterAnswer, Verdict, check};
use crate::history::{Outcome, Value};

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
    let Verdict::Illegal(witness) = result.verdict else {
        panic!("{result:?}");
    };
    assert_eq!(witness.culprit.process, "reader");
    assert!(witness.earliest && witness.minimal, "{witness}");
    assert!(witness.facts_count <= 3, "{witness}");
}
