//! Checks transactions that append to lists and read them, as described by Kingsbury and Alvaro in
//! "Elle: Inferring Isolation Anomalies from Experimental Observations" (2020).
//!
//! `transaction` defines the operations. `versions` derives the order of each list from its reads,
//! and `reads` finds the anomalies within one such order. `dependencies` turns the orders into
//! constraints between transactions, in which `cycle` searches. `explain` describes the results.

mod cycle;
mod dependencies;
mod explain;
mod reads;
#[cfg(test)]
mod tests;
mod transaction;
mod versions;

use std::collections::BTreeSet;

use super::anomaly::{Anomaly, is_ok};
use cycle::Layer;
use dependencies::Dependencies;
pub(super) use transaction::Transactions;
use transaction::{Step, Transaction, steps};

/// An isolation level, as Adya defines it. Each forbids the anomalies of those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Isolation {
    /// Transactions read only committed states, and write in one order.
    ReadCommitted,
    /// Each transaction reads one snapshot, and no two concurrent ones write the same key. This is
    /// PostgreSQL's `REPEATABLE READ`.
    SnapshotIsolation,
    /// Forbids write skew too. It differs from `Serializable` only for reads by a predicate, which
    /// lists do not have.
    RepeatableRead,
    /// The transactions appear to run one at a time, in any order.
    Serializable,
    /// That order agrees with real time.
    StrictSerializable,
}

impl Isolation {
    /// Returns the last layer in which the level forbids cycles.
    const fn layer(self) -> Layer {
        match self {
            Self::ReadCommitted => Layer::Information,
            Self::SnapshotIsolation => Layer::Snapshot,
            Self::RepeatableRead | Self::Serializable => Layer::Serial,
            Self::StrictSerializable => Layer::RealTime,
        }
    }
}

/// Returns at most one anomaly of each kind, and at most one cycle.
pub(super) fn check(
    history: &[Transaction],
    isolation: Isolation,
    final_reader: Option<&str>,
) -> Vec<Anomaly> {
    // Dependencies that follow from an invalid read would be misleading.
    let lists = match versions::lists(history) {
        Ok(lists) => lists,
        Err(anomaly) => return vec![anomaly],
    };
    let first = |find: &dyn Fn(&versions::List<'_>) -> Option<Anomaly>| lists.iter().find_map(find);
    let mut anomalies = Vec::new();
    let lost = first(&|list| reads::lost_append(list, final_reader?));
    anomalies.extend(lost.or_else(|| reads::partial_commit(&lists, final_reader?)));
    if isolation != Isolation::ReadCommitted {
        anomalies.extend(first(&reads::non_repeatable_read));
        anomalies.extend(first(&reads::lost_update));
    }
    let dependencies = Dependencies::new(history, &lists);
    let cycle = cycle::find(&dependencies, isolation.layer());
    anomalies.extend(cycle.map(|cycle| explain::cycle(history, &cycle)));
    anomalies.extend(first(&|list| reads::unread_append(list, final_reader?)));
    anomalies
}

/// Returns the reason why a history says nothing about isolation, if there is one.
pub(super) fn weakness(history: &[Transaction]) -> Option<&'static str> {
    let reads_another = |transaction: &Transaction| {
        let mut own = BTreeSet::new();
        steps(transaction).any(|step| match step {
            Step::Append { key, value } => {
                own.insert((key, value));
                false
            }
            Step::Read { key, list } => list.iter().any(|value| !own.contains(&(key, value))),
        })
    };
    let mut committed = history.iter().filter(|txn| is_ok(txn)).peekable();
    if committed.peek().is_none() {
        return Some("no transaction committed");
    }
    (!committed.any(reads_another)).then_some("no transaction read an append of another")
}
