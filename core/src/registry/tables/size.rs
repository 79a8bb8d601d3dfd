//! Estimation of a table's memory use.

use std::collections::BTreeMap;

use super::inline_key::InlineKey;
use super::members::Member;
use super::names::Slot;
use super::rows::{Rows, SortedEntry};
use crate::label::Label;
use crate::process::ProcessId;
use crate::registry::data::{EntryParts, Key, Keys, Metadata, Value};

/// The size of a table excluding its index, updated on every change.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Size {
    /// Number of registered names.
    pub(crate) names: usize,
    /// Number of registrations.
    pub(crate) rows: usize,
    /// Number of registrations in groups.
    pub(crate) members: usize,
    /// Total length of the names, in bytes.
    pub(crate) text: usize,
    /// Bytes of metadata.
    pub(crate) metadata: usize,
}

/// Size of the reference counts of a shared string or value.
const COUNTS: usize = 16;

/// Size of a map slot at average load.
const SLOT: usize = 16;

/// Size of a name: its map node, its slot, and the reference counts of its string.
const NAME: usize = size_of::<InlineKey>()
    + 2 * size_of::<u64>()
    + size_of::<Option<ProcessId>>()
    + size_of::<Slot>()
    + SLOT
    + COUNTS;

/// Size of a registration: its shared allocation, and its entries in the scope's tree and
/// the holder index.
const ROW: usize = COUNTS
    + size_of::<EntryParts>()
    + size_of::<SortedEntry>() * 3 / 2
    + in_tree::<(ProcessId, Rows)>();

/// Size of a group member in the readers' view.
const MEMBER: usize = size_of::<Member>() * 3 / 2;

/// Size of an index posting, for a value with several registrations.
const POSTING: usize = size_of::<SortedEntry>() * 3 / 2;

/// Size of an indexed value's tree entry.
const VALUE: usize = in_tree::<(Value, Rows)>();

/// Capacity of a node in the standard library's B-tree.
const LEAF: usize = 11;

/// Returns the size of one B-tree node.
const fn leaf<T>() -> usize {
    LEAF * size_of::<T>() + COUNTS
}

/// Returns the amortized size of an element in a large B-tree whose nodes are two-thirds
/// full.
const fn in_tree<T>() -> usize {
    leaf::<T>() * 3 / (2 * LEAF)
}

impl Size {
    pub(crate) fn add_name(&mut self, key: &Key) {
        self.names += 1;
        self.text += key.name.len();
    }

    pub(crate) fn remove_name(&mut self, key: &Key) {
        self.names -= 1;
        self.text -= key.name.len();
    }

    pub(crate) fn add_row(&mut self, keys: Keys, metadata: &Metadata) {
        self.rows += 1;
        self.members += usize::from(keys == Keys::Duplicate);
        self.metadata += metadata_bytes(metadata);
    }

    pub(crate) fn remove_row(&mut self, keys: Keys, metadata: &Metadata) {
        self.rows -= 1;
        self.members -= usize::from(keys == Keys::Duplicate);
        self.metadata -= metadata_bytes(metadata);
    }

    /// Estimates the allocated bytes, to within 25%: a fixed cost per name, registration,
    /// group member, indexed value and posting, plus the strings and metadata.
    pub(crate) const fn bytes(&self, values: usize, postings: usize) -> usize {
        self.names * NAME
            + self.rows * ROW
            + self.members * MEMBER
            + values * VALUE
            + postings * POSTING
            + self.text
            + self.metadata
    }
}

fn metadata_bytes(metadata: &Metadata) -> usize {
    if metadata.is_empty() {
        return 0;
    }
    let fields = metadata.iter();
    let texts: usize = fields
        .map(|(field, value)| COUNTS + field.len() + value_bytes(value))
        .sum();
    let nodes = metadata.len().div_ceil(LEAF) * leaf::<(Label, Value)>();
    COUNTS + size_of::<BTreeMap<Label, Value>>() + nodes + texts
}

fn value_bytes(value: &Value) -> usize {
    match value {
        Value::Null | Value::Bool(_) | Value::Int(_) => 0,
        Value::Text(text) => COUNTS + text.len(),
        Value::List(list) => list
            .iter()
            .map(|value| size_of::<Value>() + value_bytes(value))
            .sum(),
    }
}
