//! One scope of a table.

use super::index::Index;
use super::rows::Rows;
use crate::label::Label;
use crate::registry::Keys;

/// One scope of a table: its registrations in order, and its index.
pub(crate) struct Scope {
    /// The scope's name, shared by all its keys.
    pub(crate) label: Label,
    /// The key kind.
    pub(crate) keys: Keys,
    /// All registrations.
    pub(crate) rows: Rows,
    /// Number of registered names.
    pub(crate) names: usize,
    /// Registrations by the values of their fields.
    pub(crate) index: Index,
}

impl Scope {
    pub(crate) fn new(label: Label, keys: Keys, indexed: &[Label]) -> Self {
        Self {
            label,
            keys,
            rows: Rows::default(),
            names: 0,
            index: Index::new(indexed),
        }
    }
}
