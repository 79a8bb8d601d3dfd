//! Describes transactions and their cycles.

use super::cycle::{Cycle, Layer};
use super::dependencies::Cause;
use super::transaction::{Step, Transaction, steps};
use crate::check::consistency::anomaly::{
    Anomaly, CIRCULAR_FLOW, LONG_FORK, READ_SKEW, REAL_TIME_CYCLE, WRITE_CYCLE, WRITE_SKEW,
    abbreviate, is_ok, operation_line,
};
use crate::history::Value;

/// The number of steps of a transaction, and of transactions of a cycle, that are shown.
const STEPS_MAX: usize = 6;
const TRANSACTIONS_MAX: usize = 20;

/// Describes the transaction with an index in an explanation. Of a long one, only the steps on `keys`
/// are shown.
pub(super) fn transaction(index: usize, transaction: &Transaction, keys: &[&Value]) -> String {
    let count = steps(transaction).count();
    let shown = steps(transaction).filter(|step| count <= STEPS_MAX || keys.contains(&step.key()));
    let describe = |step| match step {
        Step::Append { key, value } => format!("append {value} to {key}"),
        Step::Read { key, list } if is_ok(transaction) => {
            format!("read {key} -> {}", abbreviate(list))
        }
        Step::Read { key, .. } => format!("read {key}"),
    };
    let mut words: Vec<String> = shown.take(STEPS_MAX).map(describe).collect();
    if words.len() < count {
        words.push(format!("{} other steps", count - words.len()));
    }
    let text = format!("T{} = {}", index + 1, words.join(", "));
    operation_line(transaction, &text)
}

/// Names a cycle, and explains each of its dependencies.
pub(super) fn cycle(history: &[Transaction], cycle: &Cycle<'_>) -> Anomaly {
    let mut entering = cycle.dependencies.clone();
    let first = (0..entering.len()).min_by_key(|index| entering[*index].target);
    entering.rotate_left(first.unwrap_or_default());
    let count = entering.len();
    let is_missed = |cause| matches!(cause, Cause::Missed { .. });
    let missed = entering.iter().filter(|edge| is_missed(edge.cause)).count();
    let (invariant, name) = match cycle.layer {
        Layer::Appends => (WRITE_CYCLE, "write cycle (G0)"),
        Layer::Information => (CIRCULAR_FLOW, "circular information flow (G1c)"),
        Layer::Snapshot if missed == 1 => (READ_SKEW, "read skew (G-single)"),
        Layer::Snapshot => (LONG_FORK, "long fork (G-nonadjacent)"),
        Layer::Serial => (WRITE_SKEW, "write skew (G2-item)"),
        Layer::RealTime if missed > 0 => (REAL_TIME_CYCLE, "stale read"),
        Layer::RealTime => (REAL_TIME_CYCLE, "append out of real-time order"),
    };
    let mut evidence = Vec::new();
    for (index, dependency) in entering.iter().enumerate().take(TRANSACTIONS_MAX) {
        let next = (index + 1) % count;
        let leaving = entering[next].cause;
        let keys: Vec<_> = [dependency.cause, leaving]
            .into_iter()
            .filter_map(key)
            .collect();
        evidence.push(transaction(index, &history[dependency.target], &keys));
        evidence.push(reason(leaving, next + 1));
    }
    if count > TRANSACTIONS_MAX {
        evidence.push(format!("  and {} more", count - TRANSACTIONS_MAX));
    }
    Anomaly {
        invariant,
        summary: format!("{name}: each of {count} transactions must precede the next"),
        evidence,
    }
}

const fn key(cause: Cause<'_>) -> Option<&Value> {
    match cause {
        Cause::Appended { key, .. } | Cause::Read { key, .. } | Cause::Missed { key, .. } => {
            Some(key)
        }
        Cause::RealTime => None,
    }
}

/// Explains why a transaction precedes the one with the number `next`.
fn reason(cause: Cause<'_>, next: usize) -> String {
    let text = match cause {
        Cause::Appended { key, value } => {
            format!("its append to key {key} comes before T{next}'s {value} (ww)")
        }
        Cause::Read { key, value } => format!("T{next} read its {value} in key {key} (wr)"),
        Cause::Missed { key, value } => format!("it read key {key} without T{next}'s {value} (rw)"),
        Cause::RealTime => format!("it completed before T{next} was invoked"),
    };
    format!("    precedes T{next}: {text}")
}
