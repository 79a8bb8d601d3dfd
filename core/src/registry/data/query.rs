//! Queries over the registrations of a scope.

use serde::{Deserialize, Serialize};

use super::entry::RegistryEntry;
use super::error::RegistryError;
use super::key::Key;
use super::metadata::{Metadata, Value};
use crate::label::Label;
use crate::process::ProcessId;

/// A condition on one metadata field.
///
/// An absent field fails every condition except [`Absent`](Self::Absent). Comparisons match
/// only values of the same type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// The value equals this one, or is a list that contains it.
    Is(Value),
    /// The field exists.
    Present,
    /// The field does not exist.
    Absent,
    /// The value has the same type and is less than this one.
    Less(Value),
    /// The value has the same type and is greater than this one.
    Greater(Value),
    /// The value equals none of these, and is not a list that contains any of them.
    NoneOf(Vec<Value>),
}

/// Selects registrations by name, holder and metadata; all conditions must hold.
///
/// ```
/// use steadfast::registry::Query;
///
/// let query = Query::all().prefix("workers/").is("tier", 2).limit(10);
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Query {
    name: Option<Label>,
    prefix: Option<Label>,
    process: Option<ProcessId>,
    conditions: Vec<(Label, Condition)>,
    limit: Option<usize>,
}

impl Query {
    /// Maximum number of conditions in a query.
    pub const CONDITIONS_MAX: usize = 32;

    /// Creates a query that matches every registration of the scope.
    #[must_use]
    pub fn all() -> Self {
        Self::default()
    }

    /// Matches only this exact name.
    #[must_use]
    pub fn name(mut self, name: impl Into<Label>) -> Self {
        self.name = Some(name.into());
        self
    }

    /// Matches only names with this literal prefix. There are no wildcards.
    #[must_use]
    pub fn prefix(mut self, prefix: impl Into<Label>) -> Self {
        self.prefix = Some(prefix.into());
        self
    }

    /// Matches only registrations of this process.
    #[must_use]
    pub const fn held_by(mut self, process: ProcessId) -> Self {
        self.process = Some(process);
        self
    }

    /// Matches only if the field equals `value` or is a list that contains it.
    #[must_use]
    pub fn is(self, field: impl Into<Label>, value: impl Into<Value>) -> Self {
        self.field(field, Condition::Is(value.into()))
    }

    /// Matches only if the field satisfies `condition`.
    #[must_use]
    pub fn field(mut self, field: impl Into<Label>, condition: Condition) -> Self {
        self.conditions.push((field.into(), condition));
        self
    }

    /// Limits the result to the first `limit` entries in name order, across all partitions.
    #[must_use]
    pub const fn limit(mut self, limit: usize) -> Self {
        self.limit = Some(limit);
        self
    }

    /// Validates the query.
    ///
    /// # Errors
    ///
    /// Returns [`RegistryError::InvalidQuery`] for a zero limit, an empty field name, an
    /// empty list of values, a comparison with a list or null, or too many conditions.
    pub fn check(&self) -> Result<(), RegistryError> {
        let invalid = |why: String| Err(RegistryError::InvalidQuery { why: why.into() });
        if self.limit == Some(0) {
            return invalid("the limit must not be zero".to_owned());
        }
        if self.conditions.len() > Self::CONDITIONS_MAX {
            let most = Self::CONDITIONS_MAX;
            let count = self.conditions.len();
            return invalid(format!("{count} conditions exceed the limit of {most}"));
        }
        for (field, condition) in &self.conditions {
            if field.is_empty() {
                return invalid("a condition has an empty field name".to_owned());
            }
            match condition {
                Condition::NoneOf(values) if values.is_empty() => {
                    return invalid(format!("the `NoneOf` condition on {field:?} has no values"));
                }
                Condition::Less(Value::Null | Value::List(_))
                | Condition::Greater(Value::Null | Value::List(_)) => {
                    return invalid(format!(
                        "{field:?} is compared with a list or null, which has no order"
                    ));
                }
                Condition::Is(_)
                | Condition::Present
                | Condition::Absent
                | Condition::Less(_)
                | Condition::Greater(_)
                | Condition::NoneOf(_) => {}
            }
        }
        Ok(())
    }

    /// Returns `true` if the registration matches, ignoring the limit. This defines the
    /// semantics of a query; an index must yield the same matches.
    #[must_use]
    pub fn matches(&self, entry: &RegistryEntry) -> bool {
        self.matches_parts(&entry.key, entry.process, &entry.metadata)
    }

    /// Returns `true` if the registration would match with the given metadata.
    pub(crate) fn matches_with(&self, entry: &RegistryEntry, metadata: &Metadata) -> bool {
        self.matches_parts(&entry.key, entry.process, metadata)
    }

    /// Returns `true` if a registration with these parts would match.
    fn matches_parts(&self, key: &Key, holder: ProcessId, metadata: &Metadata) -> bool {
        self.covers_key(key)
            && self.process.is_none_or(|process| process == holder)
            && self
                .conditions
                .iter()
                .all(|(field, condition)| condition.holds(metadata.get(field)))
    }

    /// Returns `true` if the key satisfies the name and prefix conditions.
    #[must_use]
    pub fn covers_key(&self, key: &Key) -> bool {
        self.name.as_ref().is_none_or(|name| *name == key.name)
            && self
                .prefix
                .as_ref()
                .is_none_or(|prefix| key.name.starts_with(&**prefix))
    }

    /// Returns the exact name to match, if set.
    #[must_use]
    pub const fn exact_name(&self) -> Option<&Label> {
        self.name.as_ref()
    }

    /// Returns the name prefix to match, if set.
    #[must_use]
    pub const fn name_prefix(&self) -> Option<&Label> {
        self.prefix.as_ref()
    }

    /// Returns the holder to match, if set.
    #[must_use]
    pub const fn holder(&self) -> Option<ProcessId> {
        self.process
    }

    /// Returns the equality conditions, which an index can serve.
    pub fn equalities(&self) -> impl Iterator<Item = (&Label, &Value)> {
        self.conditions.iter().filter_map(|(field, condition)| {
            if let Condition::Is(value) = condition {
                Some((field, value))
            } else {
                None
            }
        })
    }

    /// Returns the result limit, if set.
    #[must_use]
    pub const fn most(&self) -> Option<usize> {
        self.limit
    }
}

impl Condition {
    fn holds(&self, actual: Option<&Value>) -> bool {
        let Some(actual) = actual else {
            return *self == Self::Absent;
        };
        match self {
            Self::Is(expected) => equals_or_contains(actual, expected),
            Self::Present => true,
            Self::Absent => false,
            Self::Less(bound) => same_kind(actual, bound) && actual < bound,
            Self::Greater(bound) => same_kind(actual, bound) && actual > bound,
            Self::NoneOf(values) => !values.iter().any(|value| equals_or_contains(actual, value)),
        }
    }
}

fn equals_or_contains(actual: &Value, expected: &Value) -> bool {
    actual == expected || matches!(actual, Value::List(list) if list.contains(expected))
}

fn same_kind(one: &Value, other: &Value) -> bool {
    std::mem::discriminant(one) == std::mem::discriminant(other)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::tests::mock_host::entry;

    #[test]
    fn query_matches_only_if_all_conditions_hold() {
        let metadata = Metadata::new()
            .with("tier", 2)
            .with("roles", vec!["a", "b"]);
        let entry = entry("workers/1", metadata);
        let matching = [
            Query::all(),
            Query::all().prefix("workers/"),
            Query::all().name("workers/1"),
            Query::all().is("tier", 2).is("roles", "b"),
            Query::all().field("tier", Condition::Less(3.into())),
            Query::all().field("tier", Condition::Greater(1.into())),
            Query::all().field("size", Condition::Absent),
            Query::all().field("roles", Condition::NoneOf(vec!["c".into()])),
            Query::all().held_by(entry.process),
        ];
        let failing = [
            Query::all().prefix("worker/"),
            Query::all().name("workers/*"),
            Query::all().is("tier", 2).is("roles", "c"),
            Query::all().is("tier", "2"),
            Query::all().field("tier", Condition::Less("3".into())),
            Query::all().field("size", Condition::Present),
            Query::all().field("size", Condition::NoneOf(vec![1.into()])),
            Query::all().field("roles", Condition::NoneOf(vec!["a".into()])),
        ];
        for query in matching {
            assert!(query.matches(&entry), "{query:?}");
        }
        for query in failing {
            assert!(!query.matches(&entry), "{query:?}");
        }
    }
}
