//! The anomalies that the reads of the lists show, although the order of each is valid.

use std::collections::BTreeMap;

use super::transaction::{Id, Step, steps};
use super::versions::{List, Read};
use crate::check::consistency::anomaly::{
    Anomaly, LOST_APPEND, LOST_UPDATE, NON_REPEATABLE_READ, UNREAD_APPEND, abbreviate, is_ok,
    precedes,
};
use crate::history::Value;

/// Finds a transaction that has read two versions.
pub(super) fn non_repeatable_read(list: &List<'_>) -> Option<Anomaly> {
    let mut pairs = list.reads.iter().zip(list.reads.iter().skip(1));
    let (first, second) =
        pairs.find(|(a, b)| a.reader == b.reader && a.version() != b.version())?;
    let text = format!(
        "non-repeatable read: T1 read key {} as {} and then as {}, which its own appends do not \
         explain",
        list.key,
        abbreviate(first.list),
        abbreviate(second.list)
    );
    Some(list.anomaly(NON_REPEATABLE_READ, text, &[first.reader]))
}

/// Finds two transactions that have read the same version, and have both appended to it.
pub(super) fn lost_update(list: &List<'_>) -> Option<Anomaly> {
    let mut updaters = BTreeMap::new();
    let mut updates = (list.reads.iter()).filter(|read| list.first_append_of(read).is_some());
    updates.find_map(|read| {
        let first = *updaters.entry(read.version()).or_insert(read.reader);
        (first != read.reader).then(|| {
            let text = format!(
                "lost update: T1 and T2 both read key {} as {}, and both appended to it",
                list.key,
                abbreviate(&read.list[..read.version()])
            );
            list.anomaly(LOST_UPDATE, text, &[first, read.reader])
        })
    })
}

fn final_reads<'a>(list: &'a List<'_>, reader: &str) -> impl Iterator<Item = &'a Read<'a>> {
    (list.reads.iter()).filter(move |read| list.history[read.reader].is_by(reader))
}

/// Finds an append that a final read lacks, although it was acknowledged or read before.
pub(super) fn lost_append(list: &List<'_>, reader: &str) -> Option<Anomaly> {
    let history = list.history;
    final_reads(list, reader).find_map(|read| {
        let is_before = |id: usize| precedes(&history[id], &history[read.reader]);
        let mut lost = list.appends.iter().filter_map(|append| {
            if append.seen.is_some_and(|seen| seen.position < read.list.len()) {
                return None;
            }
            let mut witnesses = [append.writer].into_iter().chain(append.seen.map(|seen| seen.reader));
            Some((append.value, witnesses.find(|id| is_before(*id))?))
        });
        let (value, witness) = lost.next()?;
        let text = format!(
            "lost append: the final read of key {} lacks {} of its committed values, such as {value}",
            list.key,
            lost.count() + 1
        );
        Some(list.anomaly(LOST_APPEND, text, &[witness, read.reader]))
    })
}

/// Finds an indeterminate transaction of which a final read lacks an append, although another of its
/// appends was read before. Without that order, it may have committed between the two reads.
pub(super) fn partial_commit(lists: &[List<'_>], reader: &str) -> Option<Anomaly> {
    let mut sightings = BTreeMap::<Id, Vec<_>>::new();
    for list in lists {
        let indeterminate = list
            .ordered()
            .filter(|append| !is_ok(&list.history[append.writer]));
        for (append, seen) in indeterminate.filter_map(|append| Some((append, append.seen?))) {
            let sighting = (list.key, append.value, seen.reader);
            sightings.entry(append.writer).or_default().push(sighting);
        }
    }
    lists.iter().find_map(|list| {
        let history = list.history;
        let last = final_reads(list, reader).last()?.reader;
        let is_earlier_step = |key: &Value, value: &Value| {
            steps(&history[last])
                .take_while(|step| step.key() != list.key)
                .filter(|step| step.key() == key)
                .any(|step| matches!(step, Step::Read { list, .. } if list.contains(value)))
        };
        let mut unseen = list.appends.iter().filter(|append| append.seen.is_none());
        unseen.find_map(|lost| {
            let mut seen = sightings.get(&lost.writer)?.iter();
            let (key, value, _) = seen.find(|(key, value, id)| {
                precedes(&history[*id], &history[last]) || is_earlier_step(key, value)
            })?;
            let text = format!(
                "lost append: T1 has committed in part: its {value} was read in key {key}, but the \
                 final read of key {} lacks its {}",
                list.key, lost.value
            );
            Some(list.anomaly(LOST_APPEND, text, &[lost.writer, last]))
        })
    })
}

/// Finds an acknowledged append that no final read follows.
pub(super) fn unread_append(list: &List<'_>, reader: &str) -> Option<Anomaly> {
    let history = list.history;
    let last = final_reads(list, reader).last();
    let mut writers = list.appends.iter().map(|append| append.writer);
    let unread = writers.find(|&writer| {
        let is_before = |read: &Read<'_>| precedes(&history[writer], &history[read.reader]);
        is_ok(&history[writer]) && !last.is_some_and(is_before)
    })?;
    let text = format!(
        "{reader} did not read key {} after this append, so its loss would go unnoticed",
        list.key
    );
    Some(list.anomaly(UNREAD_APPEND, text, &[unread]))
}
