//! The messages to a subscriber.

use crate::label::Label;
use crate::registry::change::Change;
use crate::registry::entry::Entry;
use crate::registry::query::Query;

/// The registrations that match one filter of a subscription.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Snapshot {
    /// The scope of the filter.
    pub scope: Label,
    /// The query of the filter.
    pub query: Query,
    /// The registrations, sorted by name, process and revision.
    pub entries: Vec<Entry>,
}

/// A message to a subscriber.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notice {
    /// The registrations that match a filter when it is added. Every later change follows,
    /// and none already reflected in the snapshot is repeated.
    Snapshot(Snapshot),
    /// A non-empty, ordered batch of changes. Each change is delivered once, even if it
    /// matches several filters.
    ///
    /// An update is delivered if the entry matches a filter before or after it. Treat an
    /// update whose entry stops matching as a removal.
    Changes(Vec<Change>),
    /// The subscriber lagged and its queue was dropped. The snapshot supersedes all earlier
    /// notices for its filter. One is delivered for each filter of the subscription.
    Resync {
        /// The current matches of the filter.
        snapshot: Snapshot,
        /// Number of missed batches. Reported with the first snapshot, and 0 for the other
        /// filters.
        missed: u64,
    },
}
