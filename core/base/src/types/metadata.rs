//! Metadata attached to registrations.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::label::Label;

/// The value of a metadata field. Different variants are never equal, and are ordered by
/// declaration.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Value {
    /// An explicit null, as opposed to an absent field.
    Null,
    /// A boolean.
    Bool(bool),
    /// An integer.
    Int(i64),
    /// A string.
    Text(Label),
    /// A list. An index covers each of its elements.
    List(Vec<Self>),
}

impl Value {
    /// Returns the approximate size in bytes, which counts against
    /// [`Metadata::WEIGHT_MAX`].
    fn weight(&self) -> usize {
        match self {
            Self::Null | Self::Bool(_) => 1,
            Self::Int(_) => 8,
            Self::Text(text) => 8 + text.len(),
            Self::List(list) => 8 + list.iter().map(Self::weight).sum::<usize>(),
        }
    }
}

#[doc(hidden)]
impl Value {
    /// Returns the number of nested lists.
    pub fn depth(&self) -> usize {
        match self {
            Self::Null | Self::Bool(_) | Self::Int(_) | Self::Text(_) => 0,
            Self::List(list) => 1 + list.iter().map(Self::depth).max().unwrap_or(0),
        }
    }
}

impl From<bool> for Value {
    fn from(value: bool) -> Self {
        Self::Bool(value)
    }
}

impl From<i64> for Value {
    fn from(value: i64) -> Self {
        Self::Int(value)
    }
}

impl From<&str> for Value {
    fn from(value: &str) -> Self {
        Self::Text(value.into())
    }
}

impl From<&String> for Value {
    fn from(text: &String) -> Self {
        text.as_str().into()
    }
}

impl From<String> for Value {
    fn from(value: String) -> Self {
        Self::Text(value.into())
    }
}

impl<T: Into<Self>> From<Vec<T>> for Value {
    fn from(values: Vec<T>) -> Self {
        Self::List(values.into_iter().map(Into::into).collect())
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::Bool(value) => value.fmt(f),
            Self::Int(value) => value.fmt(f),
            Self::Text(value) => fmt::Debug::fmt(value, f),
            Self::List(list) => {
                f.write_str("[")?;
                for (index, value) in list.iter().enumerate() {
                    f.write_str(if index == 0 { "" } else { ", " })?;
                    value.fmt(f)?;
                }
                f.write_str("]")
            }
        }
    }
}

/// An immutable map of fields to values, ordered by field name. Cheap to clone. An empty
/// map does not allocate.
///
/// An update replaces the whole map. Fields are never merged with previous ones.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Metadata(
    // `None` if there are no fields, and never an empty map. A shared empty map would cause
    // contention on its reference count.
    Option<Arc<BTreeMap<Label, Value>>>,
);

static EMPTY: BTreeMap<Label, Value> = BTreeMap::new();

impl Metadata {
    /// The maximum approximate size of one registration's metadata, in bytes.
    pub const WEIGHT_MAX: usize = 16 * 1024;

    /// The maximum nesting depth of lists.
    pub const DEPTH_MAX: usize = 8;

    /// Creates empty metadata.
    #[must_use]
    pub const fn new() -> Self {
        Self(None)
    }

    fn fields(&self) -> &BTreeMap<Label, Value> {
        self.0.as_deref().unwrap_or(&EMPTY)
    }

    /// Returns the metadata with `field` set to `value`.
    #[must_use]
    pub fn with(mut self, field: impl Into<Label>, value: impl Into<Value>) -> Self {
        let fields = self.0.get_or_insert_default();
        Arc::make_mut(fields).insert(field.into(), value.into());
        self
    }

    /// Returns the metadata with `field` removed.
    #[must_use]
    pub fn without(mut self, field: &str) -> Self {
        if let Some(fields) = &mut self.0
            && fields.contains_key(field)
        {
            Arc::make_mut(fields).remove(field);
        }
        self.0.take_if(|fields| fields.is_empty());
        self
    }

    /// Returns the value of a field, or `None` if it is absent.
    #[must_use]
    pub fn get(&self, field: &str) -> Option<&Value> {
        self.fields().get(field)
    }

    /// Iterates over the fields in name order.
    pub fn iter(&self) -> impl Iterator<Item = (&Label, &Value)> {
        self.fields().iter()
    }

    /// Returns the number of fields.
    #[must_use]
    pub fn len(&self) -> usize {
        self.fields().len()
    }

    /// Returns `true` if there are no fields.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Returns the approximate size in bytes.
    #[must_use]
    pub fn weight(&self) -> usize {
        let fields = self.fields().iter();
        fields
            .map(|(field, value)| field.len() + value.weight())
            .sum()
    }
}

impl Default for Metadata {
    fn default() -> Self {
        Self::new()
    }
}

impl<F: Into<Label>, V: Into<Value>> FromIterator<(F, V)> for Metadata {
    fn from_iter<I: IntoIterator<Item = (F, V)>>(fields: I) -> Self {
        let fields = fields.into_iter();
        let map: BTreeMap<_, _> = fields
            .map(|(field, value)| (field.into(), value.into()))
            .collect();
        Self::from(map)
    }
}

impl From<BTreeMap<Label, Value>> for Metadata {
    fn from(fields: BTreeMap<Label, Value>) -> Self {
        Self((!fields.is_empty()).then(|| Arc::new(fields)))
    }
}

impl Serialize for Metadata {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.fields().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Metadata {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        BTreeMap::deserialize(deserializer).map(Self::from)
    }
}

impl fmt::Display for Metadata {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("{")?;
        for (index, (field, value)) in self.fields().iter().enumerate() {
            f.write_str(if index == 0 { "" } else { ", " })?;
            write!(f, "{field}: {value}")?;
        }
        f.write_str("}")
    }
}

impl fmt::Debug for Metadata {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn absent_field_differs_from_a_null_field() {
        let metadata = Metadata::new().with("known", Value::Null);
        assert_eq!(metadata.get("known"), Some(&Value::Null));
        assert_eq!(metadata.get("unknown"), None);
        let none = metadata.without("known");
        assert!(none.is_empty());
        assert_eq!(none, Metadata::new());
    }

    #[test]
    fn display_lists_fields_in_name_order() {
        let metadata = Metadata::new()
            .with("tier", 2)
            .with("roles", vec!["a", "b"]);
        assert_eq!(metadata.to_string(), r#"{roles: ["a", "b"], tier: 2}"#);
    }
}
