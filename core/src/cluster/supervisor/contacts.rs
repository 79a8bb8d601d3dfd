//! The other hosts to which a host has no link. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::runtime::{NodeId, Timestamp};

pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The least time without a link after which a host reports another as unreachable.
const UNREACHABLE_MIN: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct Contacts {
    /// The time of the next call to [`check`](Self::check).
    pub(super) check_at: Timestamp,
    /// The last time at which each other host had a link to this one.
    linked_at: BTreeMap<NodeId, Timestamp>,
    /// Whether the last check found other unreachable hosts than those that are published.
    has_change: bool,
}

impl Contacts {
    /// Updates the hosts that are published as `unreachable`, given whether each has a link now.
    pub(super) fn check(
        &mut self,
        now: Timestamp,
        session_ttl: Duration,
        links: impl Iterator<Item = (NodeId, bool)>,
        unreachable: &mut BTreeSet<NodeId>,
    ) {
        let before = std::mem::take(&mut self.linked_at);
        for (node, is_linked) in links {
            let last = before.get(&node).filter(|_| !is_linked);
            self.linked_at.insert(node, last.copied().unwrap_or(now));
        }
        let limit = session_ttl.max(UNREACHABLE_MIN);
        let silent = self.linked_at.iter().filter(|(_, at)| now >= **at + limit);
        let silent = silent.map(|(node, _)| *node).collect();
        // A partition ends several links, but not at the same instant. Publishing only the first
        // could isolate the host at its other end, so a change waits for the next check.
        if self.has_change {
            self.has_change = false;
            *unreachable = silent;
        } else {
            self.has_change = *unreachable != silent;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_that_end_one_check_apart_are_published_together() {
        let mut contacts = Contacts::default();
        let mut unreachable = BTreeSet::new();
        for check in 0..10_u32 {
            let now = Timestamp::ZERO + CHECK_INTERVAL * check;
            let links = [(NodeId(2), check < 1), (NodeId(3), check < 2)];
            contacts.check(now, UNREACHABLE_MIN, links.into_iter(), &mut unreachable);
            assert_ne!(unreachable.len(), 1, "check {check}");
        }
        assert_eq!(unreachable.len(), 2);
    }
}
