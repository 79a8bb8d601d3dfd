//! Checks that a guarded resource rejects stale fencing tokens.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use steadfast::Label;
use steadfast::event::{CoordinationEvent, ElectionEvent, LockEvent};

use super::input::Input;
use crate::check::framework::{Checker, Findings, checker_metadata, invariants};
use crate::trace::Record;

invariants! {
    STALE_TOKEN_REJECTED = "the_past_is_refused": "a resource rejects stale fencing tokens";
}

/// An access to a guarded resource, noted by a workload: `used NAME with TOKEN`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Use<'a> {
    /// The name of the resource.
    pub name: &'a str,
    /// The fencing token presented with the access.
    pub token: u64,
}

impl fmt::Display for Use<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "used {} with {}", self.name, self.token)
    }
}

impl<'a> Use<'a> {
    /// Parses a note. Returns `None` if it is of another kind.
    #[must_use]
    pub fn of(note: &'a str) -> Option<Self> {
        let (name, token) = note.strip_prefix("used ")?.rsplit_once(" with ")?;
        let token = token.parse().ok()?;
        Some(Self { name, token })
    }
}

/// Checks that a stale holder never accesses a resource. Holds under any clock or node
/// fault, although a paused holder, or one with a slow clock, may not know that it is
/// stale.
///
/// | invariant | violated when | stored key |
/// |---|---|---|
/// | a resource rejects stale fencing tokens | a resource is accessed with a lower token than before | `the_past_is_refused` |
///
/// Memory is bounded by one token per name.
#[derive(Debug, Default)]
pub struct Fencing {
    highest: BTreeMap<String, u64>,
    /// The names that have been granted, if only those are checked.
    granted: Option<BTreeSet<Label>>,
}

impl Fencing {
    /// Creates the checker.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            highest: BTreeMap::new(),
            granted: None,
        }
    }

    /// Creates a checker for resources that are named after a lock or an election, so that
    /// an unrelated note is not taken for a [`Use`].
    pub(crate) const fn of_granted_names() -> Self {
        Self {
            highest: BTreeMap::new(),
            granted: Some(BTreeSet::new()),
        }
    }
}

impl Checker for Fencing {
    checker_metadata!(name: "fencing", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        if let Some(Input::Event(
            _,
            CoordinationEvent::Lock(LockEvent::Granted { lock: name, .. })
            | CoordinationEvent::Election(ElectionEvent::Elected { election: name, .. }),
        )) = Input::from_record(record)
            && let Some(granted) = &mut self.granted
        {
            granted.insert(name.clone());
        }
        let is_checked = |used: &Use<'_>| {
            self.granted
                .as_ref()
                .is_none_or(|granted| granted.contains(used.name))
        };
        let Some(used) = record.note().and_then(Use::of).filter(is_checked) else {
            return;
        };
        let highest = self.highest.entry(used.name.to_owned()).or_default();
        if used.token < *highest {
            let detail = format!("{used}, after {highest}");
            findings.violated(STALE_TOKEN_REJECTED, detail);
        }
        *highest = used.token.max(*highest);
    }
}
