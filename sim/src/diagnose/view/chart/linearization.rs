//! Computes linearizations of client histories for display.

use std::collections::{BTreeMap, BTreeSet};

use steadfast_base::label::Label;

use crate::check::linearizability::{Bounds, Counter, Kv, Lock, Model, Register, check_every_key};
use crate::history::{Entry, History, HistoryOf, Moment, add_event};
use crate::trace::Record;

/// Maximum number of operations in a history for which a linearization is computed.
const OPERATIONS_MAX: usize = 20_000;

/// Step limit of the search, which usually either succeeds quickly or not at all.
const STEPS_MAX: u64 = 300_000;

/// Returns each operation's position in the linearization of its key, starting at 1 and
/// keyed by its invocation record. Omits histories that no built-in model can parse, and
/// the keys of the operations in `culprits`.
pub(super) fn ranks(records: &[Record], culprits: &BTreeSet<u64>) -> BTreeMap<u64, u64> {
    let mut histories: BTreeMap<&str, Vec<(Moment, Entry)>> = BTreeMap::new();
    for record in records {
        if let Some((history, entry)) = record.history_entry() {
            let moment = Moment::at(record.index);
            histories.entry(history).or_default().push((moment, entry));
        }
    }
    let mut ranks = BTreeMap::new();
    for entries in histories.into_values() {
        let entries = without_illegal_keys(entries, culprits);
        // A trace does not name the model of a history, so use the first that parses it.
        let orders = linearize(&Register, &entries)
            .or_else(|| linearize(&Kv, &entries))
            .or_else(|| linearize(&Counter, &entries))
            .or_else(|| linearize(&Lock, &entries));
        for order in orders.unwrap_or_default() {
            ranks.extend(order.into_iter().zip(1..));
        }
    }
    ranks
}

/// Removes the keys that are known to be non-linearizable, to avoid searching them again.
fn without_illegal_keys(
    mut entries: Vec<(Moment, Entry)>,
    culprits: &BTreeSet<u64>,
) -> Vec<(Moment, Entry)> {
    let keys: BTreeSet<Option<Label>> = entries
        .iter()
        .filter(|(moment, _)| culprits.contains(&moment.position))
        .map(|(_, entry)| entry.key.clone())
        .collect();
    // A completion belongs to the client's most recent invocation.
    let mut omitted = BTreeSet::new();
    entries.retain(|(_, entry)| {
        if entry.is_invocation() {
            if keys.contains(&entry.key) {
                omitted.insert(entry.process.clone());
            } else {
                omitted.remove(&entry.process);
            }
        }
        !omitted.contains(&entry.process)
    });
    entries
}

/// Returns the linearization of each key, or `None` if the history does not match `model`.
fn linearize<M: Model>(model: &M, entries: &[(Moment, Entry)]) -> Option<Vec<Vec<u64>>> {
    let mut history: HistoryOf<M> = History::new(OPERATIONS_MAX);
    for (moment, entry) in entries {
        if entry.is_invocation() {
            history.abandon(&entry.process);
        }
        add_event(entry, *moment, model, &mut history).ok()?;
    }
    let bounds = Bounds {
        steps: STEPS_MAX,
        ..Bounds::default()
    };
    let found = check_every_key(model, &history, bounds);
    Some(found.orders.into_values().collect())
}
