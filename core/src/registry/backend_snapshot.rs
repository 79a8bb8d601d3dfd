//! The state transferred between backends during a switch.

use std::collections::BTreeMap;

use super::entry::Entry;
use super::key::Keys;
use super::metadata::Value;
use super::stamp::Stamp;
use crate::label::Label;

/// A registration together with its backend-internal state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransferEntry {
    /// The entry as visible to readers.
    pub entry: Entry,
    /// The time of the claim, if the backend resolves conflicts by rule. A successor of the
    /// same kind must preserve it, because a newer claim would lose conflicts.
    pub claimed: Option<Stamp>,
}

/// The complete state of a backend, exported for its replacement.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BackendSnapshot {
    /// Scopes, sorted by name.
    pub scopes: Vec<(Label, Keys)>,
    /// Registrations of local processes, in ascending order of revision.
    pub entries: Vec<TransferEntry>,
    /// The highest revision assigned so far, including removed registrations. The new
    /// backend continues from it, so that no revision is reused.
    pub revision: u64,
    /// Number of visible registrations of remote processes. A node-local backend cannot
    /// import them.
    pub remote_entries: usize,
    /// Registry-wide values.
    pub meta: BTreeMap<Label, Value>,
}
