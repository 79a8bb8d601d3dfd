//! The scalars of a value by their places, which show where it differs from its decoded copy.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::{Container, DEPTH_MAX, Walk, Walker, mix};
use crate::cluster::message::catch_errors;

/// Identifies a field of one kind of struct.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::cluster::encoding) struct FieldId(u64);

pub(in crate::cluster::encoding) type FieldIds = BTreeSet<FieldId>;

impl FieldId {
    /// `struct_kind` is the sum of the digests of all names in the struct.
    pub(in crate::cluster::encoding) const fn new(struct_kind: u64, name: u64) -> Self {
        Self(mix(struct_kind) ^ name)
    }
}

/// The scalars of a value by their places, which shows where two values differ. A place is a hash of
/// the way from the root, in which all elements of a sequence are alike.
pub(in crate::cluster::encoding) type Places = BTreeMap<u64, Scalars>;

/// The sums of the digests of some scalars.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::cluster::encoding) struct Scalars {
    pub(super) exact: u64,
    /// Ignores the order within a string or bytes.
    pub(in crate::cluster::encoding) shuffled: u64,
}

/// Returns the places of a value in both forms, without those in `ignored` fields.
pub(in crate::cluster::encoding) fn places(value: &impl Serialize, ignored: &FieldIds) -> Places {
    let mut places = Places::new();
    for is_readable in [false, true] {
        let walk = Walk {
            is_readable: Cell::new(is_readable),
            trace: Some((ignored, RefCell::default())),
            ..Walk::default()
        };
        let walker = Walker {
            walk: &walk,
            room: DEPTH_MAX + 1,
        };
        // A type may support only one form.
        if catch_errors(|| walker.part(value, is_readable.into())).is_ok() {
            let leaves = walk
                .trace
                .into_iter()
                .flat_map(|(_, leaves)| leaves.into_inner());
            for (place, leaf) in leaves.flatten() {
                let sums = places.entry(place).or_default();
                sums.exact = sums.exact.wrapping_add(mix(leaf.exact));
                sums.shuffled = sums.shuffled.wrapping_add(mix(leaf.shuffled));
            }
        }
    }
    places
}

/// A scalar and its place, unless it is ignored.
pub(super) type Leaf = Option<(u64, Scalars)>;

/// Adds a step to the places of the leaves from `first` on. A part without any is a leaf itself.
#[cold]
pub(super) fn place(leaves: &mut Vec<Leaf>, first: usize, exact: u64, label: u64) {
    if leaves.len() == first {
        let shuffled = exact;
        leaves.push(Some((0, Scalars { exact, shuffled })));
    }
    for (place, _) in leaves[first..].iter_mut().flatten() {
        *place = mix(*place).wrapping_add(label);
    }
}

impl Container<'_> {
    /// Removes the leaves of ignored fields, which are known only after the last key.
    #[cold]
    pub(super) fn ignore_fields(&self, ignored: &FieldIds, leaves: &mut [Leaf]) {
        let keys = self.entries.iter().map(|(key, _)| *key);
        let struct_kind = keys.fold(0, u64::wrapping_add);
        for (key, range) in &self.entries {
            if ignored.contains(&FieldId::new(struct_kind, *key)) {
                leaves[range.clone()].fill(None);
            }
        }
    }
}
