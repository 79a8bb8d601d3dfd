//! The last records of the children whose end a caller awaits. Performs no I/O.
//!
//! A host writes a loss to the record before it deletes that. A caller that reads the record could
//! miss the time in between, but the watch delivers both changes.

use std::collections::BTreeMap;

use super::placement::Hosts;
use super::record::StoredRecord;
use crate::store::Revision;
use crate::types::Key;

/// The deletion of a record.
struct Removal {
    /// The revision of the record's creation.
    created: Revision,
    /// The number of the last start that has lost work.
    lost_start: Option<u64>,
}

/// Identifies one request.
pub(super) type Ticket = (Key, u64);

#[derive(Default)]
pub(super) struct Removals {
    /// The deletions since each request began. Its timeout bounds them.
    requests: BTreeMap<Ticket, Vec<Removal>>,
    issued: u64,
}

impl Removals {
    /// Begins to keep the deletions of a child's record.
    pub(super) fn open(&mut self, child: &Key) -> Ticket {
        self.issued += 1;
        let ticket = (child.clone(), self.issued);
        self.requests.insert(ticket.clone(), Vec::new());
        ticket
    }

    pub(super) fn close(&mut self, ticket: &Ticket) {
        self.requests.remove(ticket);
    }

    /// Records the deletion of a record, given its last version and the hosts at that time.
    pub(super) fn record(&mut self, child: &Key, last: &StoredRecord, hosts: &Hosts) {
        let record = &last.record;
        let has_lost_host = record.owner.is_some_and(|owner| !hosts.is_alive(owner));
        let lost_start = if has_lost_host {
            Some(record.starts)
        } else {
            record.extension.lost_start
        };
        let tickets = (child.clone(), 0)..=(child.clone(), u64::MAX);
        for (_, removals) in self.requests.range_mut(tickets) {
            removals.push(Removal {
                created: last.created,
                lost_start,
            });
        }
    }

    /// Returns `true` if a record was deleted after this start, or a later one, had lost work.
    pub(super) fn has_lost(&self, ticket: &Ticket, since: &StoredRecord) -> bool {
        let (created, start) = since.start();
        let mut removals = self.requests[ticket].iter();
        removals.any(|removal| removal.created == created && removal.lost_start >= Some(start))
    }
}
