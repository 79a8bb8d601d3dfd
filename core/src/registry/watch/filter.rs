//! Matching of changes against subscription filters.

use crate::label::Label;
use crate::registry::data::{Query, RegistryChange, RegistryError, check_scope};

/// A scope and a query that select changes. Equal filters are treated as the same filter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Filter {
    pub(crate) scope: Label,
    pub(crate) query: Query,
}

impl Filter {
    /// Creates a validated filter.
    pub(crate) fn new(scope: Label, query: Query) -> Result<Self, RegistryError> {
        check_scope(&scope)?;
        query.check()?;
        if query.most().is_some() {
            return Err(RegistryError::InvalidQuery {
                why: "a query for a watch must not have a limit".into(),
            });
        }
        Ok(Self { scope, query })
    }

    /// Returns `true` if the entry matches the query, or matched it before this change.
    pub(crate) fn matches_change(&self, change: &RegistryChange) -> bool {
        let entry = change.entry();
        if self.scope != entry.key.scope {
            return false;
        }
        let matches = self.query.matches(entry);
        match change {
            RegistryChange::Registered(_) | RegistryChange::Unregistered { .. } => matches,
            RegistryChange::Updated { before, .. } => {
                matches || self.query.matches_with(entry, before)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::data::{Cause, Metadata};
    use crate::registry::tests::mock_host::entry;

    #[test]
    fn change_matches_if_the_old_or_new_entry_does() {
        let filter = Filter::new("s".into(), Query::all().is("tier", 1)).unwrap();
        let one = Metadata::new().with("tier", 1);
        let two = Metadata::new().with("tier", 2);
        let updated = |before: &Metadata, now: &Metadata| RegistryChange::Updated {
            entry: entry("a/1", now.clone()),
            before: before.clone(),
        };
        assert!(filter.matches_change(&updated(&one, &two)));
        assert!(filter.matches_change(&updated(&two, &one)));
        assert!(!filter.matches_change(&updated(&two, &two)));
        assert!(filter.matches_change(&RegistryChange::Registered(entry("a/1", one.clone()))));
        assert!(!filter.matches_change(&RegistryChange::Registered(entry("a/1", two.clone()))));
        let cause = Cause::Exited;
        let removed = |metadata| RegistryChange::Unregistered {
            entry: entry("a/1", metadata),
            cause: cause.clone(),
        };
        assert!(filter.matches_change(&removed(one)));
        assert!(!filter.matches_change(&removed(two)));
    }

    #[test]
    fn change_in_another_scope_does_not_match() {
        let filter = Filter::new("t".into(), Query::all()).unwrap();
        assert!(!filter.matches_change(&RegistryChange::Registered(entry("a/1", Metadata::new()))));
    }

    #[test]
    fn invalid_filter_is_rejected() {
        assert!(Filter::new("s".into(), Query::all().limit(1)).is_err());
        assert!(Filter::new("s".into(), Query::all().is("", 1)).is_err());
        assert!(Filter::new("".into(), Query::all()).is_err());
    }
}
