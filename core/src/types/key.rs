//! Registry keys: a name within a scope.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::label::Label;

/// Whether the names of a scope are held by one process or by many.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Keys {
    /// A name has at most one holder.
    Unique,
    /// A name is a group: any number of processes join it, each any number of times.
    Duplicate,
}

impl fmt::Display for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unique => "unique",
            Self::Duplicate => "duplicate",
        })
    }
}

/// A name inside a scope. Displayed as `agents:planner`.
///
/// Equal names in different scopes are unrelated. No character is special, except that a
/// name cannot end with [`Key::SEPARATOR`], so a prefix that ends with it is never itself a
/// name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Key {
    /// The scope.
    pub scope: Label,
    /// The name.
    pub name: Label,
}

impl Key {
    /// The character that can end a prefix but not a name.
    pub const SEPARATOR: char = '/';

    /// The maximum length of a scope or name, in bytes.
    pub const LEN_MAX: usize = 512;

    /// Creates a key without validating it.
    pub fn new(scope: impl Into<Label>, name: impl Into<Label>) -> Self {
        Self {
            scope: scope.into(),
            name: name.into(),
        }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.scope, self.name)
    }
}
