//! The reasons why one transaction must precede another.
//!
//! There are only linearly many: a dependency on each of many transactions is one on their group.

use super::transaction::{Id, Transaction};
use super::versions::{Append, List};
use crate::check::consistency::anomaly::is_ok;
use crate::history::Value;

/// The reason why a transaction follows another.
#[derive(Debug, Clone, Copy)]
pub(super) enum Cause<'a> {
    /// It has appended `value` after the other's append (ww).
    Appended { key: &'a Value, value: &'a Value },
    /// It has read the other's `value` (wr).
    Read { key: &'a Value, value: &'a Value },
    /// It has appended `value`, which the other's read lacks (rw).
    Missed { key: &'a Value, value: &'a Value },
    /// It was invoked after the other had completed.
    RealTime,
}

/// The transactions that must precede another.
#[derive(Debug, Clone, Copy)]
pub(super) enum Source {
    One(Id),
    /// The group with this index in [`Dependencies::groups`].
    Readers(usize),
    /// All acknowledged ones up to this index in [`Dependencies::timeline`].
    CompletedBy(usize),
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Dependency<'a> {
    pub(super) source: Source,
    pub(super) target: Id,
    pub(super) cause: Cause<'a>,
}

pub(super) struct Dependencies<'a> {
    pub(super) history: &'a [Transaction],
    pub(super) all: Vec<Dependency<'a>>,
    /// Groups of transactions that have read the longest version of a list.
    pub(super) groups: Vec<Vec<Id>>,
    /// All transactions, by their acknowledgement, or by their invocation if they have none.
    pub(super) timeline: Vec<Id>,
}

impl<'a> Dependencies<'a> {
    pub(super) fn new(history: &'a [Transaction], lists: &[List<'a>]) -> Self {
        let mut dependencies = Self {
            history,
            all: Vec::new(),
            groups: Vec::new(),
            timeline: (0..history.len()).collect(),
        };
        // An indeterminate transaction has committed if any of its appends has been read.
        let mut is_committed: Vec<bool> = history.iter().map(is_ok).collect();
        for append in lists.iter().flat_map(List::ordered) {
            is_committed[append.writer] = true;
        }
        for list in lists {
            let mut unread = Vec::from_iter(&list.appends);
            unread.retain(|append| append.seen.is_none() && is_committed[append.writer]);
            unread.dedup_by_key(|append| append.writer);
            dependencies.add_appends(list, &unread);
            dependencies.add_reads(list, &unread);
        }
        dependencies.add_real_time();
        dependencies
    }

    fn add(&mut self, source: Source, target: Id, cause: Cause<'a>) {
        if !matches!(source, Source::One(id) if id == target) {
            self.all.push(Dependency {
                source,
                target,
                cause,
            });
        }
    }

    /// Adds the order of the appends. That among the `unread` ones is unknown.
    fn add_appends(&mut self, list: &List<'a>, unread: &[&Append<'a>]) {
        let key = list.key;
        let known = list.ordered().zip(list.ordered().skip(1));
        let last = list.ordered().next_back();
        let rest = unread.iter().filter_map(|later| Some((last?, *later)));
        for (earlier, &Append { value, writer, .. }) in known.chain(rest) {
            let cause = Cause::Appended { key, value };
            self.add(Source::One(earlier.writer), writer, cause);
        }
    }

    fn add_reads(&mut self, list: &List<'a>, unread: &[&Append<'a>]) {
        let key = list.key;
        let mut group = Vec::new();
        let mut updater = None;
        for read in &list.reads {
            let last = read.version().checked_sub(1).and_then(|last| list.at(last));
            if let Some(&Append { value, writer, .. }) = last {
                self.add(Source::One(writer), read.reader, Cause::Read { key, value });
            }
            match list.at(read.version()) {
                Some(&Append { value, writer, .. }) => {
                    let cause = Cause::Missed { key, value };
                    self.add(Source::One(read.reader), writer, cause);
                }
                // In the group, it would precede itself. A second such reader is a lost update,
                // which is reported in any case.
                None if list.first_append_of(read).is_some() => {
                    updater.get_or_insert(read.reader);
                }
                None => group.push(read.reader),
            }
        }
        let readers = Source::Readers(self.groups.len());
        self.groups.push(group);
        for source in updater.map(Source::One).into_iter().chain([readers]) {
            for &&Append { value, writer, .. } in unread {
                self.add(source, writer, Cause::Missed { key, value });
            }
        }
    }

    fn add_real_time(&mut self) {
        let history = self.history;
        let time = |id: &Id| {
            let transaction = &history[*id];
            let acknowledged = transaction.completed.filter(|_| is_ok(transaction));
            acknowledged.unwrap_or(transaction.invoked).position
        };
        self.timeline.sort_by_key(time);
        for (id, transaction) in history.iter().enumerate() {
            let start = transaction.invoked.position;
            let earlier = self.timeline.partition_point(|other| time(other) < start);
            if let Some(last) = earlier.checked_sub(1) {
                self.add(Source::CompletedBy(last), id, Cause::RealTime);
            }
        }
    }
}
