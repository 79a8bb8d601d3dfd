//! Checks that a name has one holder at a time and that its events are consistent.

use super::views::Views;
use crate::check::framework::{Checker, Findings, checker_metadata};
use crate::trace::Record;

/// Checks that each node's registry events form a valid history.
///
/// | invariant | violated when | stored key |
/// |---|---|---|
/// | a unique name has at most one holder | a unique name is registered while the node sees a holder | `a_name_has_one_holder` |
/// | only an existing registration is updated or removed | a registration that the node does not see is updated or removed | `only_what_is_held_changes` |
/// | an update event changes the metadata | an update leaves the metadata unchanged | `an_update_changes_something` |
/// | revisions increase monotonically | a change's revision is not higher than the previous one for the same node's registrations | `revisions_grow` |
/// | a removal carries the revision of the registration | a registration is removed with a different revision than it had | `a_registration_keeps_its_revision` |
/// | a scope's open and close events alternate | a scope is opened twice, closed twice, or used while it is not open | `a_scope_opens_and_closes` |
/// | a closed scope has no registrations | a scope is closed before its registrations are removed | `a_closed_scope_is_empty` |
///
/// Memory is bounded by the number of visible registrations.
#[derive(Default)]
pub struct Holders {
    views: Views,
}

impl Holders {
    /// Creates the checker.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            views: Views::new(),
        }
    }
}

impl Checker for Holders {
    checker_metadata!(name: "registry_holders", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        for inconsistency in self.views.observe(record) {
            findings.violated(inconsistency.invariant, inconsistency.detail);
        }
    }
}
