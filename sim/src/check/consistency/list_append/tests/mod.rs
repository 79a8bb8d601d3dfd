//! Tests of the list-append checker.

mod anomalies;
mod brute_force;

use super::transaction::Transaction;
use super::{Isolation, check};
use crate::history::{Moment, Outcome, Value};

const LEVELS: [Isolation; 5] = [
    Isolation::ReadCommitted,
    Isolation::SnapshotIsolation,
    Isolation::RepeatableRead,
    Isolation::Serializable,
    Isolation::StrictSerializable,
];

fn append(key: i64, value: i64) -> Value {
    Value::List(vec!["append".into(), key.into(), value.into()])
}

fn read(key: i64, list: &[i64]) -> Value {
    let list = Value::List(list.iter().map(|value| (*value).into()).collect());
    Value::List(vec!["r".into(), key.into(), list])
}

/// Returns an acknowledged transaction between two positions.
fn committed(start: u64, end: u64, steps: Vec<Value>) -> Transaction {
    Transaction {
        process: format!("p{start}").into(),
        key: "".into(),
        call: Value::List(steps.clone()),
        outcome: Outcome::Ok(Value::List(steps)),
        invoked: Moment::at(start),
        completed: Some(Moment::at(end)),
    }
}

fn invariants(history: &[Transaction], isolation: Isolation) -> Vec<&'static str> {
    let anomalies = check(history, isolation, None);
    anomalies.iter().map(|anomaly| anomaly.invariant).collect()
}
