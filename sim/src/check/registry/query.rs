//! An independent model of registry queries.

use serde::{Deserialize, Serialize};
use steadfast::Label;
use steadfast::process::ProcessId;
use steadfast::registry::{Condition, Metadata, MetadataValue, RegistryKey};

/// A registry query with its documented semantics. It is reimplemented here so that the
/// checker does not depend on the code under test.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Asked {
    /// Matches only this name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<Label>,
    /// Matches only names with this prefix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<Label>,
    /// Matches only the registrations of this process.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process: Option<ProcessId>,
    /// Matches only if each metadata field satisfies its condition.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fields: Vec<(Label, Condition)>,
    /// Maximum number of results, taken in name order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<usize>,
}

impl Asked {
    /// Returns whether a key passes the name and prefix filters.
    #[must_use]
    pub fn covers(&self, key: &RegistryKey) -> bool {
        let name: &str = &key.name;
        let prefix = self.prefix.as_deref().unwrap_or("");
        self.name.as_deref().is_none_or(|wanted| wanted == name)
            && name.as_bytes().starts_with(prefix.as_bytes())
    }

    /// Returns whether a registration matches the query, ignoring the limit.
    #[must_use]
    pub fn means(&self, key: &RegistryKey, process: ProcessId, metadata: &Metadata) -> bool {
        self.covers(key)
            && self.process.is_none_or(|wanted| wanted == process)
            && self
                .fields
                .iter()
                .all(|(field, condition)| satisfies(condition, metadata.get(field)))
    }
}

/// Evaluates a condition. An absent field satisfies only `Absent`. Values are comparable
/// only within their type, and a list also matches each of its elements.
fn satisfies(condition: &Condition, actual: Option<&MetadataValue>) -> bool {
    let same = |actual: &MetadataValue, wanted: &MetadataValue| {
        actual == wanted || matches!(actual, MetadataValue::List(items) if items.contains(wanted))
    };
    match (condition, actual) {
        (Condition::Absent, actual) => actual.is_none(),
        (_, None) => false,
        (Condition::Present, Some(_)) => true,
        (Condition::Is(wanted), Some(actual)) => same(actual, wanted),
        (Condition::NoneOf(values), Some(actual)) => {
            values.iter().all(|wanted| !same(actual, wanted))
        }
        (Condition::Less(bound), Some(actual)) => is_less(actual, bound),
        (Condition::Greater(bound), Some(actual)) => is_less(bound, actual),
    }
}

fn is_less(one: &MetadataValue, other: &MetadataValue) -> bool {
    match (one, other) {
        (MetadataValue::Bool(one), MetadataValue::Bool(other)) => !one & other,
        (MetadataValue::Int(one), MetadataValue::Int(other)) => one < other,
        (MetadataValue::Text(one), MetadataValue::Text(other)) => one.as_bytes() < other.as_bytes(),
        _ => false,
    }
}
