//! Comparisons and reads over the keys.

use std::cmp::Ordering;

use super::key_space::KeySpace;
use crate::store::{Compare, Entry, Operand, Order, Read, ReadError, Reading, Relation, Revision};

/// Returns `true` if the comparison holds at a revision.
pub(super) fn holds(keys: &KeySpace, compare: &Compare, revision: Revision) -> bool {
    let mut entries = keys.entries_at(&compare.range, revision).peekable();
    if entries.peek().is_none() {
        return holds_for(compare, None);
    }
    entries.all(|entry| holds_for(compare, Some(&entry)))
}

fn holds_for(compare: &Compare, entry: Option<&Entry>) -> bool {
    let found = match &compare.operand {
        // A missing value is neither equal nor unequal to any value.
        Operand::Value(value) => match entry {
            Some(entry) => entry.value.cmp(value),
            None => return false,
        },
        Operand::Version(version) => entry.map_or(0, |entry| entry.version).cmp(version),
        Operand::CreateRevision(revision) => entry
            .map_or(Revision::NONE, |entry| entry.create_revision)
            .cmp(revision),
        Operand::ModRevision(revision) => entry
            .map_or(Revision::NONE, |entry| entry.mod_revision)
            .cmp(revision),
        Operand::Lease(lease) => entry.and_then(|entry| entry.lease).cmp(lease),
    };
    match compare.relation {
        Relation::Equal => found == Ordering::Equal,
        Relation::NotEqual => found != Ordering::Equal,
        Relation::Less => found == Ordering::Less,
        Relation::Greater => found == Ordering::Greater,
    }
}

/// Reads at the requested revision, or at the current one if none is given.
pub(super) fn read(keys: &KeySpace, read: &Read) -> Result<Reading, ReadError> {
    let current = keys.revision();
    let requested = read.revision.unwrap_or(current);
    if requested > current {
        return Err(ReadError::Future { requested, current });
    }
    let compacted = keys.compacted();
    if requested < compacted {
        return Err(ReadError::Compacted {
            requested,
            compacted,
        });
    }
    Ok(read_at(keys, read, requested, usize::MAX))
}

/// Reads at most `len_max` entries at a revision, which may still be in progress.
pub(super) fn read_at(keys: &KeySpace, read: &Read, at: Revision, len_max: usize) -> Reading {
    let limit = read.limit.unwrap_or(usize::MAX).min(len_max);
    // In the stored order, one entry beyond the limit shows that there are more.
    let needed = match (read.order, read.descending) {
        (Order::Key, false) => limit.saturating_add(1),
        _ => usize::MAX,
    };
    let wanted = read.create_revision_max;
    let mut entries: Vec<Entry> = keys
        .entries_at(&read.range, at)
        .filter(|entry| wanted.is_none_or(|max| entry.create_revision <= max))
        .take(needed)
        .collect();
    let count = match wanted {
        None if entries.len() < needed => entries.len(),
        Some(_) | None => keys.count_at(&read.range, at),
    };
    read.sort(&mut entries);
    let more = entries.len() > limit;
    entries.truncate(limit);
    Reading {
        revision: keys.revision(),
        entries,
        count,
        more,
    }
}
