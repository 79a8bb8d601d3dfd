//! Checks that a store keeps exactly the revisions that no compaction or history limit has dropped.

use std::collections::BTreeMap;

use steadfast::store::Limits;
use steadfast_sim::check::Findings;

use super::{FIRST, HISTORY_READABLE, Invocation, Nanos, Revisions};
use crate::store::reference::call::{Call, Change, Rejection, Response, Revision, Row};
use crate::store::reference::state::len;
use crate::store::reference::wording::verdict;

/// A store's report that the revisions before `oldest` are compacted.
struct Claim {
    oldest: Revision,
    at: Nanos,
}

/// The changes that a resync has skipped. Their sizes are unknown, so the history limits may have
/// dropped any revision before `next`.
pub(super) struct Gap {
    /// The first revision after them.
    pub(super) next: Revision,
    /// A time before all of them, if one is known.
    pub(super) since: Option<Nanos>,
}

/// The revisions that a store may have dropped, and those that it has reported as dropped.
#[derive(Default)]
pub(super) struct Retention {
    /// The highest revision at which a compaction was requested.
    pub(super) requested: Revision,
    /// The highest revision at which a compaction was acknowledged.
    pub(super) acknowledged: Revision,
    pub(super) gaps: Vec<Gap>,
    /// The oldest revision that the history limits retain, by current revision. It is `None` if they
    /// retain all.
    kept: BTreeMap<Revision, Option<Revision>>,
    claims: Vec<Claim>,
}

impl Retention {
    /// Records a report that the revisions before `oldest` are compacted.
    pub(super) fn claim(&mut self, oldest: Revision, at: Nanos) {
        self.claims.push(Claim { oldest, at });
    }

    /// Returns the oldest revision that the history limits retain at `current`, if they drop any.
    pub(super) fn oldest_at(&self, current: Revision) -> Option<Revision> {
        *self.kept.get(&current)?
    }

    /// Checks responses that concern compacted or future revisions.
    pub(super) fn check_response(
        &mut self,
        invocation: &Invocation,
        response: &Response,
        now: Nanos,
        findings: &mut Findings,
    ) {
        let wanted = match &invocation.request {
            Call::Read(search) => search.at,
            Call::Compact(revision) | Call::Watch(_, revision) => Some(*revision),
            _ => None,
        };
        let Some(wanted) = wanted else { return };
        let compacts = matches!(invocation.request, Call::Compact(_));
        let local = matches!(&invocation.request, Call::Read(search) if search.local);
        let is_valid = match response {
            Response::Rejected(Rejection::Compacted { requested, oldest }) => {
                self.claim(*oldest, now);
                *requested == wanted && (wanted < *oldest || (compacts && wanted == *oldest))
            }
            Response::Rejected(Rejection::Future { requested, newest }) => {
                *requested == wanted && wanted > *newest && (local || *newest >= invocation.newest)
            }
            Response::Compacted => {
                self.acknowledged = self.acknowledged.max(wanted);
                wanted > invocation.compacted
            }
            Response::Watching(from) => *from >= wanted && wanted >= invocation.compacted,
            Response::Found(found) => {
                wanted <= found.revision && (local || wanted >= invocation.compacted)
            }
            _ => true,
        };
        if !is_valid {
            let detail = format!("`{}` {}", invocation.request, verdict(response));
            findings.violated(HISTORY_READABLE, detail);
        }
    }

    /// Applies the history limits to `newest`, whose state has just become known.
    pub(super) fn update(&mut self, newest: Revision, revisions: &Revisions, limits: &Limits) {
        let is_full = |first: Revision| {
            revisions.changes(first..=newest).count() > limits.history_len_max
                || limits.history_bytes_max < usize::MAX
                    && old_bytes(revisions, first, newest) > limits.history_bytes_max
        };
        let mut first = self.oldest_at(newest - 1).unwrap_or(FIRST + 1);
        while first < newest && is_full(first) {
            first += 1;
        }
        self.kept
            .insert(newest, (first > FIRST + 1).then_some(first));
    }

    /// Checks that a compaction or a history limit explains each claim.
    pub(super) fn finish(&self, findings: &mut Findings) {
        let kept = self.kept.values().next_back().copied().flatten();
        let allowed = kept.map_or(self.requested, |kept| kept.max(self.requested));
        let is_explained = |claim: &Claim| {
            let covers = |gap: &Gap| {
                claim.oldest <= gap.next && gap.since.is_none_or(|since| since <= claim.at)
            };
            claim.oldest <= allowed || self.gaps.iter().any(covers)
        };
        if let Some(Claim { oldest, .. }) = self.claims.iter().find(|claim| !is_explained(claim)) {
            let detail = format!(
                "revisions before {oldest} were compacted, but compaction was allowed only \
                 before {allowed}"
            );
            findings.violated(HISTORY_READABLE, detail);
        }
    }
}

/// Returns the size of the replaced and deleted versions that the revisions `first..=newest` retain.
fn old_bytes(revisions: &Revisions, first: Revision, newest: Revision) -> usize {
    let current = &revisions.states[&newest];
    let size_if_old = |row: &Row| match current.get(&row.key) {
        Some(latest) if latest.changed == row.changed => 0,
        _ => len(&row.key) + len(&row.value),
    };
    let state = revisions.states.get(&first);
    let rows = state.into_iter().flat_map(BTreeMap::values);
    let earlier = rows.filter(|row| row.changed < first).map(size_if_old);
    let later = revisions
        .changes(first..=newest)
        .map(|change| match change {
            Change::Put { row, .. } => size_if_old(row),
            Change::Deleted { key, .. } => len(key),
        });
    earlier.chain(later).sum()
}
