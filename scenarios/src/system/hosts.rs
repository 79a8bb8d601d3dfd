//! The leases under which a host may have left its children without a handover.

use std::collections::{BTreeMap, BTreeSet};

use steadfast::event::SessionEvent;
use steadfast::membership::Member;
use steadfast::store::LeaseId;

use super::disturbances::Cause;
use super::oracle::Case;

#[derive(Default)]
pub(super) struct Hosts {
    open: BTreeMap<LeaseId, Member>,
    /// The leases that a crash or a disturbance has ended. A node may see that much later, as when it
    /// starts.
    interrupted: BTreeSet<LeaseId>,
}

/// Returns whether more than a planned stop affects a node or its store.
fn is_disturbed(host: Member, case: &Case<'_>) -> bool {
    let exposure = case.disturbances.current();
    exposure.affects_store_of(host.node, Cause::Restart)
}

impl Hosts {
    pub(super) fn observe(&mut self, on: Member, event: &SessionEvent, case: &Case<'_>) {
        if let SessionEvent::Opened { session, .. } = event {
            self.open.insert(*session, on);
        } else if let SessionEvent::Ended { session, .. } = event {
            self.open.remove(session);
            let is_disturbed = is_disturbed(on, case);
            self.interrupted.extend(is_disturbed.then_some(*session));
        }
    }

    pub(super) fn crashed(&mut self, member: Member) {
        let leases = self.open.extract_if(.., |_, holder| *holder == member);
        self.interrupted.extend(leases.map(|(lease, _)| lease));
    }

    /// Returns whether the incident of a lost host has a cause. The host itself may not have noticed.
    pub(super) fn may_be_lost(&self, lease: LeaseId, case: &Case<'_>) -> bool {
        let holder = self.open.get(&lease);
        self.interrupted.contains(&lease) || holder.is_some_and(|host| is_disturbed(*host, case))
    }
}
