//! State for applying snapshots and removing departed nodes incrementally, so that local
//! callers can run in between.

use std::collections::btree_map::IntoValues;
use std::sync::Arc;
use std::vec::IntoIter;

use super::holdings::{Holdings, Moved};
use super::row::{Record, Row};
use crate::label::Label;
use crate::membership::Member;
use crate::runtime::NodeId;

/// A peer's snapshot that is being applied. It is hidden from readers until complete.
#[derive(Debug)]
pub(super) struct Arrival {
    pub(super) node: NodeId,
    pub(super) begun: bool,
    /// The unprocessed records.
    pub(super) records: IntoIter<Record>,
    /// The state built from the processed records.
    pub(super) snapshot: Holdings,
    /// The number of the last processed row.
    pub(super) last: u64,
    /// Changes to already visible entries, applied atomically at the end: removals first,
    /// then their replacements.
    pub(super) gone: Vec<Arc<Row>>,
    pub(super) other: Vec<Moved>,
}

/// A departed node whose rows are being removed.
#[derive(Debug)]
pub(super) struct Departure {
    pub(super) member: Member,
    pub(super) rows: IntoValues<u64, Arc<Row>>,
    pub(super) entries: u64,
    pub(super) scopes: Vec<Label>,
}

impl Arrival {
    pub(super) fn new(node: NodeId, sequence: u64, records: Vec<Record>) -> Self {
        Self {
            node,
            begun: false,
            records: records.into_iter(),
            snapshot: Holdings {
                sequence,
                ..Holdings::default()
            },
            last: 0,
            gone: Vec::new(),
            other: Vec::new(),
        }
    }

    /// Returns the next record if it is a scope. All scopes precede the rows.
    pub(super) fn next_scope(&mut self) -> Option<Record> {
        let is_scope = matches!(self.records.as_slice().first(), Some(Record::Scope { .. }));
        is_scope.then(|| self.records.next()).flatten()
    }
}
