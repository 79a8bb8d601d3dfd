//! Checks that each revision results from one call or from the end of a lease.

use std::collections::{BTreeMap, BTreeSet};

use steadfast_sim::check::Findings;

use super::{
    LEASE_LASTS_TTL, Nanos, OpenCalls, REVISION_HAS_CAUSE, Reported, Revisions, without_before,
};
use crate::common::listed;
use crate::store::reference::call::{Call, Change, Revision, Step};
use crate::store::reference::leases::Leases;
use crate::store::reference::state::{Rows, apply};

/// A call whose response states that it has created a revision.
pub(super) struct Cause {
    pub(super) call: String,
    pub(super) invoked_at: Nanos,
}

/// The known causes of a store's revisions.
#[derive(Default)]
pub(super) struct Attribution {
    causes: BTreeMap<Revision, Cause>,
    /// The revisions that delete exactly the keys of a lease that may have ended.
    lease_ends: BTreeSet<Revision>,
    /// The revisions that delete exactly the keys of a lease that must still exist.
    early_lease_ends: BTreeSet<Revision>,
}

impl Attribution {
    /// Records the cause of a revision, and checks that it has no other.
    pub(super) fn add(&mut self, revision: Revision, cause: Cause, findings: &mut Findings) {
        let call = cause.call.clone();
        if let Some(other) = self.causes.insert(revision, cause) {
            let detail = format!("{call} and {} both created revision {revision}", other.call);
            findings.violated(REVISION_HAS_CAUSE, detail);
        }
    }

    /// Returns a time before all revisions that follow `known`, if there is a record of one.
    pub(super) fn time_before_successors(&self, known: Revision) -> Option<Nanos> {
        let (_, cause) = self.causes.range(..=known).next_back()?;
        Some(cause.invoked_at)
    }

    /// Records whether a revision deletes exactly the keys of one lease.
    pub(super) fn detect_lease_end(
        &mut self,
        revision: Revision,
        before: &Rows,
        changes: &[Change],
        leases: &Leases,
        now: Nanos,
    ) {
        let first = changes.first();
        let Some(lease) = first.and_then(|first| before.get(first.key())?.lease) else {
            return;
        };
        let of_lease = before.values().filter(|row| row.lease == Some(lease));
        let expected = of_lease.map(|row| Change::Deleted {
            key: row.key.clone(),
            before: None,
        });
        if !expected.eq(without_before(changes)) {
            return;
        }
        if leases.is_alive(lease, now) {
            self.early_lease_ends.insert(revision);
        } else {
            self.lease_ends.insert(revision);
        }
    }

    /// Attributes each unexplained revision to an indeterminate call, or reports a violation.
    pub(super) fn finish(&self, revisions: &Revisions, open: &OpenCalls, findings: &mut Findings) {
        let mut matching = Matching::default();
        for (&revision, Reported { changes, at }) in &revisions.reported {
            let is_explained =
                self.causes.contains_key(&revision) || self.lease_ends.contains(&revision);
            let Some(before) = revisions.before(revision).filter(|_| !is_explained) else {
                continue;
            };
            let candidates = open.iter().filter(|(_, invocation)| {
                let Call::Change(transaction) = &invocation.request else {
                    return false;
                };
                let done = apply(before, transaction, revision);
                invocation.at <= *at && without_before(&done.changes) == without_before(changes)
            });
            if matching.add(candidates.map(|(call, _)| call.as_str()).collect()) {
                continue;
            }
            let made = listed(changes);
            if self.early_lease_ends.contains(&revision) {
                let detail = format!("a lease ended early in revision {revision}: {made}");
                findings.violated(LEASE_LASTS_TTL, detail);
            } else {
                let writers = self.describe_writers(revision, revisions, open);
                let detail = format!("no request explains revision {revision}: {made}\n{writers}");
                findings.violated(REVISION_HAS_CAUSE, detail);
            }
        }
    }

    /// Lists the calls that may have caused a reported revision by mistake: the previous write to its
    /// keys, and the indeterminate ones.
    fn describe_writers(
        &self,
        revision: Revision,
        revisions: &Revisions,
        open: &OpenCalls,
    ) -> String {
        let changes = &revisions.reported[&revision].changes;
        let writes = |step: &Step| {
            changes.iter().any(|change| match step {
                Step::Put { key, .. } => key == change.key(),
                Step::Delete(keys) => keys.contains(change.key()),
                Step::Read(_) => false,
            })
        };
        let open = open.iter().filter(|(_, invocation)| {
            matches!(&invocation.request, Call::Change(change) if change.steps().any(writes))
        });
        let open = open.map(|(call, invocation)| format!("{call} ({})", invocation.request));
        let has_key = |earlier: &Change| changes.iter().any(|change| change.key() == earlier.key());
        let mut earlier = revisions.reported.range(..revision);
        let last = earlier.rfind(|(_, reported)| reported.changes.iter().any(has_key));
        let last = last.map(|(at, reported)| {
            let call = listed(self.causes.get(at).map(|cause| &cause.call));
            format!("r{at} by {call}: {}", listed(&reported.changes))
        });
        format!(
            "previous write to its keys: {}\nindeterminate writes to them: {}",
            listed(last),
            listed(open)
        )
    }
}

/// An assignment of a different call to each revision. Several calls can explain the same
/// deletion, so an earlier choice may have to be revised.
#[derive(Default)]
struct Matching<'a> {
    /// The calls that could have created each revision.
    candidates: Vec<Vec<&'a str>>,
    /// The revision of each assigned call, as an index into `candidates`.
    assigned: BTreeMap<&'a str, usize>,
}

impl<'a> Matching<'a> {
    /// Adds a revision. Returns `false` if no assignment explains it and the earlier ones.
    fn add(&mut self, candidates: Vec<&'a str>) -> bool {
        self.candidates.push(candidates);
        self.assign(self.candidates.len() - 1, &mut BTreeSet::new())
    }

    /// Searches for an augmenting path.
    fn assign(&mut self, revision: usize, visited: &mut BTreeSet<&'a str>) -> bool {
        for call in self.candidates[revision].clone() {
            let other = self.assigned.get(call).copied();
            if visited.insert(call) && other.is_none_or(|other| self.assign(other, visited)) {
                self.assigned.insert(call, revision);
                return true;
            }
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::Matching;

    #[test]
    fn earlier_choice_is_revised_but_no_call_is_used_twice() {
        let mut matching = Matching::default();
        assert!(matching.add(vec!["a", "b"]));
        assert!(matching.add(vec!["a"]));
        assert!(!matching.add(vec!["a", "b"]));
    }
}
