//! Derives the order of the appends to each key from its reads.
//!
//! A list only grows, so every read must be a prefix of the longest one. That read is the order of
//! the appends that it contains, and all other committed appends come after them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::explain;
use super::transaction::{Id, Step, Transaction, steps};
use crate::check::consistency::anomaly::{
    ABORTED_READ, Anomaly, DUPLICATE_APPEND, GARBAGE_READ, INCOMPATIBLE_ORDERS, INTERMEDIATE_READ,
    INTERNAL, REORDERED_APPENDS, REUSED_VALUE, is_ok,
};
use crate::history::{Outcome, Value};

pub(super) struct Append<'a> {
    pub(super) value: &'a Value,
    pub(super) writer: Id,
    /// Its place in the list, if any read has it.
    pub(super) seen: Option<Sighting>,
}

#[derive(Clone, Copy)]
pub(super) struct Sighting {
    pub(super) position: usize,
    /// The first transaction that has read the value.
    pub(super) reader: Id,
}

/// A read of an acknowledged transaction.
pub(super) struct Read<'a> {
    pub(super) reader: Id,
    pub(super) list: &'a [Value],
    /// The indices of the reader's earlier appends. If there are none, it starts where later ones do.
    pub(super) own: Range<usize>,
}

impl Read<'_> {
    /// Returns the number of values that other transactions have appended.
    pub(super) fn version(&self) -> usize {
        self.list.len() - self.own.len()
    }
}

/// The appends and reads of one key, each in the order of the transactions and their steps.
pub(super) struct List<'a> {
    pub(super) history: &'a [Transaction],
    pub(super) key: &'a Value,
    pub(super) appends: Vec<Append<'a>>,
    pub(super) reads: Vec<Read<'a>>,
    /// The indices of the appends in the longest read.
    order: Vec<usize>,
    indices: BTreeMap<&'a Value, usize>,
}

/// Returns the lists of all keys, or the first anomaly that leaves one without a valid order.
pub(super) fn lists(history: &[Transaction]) -> Result<Vec<List<'_>>, Anomaly> {
    let mut lists = BTreeMap::new();
    for (id, transaction) in history.iter().enumerate() {
        for step in steps(transaction) {
            let list = lists.entry(step.key()).or_insert_with(|| List {
                history,
                key: step.key(),
                appends: Vec::new(),
                reads: Vec::new(),
                order: Vec::new(),
                indices: BTreeMap::new(),
            });
            list.add(id, step)?;
        }
    }
    lists.into_values().map(List::resolve).collect()
}

impl<'a> List<'a> {
    /// Returns the append at a position of the longest read.
    pub(super) fn at(&self, position: usize) -> Option<&Append<'a>> {
        self.order.get(position).map(|&index| &self.appends[index])
    }

    /// Returns the appends of the longest read.
    pub(super) fn ordered(&self) -> impl DoubleEndedIterator<Item = &Append<'a>> {
        self.order.iter().map(|&index| &self.appends[index])
    }

    /// Returns the first append of a read's transaction, whether before or after the read.
    pub(super) fn first_append_of(&self, read: &Read<'_>) -> Option<&Append<'a>> {
        self.append_by(read.reader, read.own.start)
    }

    /// Returns an anomaly whose summary calls the transactions T1, T2 and so on.
    pub(super) fn anomaly(&self, invariant: &'static str, summary: String, ids: &[Id]) -> Anomaly {
        let describe = |(index, &id): (usize, &Id)| {
            explain::transaction(index, &self.history[id], &[self.key])
        };
        Anomaly {
            invariant,
            summary,
            evidence: ids.iter().enumerate().map(describe).collect(),
        }
    }

    fn append_by(&self, writer: Id, index: usize) -> Option<&Append<'a>> {
        let append = self.appends.get(index)?;
        (append.writer == writer).then_some(append)
    }

    fn add(&mut self, id: Id, step: Step<'a>) -> Result<(), Anomaly> {
        let next = self.appends.len();
        match step {
            Step::Append { key, value } => {
                if let Some(earlier) = self.indices.insert(value, next) {
                    let text = format!(
                        "{value} was appended to key {key} twice, so its reads are ambiguous: use \
                         a new value for each append, also after `fail`"
                    );
                    let mut writers = vec![self.appends[earlier].writer, id];
                    writers.dedup();
                    return Err(self.anomaly(REUSED_VALUE, text, &writers));
                }
                self.appends.push(Append {
                    value,
                    writer: id,
                    seen: None,
                });
            }
            Step::Read { list, .. } if is_ok(&self.history[id]) => self.reads.push(Read {
                reader: id,
                list,
                own: self.appends.partition_point(|append| append.writer < id)..next,
            }),
            Step::Read { .. } => {}
        }
        Ok(())
    }

    fn resolve(mut self) -> Result<Self, Anomaly> {
        let reads = std::mem::take(&mut self.reads);
        for read in &reads {
            self.extend_order(read)?;
            self.check_own_appends(read)?;
            self.check_version_is_final(read)?;
        }
        Ok(Self { reads, ..self })
    }

    fn extend_order(&mut self, read: &Read<'_>) -> Result<(), Anomaly> {
        let pairs = self.ordered().zip(read.list);
        let common = pairs
            .take_while(|(known, value)| known.value == *value)
            .count();
        let further = self.identify(read, common)?;
        if let (Some(known), Some(value)) = (self.at(common), read.list.get(common)) {
            let mut readers: Vec<Id> = known.seen.iter().map(|seen| seen.reader).collect();
            readers.push(read.reader);
            let text = format!(
                "incompatible orders: element {} of key {} is {} for T1, but {value} for T2",
                common + 1,
                self.key,
                known.value,
            );
            return Err(self.anomaly(INCOMPATIBLE_ORDERS, text, &readers));
        }
        for index in further {
            self.appends[index].seen = Some(Sighting {
                position: self.order.len(),
                reader: read.reader,
            });
            self.order.push(index);
        }
        Ok(())
    }

    /// Returns the indices of the appends that a read has after the `common` ones of the order.
    fn identify(&self, read: &Read<'_>, common: usize) -> Result<Vec<usize>, Anomaly> {
        let key = self.key;
        let mut further = Vec::new();
        let mut met = BTreeSet::new();
        for value in &read.list[common..] {
            let Some(&index) = self.indices.get(value) else {
                let text =
                    format!("garbage: T1 read {value} in key {key}, where nothing appended it");
                return Err(self.anomaly(GARBAGE_READ, text, &[read.reader]));
            };
            let is_earlier = |index: usize| {
                let seen = self.appends[index].seen;
                met.contains(&index) || seen.is_some_and(|seen| seen.position < common)
            };
            let writer = self.appends[index].writer;
            let previous = (index.checked_sub(1)).and_then(|index| self.append_by(writer, index));
            let (invariant, text) = if self.history[writer].outcome == Outcome::Failed {
                let text =
                    format!("aborted read (G1a): T2 read {value} in key {key}, but T1 failed");
                (ABORTED_READ, text)
            } else if is_earlier(index) {
                let text = format!("duplicate: T2 read {value} twice in key {key}");
                (DUPLICATE_APPEND, text)
            } else if let Some(previous) = previous.filter(|_| !is_earlier(index - 1)) {
                let text = format!(
                    "reordered appends: T2 read {value} in key {key} without T1's {} before it",
                    previous.value
                );
                (REORDERED_APPENDS, text)
            } else {
                met.insert(index);
                further.push(index);
                continue;
            };
            return Err(self.anomaly(invariant, text, &[writer, read.reader]));
        }
        Ok(further)
    }

    fn check_own_appends(&self, read: &Read<'_>) -> Result<(), Anomaly> {
        let own = self.appends[read.own.clone()]
            .iter()
            .map(|append| append.value);
        let end = &read.list[read.list.len().saturating_sub(own.len())..];
        let len = read.list.len();
        let is_read = |first: &&Append<'_>| first.seen.is_some_and(|seen| seen.position < len);
        let later = self.append_by(read.reader, read.own.end);
        let key = self.key;
        let text = if let Some(later) = later.filter(is_read) {
            format!("T1 read {} in key {key} before it appended it", later.value)
        } else if !own.eq(end) {
            format!("T1's read of key {key} does not end with its own appends")
        } else {
            return Ok(());
        };
        let text = format!("internal inconsistency: {text}");
        Err(self.anomaly(INTERNAL, text, &[read.reader]))
    }

    fn check_version_is_final(&self, read: &Read<'_>) -> Result<(), Anomaly> {
        let Some(&index) = self.order[..read.version()].last() else {
            return Ok(());
        };
        let Append { value, writer, .. } = self.appends[index];
        let Some(next) = self.append_by(writer, index + 1) else {
            return Ok(());
        };
        let text = format!(
            "intermediate read (G1b): T2 read key {} between T1's appends of {value} and {}",
            self.key, next.value
        );
        Err(self.anomaly(INTERMEDIATE_READ, text, &[writer, read.reader]))
    }
}
