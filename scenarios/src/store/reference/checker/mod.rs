//! Checks every store response against a reference model.
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other calls and responses do not refer to the history"
)]

mod attribution;
mod long_reads;
mod retention;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use steadfast::store::Limits;
use steadfast_sim::__private::is_disruptive;
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::trace::{FaultEvent, Record, TraceEvent};

use self::attribution::{Attribution, Cause};
use self::retention::{Gap, Retention};
use super::call::{
    AMPLE_LIMIT, Call, Change, Keys, Note, Rejection, Response, Revision, StepResult, WatchEvent,
};
use super::leases::Leases;
use super::state::{Rows, apply, by_key, bytes, find, is_valid_call};
use super::wording::verdict;
use crate::common::{checker_metadata, invariants, listed};

invariants! {
    MATCHES_MODEL = "an_answer_follows_from_the_state":
        "a response matches the model at its revision";
    NOT_STALE = "nobody_sees_the_past": "no response is stale";
    REVISION_HAS_CAUSE = "every_change_was_asked_for":
        "every revision results from one call or a lease's end";
    WATCHES_AGREE = "watches_agree": "all watches report the same changes for a revision";
    WATCH_IS_EXACT = "a_watch_misses_nothing": "a watch delivers exactly the changes to its keys";
    LIMITS_ENFORCED = "limits_hold": "size limits are enforced exactly";
    LEASE_LASTS_TTL = "leases_last": "a lease exists for exactly its TTL";
    HISTORY_READABLE = "history_is_kept": "exactly the uncompacted revisions are readable";
    AVAILABLE = "a_healthy_store_answers": "the store is available in the absence of faults";
}

/// The note that the workload records when it stops a store process to force a restart.
pub(crate) const RESTARTS: &str = "the store is restarted";

/// A time or duration in the trace, in nanoseconds.
type Nanos = u64;

/// Maximum delay between the acknowledgement of a revision and its delivery to a watch.
const WATCH_DELAY_MAX: Nanos = 8_000_000_000;

/// The result that a client receives if the store did not retain its response.
const FORGOTTEN: &str = "Unknown(Forgotten)";

/// The revision of an empty store.
const FIRST: Revision = 1;

/// The start of a call.
struct Invocation {
    request: Call,
    /// The time of invocation.
    at: Nanos,
    /// The highest revision returned to any client before the invocation.
    newest: Revision,
    /// The last compaction acknowledged before the invocation.
    compacted: Revision,
}

/// The calls that are in flight or indeterminate, by name.
type OpenCalls = BTreeMap<String, Invocation>;

/// A call that has returned.
struct Completed {
    invocation: Invocation,
    response: Response,
    /// The time of the response.
    at: Nanos,
}

/// The changes of a revision.
struct Reported {
    changes: Vec<Change>,
    /// The time at which a watch first reported them.
    at: Nanos,
}

/// The history of the store, according to the watches on all keys.
#[derive(Default)]
struct Revisions {
    reported: BTreeMap<Revision, Reported>,
    /// The full state at each revision, without gaps since the last resync.
    states: BTreeMap<Revision, Rows>,
}

impl Revisions {
    /// Returns the newest revision whose state is known, or `None` before the first watch event.
    fn known(&self) -> Option<Revision> {
        self.states.keys().next_back().copied()
    }

    /// Returns whether the checks of a revision need no further watch events.
    fn is_known(&self, revision: Revision) -> bool {
        revision < FIRST || Some(revision) <= self.known()
    }

    /// Returns the state to which the changes of a revision apply, if it is known.
    fn before(&self, revision: Revision) -> Option<&Rows> {
        self.states.get(&revision.checked_sub(1)?)
    }

    /// Returns the reported changes of a range of revisions.
    fn changes(&self, range: RangeInclusive<Revision>) -> impl Iterator<Item = &Change> {
        self.reported
            .range(range)
            .flat_map(|(_, reported)| &reported.changes)
    }
}

/// Checks the calls that store clients record against a reference model: a map from keys to
/// rows.
///
/// | invariant | violated when |
/// |---|---|
/// | `an_answer_follows_from_the_state` | the result of a read or transaction differs from the model's at the revision in the response, or a response or watch reports a change at revision 0 or 1 |
/// | `nobody_sees_the_past` | a response is older than one that any client received before the request |
/// | `every_change_was_asked_for` | a revision is explained neither by a call that may have been applied nor by the end of a lease; each call creates at most one revision |
/// | `watches_agree` | two watches report different changes for one revision, or changes that do not follow from the previous state |
/// | `a_watch_misses_nothing` | a watch skips a revision that changes its keys, or reports other changes |
/// | `limits_hold` | a request that exceeds a limit is applied, or one within all limits is rejected |
/// | `leases_last` | a lease expires early, has a TTL other than the requested one, or exists after its end |
/// | `history_is_kept` | a compacted revision can be read or watched, or a retained one is rejected as compacted |
/// | `a_healthy_store_answers` | a call is unavailable or indeterminate before any fault has occurred |
///
/// Memory use is bounded by the number of revisions in the run.
#[derive(Default)]
pub(crate) struct StoreResponses {
    limits: Option<Limits>,
    revisions: Revisions,
    /// The highest revision in any response or watch event.
    newest: Revision,
    open: OpenCalls,
    /// The calls to check once the revision in their response is known, by that revision and name.
    waiting: BTreeMap<Revision, BTreeMap<String, Completed>>,
    /// The events to check once all revisions up to their own are known.
    watch_events: Vec<WatchEvent>,
    retention: Retention,
    attribution: Attribution,
    leases: Leases,
    /// The time of the first acknowledged change. Before it, the store may have had no leader.
    available_at: Option<Nanos>,
    /// Whether a disruptive fault or a forced restart has occurred.
    has_faults: bool,
}

fn without_before(changes: &[Change]) -> Vec<Change> {
    changes.iter().map(Change::without_before).collect()
}

/// Returns the revision that a response refers to.
const fn revision_of(response: &Response) -> Option<Revision> {
    match response {
        Response::Found(found) => Some(found.revision),
        Response::Changed { revision, .. }
        | Response::Granted { revision, .. }
        | Response::Revoked(revision) => Some(*revision),
        _ => None,
    }
}

fn has_changed(done: &[StepResult]) -> bool {
    done.iter().any(|done| match done {
        StepResult::Put(_) => true,
        StepResult::Deleted(count) => *count > 0,
        StepResult::Read(_) => false,
    })
}

/// Checks that a change follows the empty store. An earlier revision has no previous state, so the
/// comparisons with the model would skip it.
fn check_change_revision(reporter: &str, revision: Revision, findings: &mut Findings) {
    if revision <= FIRST {
        let detail =
            format!("{reporter} reported a change at r{revision}, expected one after r{FIRST}");
        findings.violated(MATCHES_MODEL, detail);
    }
}

impl StoreResponses {
    /// The name of the checker.
    pub(crate) const NAME: &str = "store_answers";

    fn on_invoke(&mut self, call: String, request: Call, now: Nanos) {
        match request {
            Call::Compact(revision) => {
                self.retention.requested = self.retention.requested.max(revision);
            }
            Call::Revoke(lease) => self.leases.revoke(lease),
            _ => {}
        }
        let invocation = Invocation {
            request,
            at: now,
            newest: self.newest,
            compacted: self.retention.acknowledged,
        };
        self.open.insert(call, invocation);
    }

    fn on_response(
        &mut self,
        call: String,
        response: Response,
        now: Nanos,
        findings: &mut Findings,
    ) {
        let Some(invocation) = self.open.remove(&call) else {
            return;
        };
        let Some(limits) = self.limits.clone() else {
            return;
        };
        let is_invalid = matches!(response, Response::Rejected(Rejection::Invalid(_)));
        if is_valid_call(&invocation.request, &limits) == Some(is_invalid)
            && !self.is_refused_long_read(&invocation, &response, &limits)
        {
            let detail = format!("{call} ({}) {}", invocation.request, verdict(&response));
            findings.violated(LIMITS_ENFORCED, detail);
        }
        let may_forget = limits.sessions_max.min(limits.session_answers_max) < AMPLE_LIMIT;
        if let Response::Unavailable(reason) | Response::Unknown(reason) = &response
            && self.available_at.is_some()
            && !self.has_faults
            && !(may_forget && reason == FORGOTTEN)
        {
            findings.violated(AVAILABLE, format!("{call}: {reason}"));
        }
        if let Response::Unknown(_) = response {
            self.open.insert(call, invocation);
            return;
        }
        self.check_lease(&invocation, &response, now, &limits, findings);
        self.retention
            .check_response(&invocation, &response, now, findings);
        let Some(revision) = revision_of(&response) else {
            return;
        };
        let changed = matches!(&response, Response::Changed { done, .. } if has_changed(done));
        let local = matches!(&invocation.request, Call::Read(search) if search.local);
        let min = invocation.newest + u64::from(changed);
        if revision < min && !local {
            let detail = format!(
                "{call} returned revision {revision} after revision {} was observed",
                invocation.newest
            );
            findings.violated(NOT_STALE, detail);
        }
        self.newest = self.newest.max(revision);
        if changed {
            check_change_revision(&call, revision, findings);
            self.available_at.get_or_insert(now);
            let cause = Cause {
                call: call.clone(),
                invoked_at: invocation.at,
            };
            self.attribution.add(revision, cause, findings);
        }
        let completed = Completed {
            invocation,
            response,
            at: now,
        };
        let calls = self.waiting.entry(revision).or_default();
        calls.insert(call, completed);
        self.check_waiting(findings);
    }

    fn check_lease(
        &mut self,
        invocation: &Invocation,
        response: &Response,
        now: Nanos,
        limits: &Limits,
        findings: &mut Findings,
    ) {
        let mut uncertain = 0;
        for other in self.open.values() {
            if let Call::Grant { lease, ttl_ms } = &other.request {
                uncertain += 1;
                if let Some(lease) = lease {
                    let ttl_ms = (*ttl_ms).max(limits.lease_ttl_min.as_millis() as u64);
                    self.leases.may_be_granted(*lease, ttl_ms);
                }
            }
        }
        let times = (invocation.at, now);
        let mismatch = match &invocation.request {
            Call::Grant { lease, ttl_ms } => {
                let wanted = (*lease, *ttl_ms);
                self.leases
                    .granted(wanted, response, times, uncertain, limits)
            }
            Call::Renew(lease) | Call::Revoke(lease) | Call::Lease(lease) => {
                let changes = matches!(invocation.request, Call::Revoke(_));
                self.leases.check_response(*lease, response, times, changes)
            }
            Call::Leases | Call::Change(_) => {
                if let Response::Leases(listed) = response {
                    self.leases.listed(listed, times, uncertain == 0)
                } else if let Response::Rejected(Rejection::NoLease(lease)) = response {
                    self.leases.check_response(*lease, response, times, true)
                } else {
                    None
                }
            }
            Call::Read(_) | Call::Compact(_) | Call::Watch(..) => None,
        };
        // An in-flight revocation may end a lease that was granted after the revocation was
        // requested.
        for other in self.open.values() {
            if let Call::Revoke(lease) = other.request {
                self.leases.revoke(lease);
            }
        }
        if let Some(mismatch) = mismatch {
            findings.violated(LEASE_LASTS_TTL, mismatch);
        }
    }

    /// Checks the pending responses whose revisions are now known.
    fn check_waiting(&mut self, findings: &mut Findings) {
        while let Some(entry) = self.waiting.first_entry()
            && self.revisions.is_known(*entry.key())
        {
            let (revision, calls) = entry.remove_entry();
            for (call, completed) in &calls {
                self.check_response(revision, call, completed, findings);
            }
        }
        let ready = self
            .watch_events
            .extract_if(.., |event| self.revisions.is_known(event.revision));
        for event in Vec::from_iter(ready) {
            self.check_watch_event(&event, findings);
        }
    }

    fn check_response(
        &self,
        revision: Revision,
        call: &str,
        completed: &Completed,
        findings: &mut Findings,
    ) {
        if self.limits.is_none() {
            return;
        }
        let invocation = &completed.invocation;
        match (&invocation.request, &completed.response) {
            (Call::Read(search), Response::Found(found)) => {
                let at = search.at.unwrap_or(revision);
                let oldest = self.retention.oldest_at(revision);
                if oldest.is_some_and(|oldest| at < oldest) {
                    let detail = format!("{call} reads {at} at {revision}, which is compacted");
                    findings.violated(HISTORY_READABLE, detail);
                }
                let nothing = Rows::new();
                let rows = self.revisions.states.get(&at);
                let rows = rows.or((at < FIRST).then_some(&nothing));
                let expected = rows.map(|rows| find(rows, search, revision));
                if let Some(expected) = expected.filter(|expected| expected != found) {
                    let detail = format!(
                        "{call} ({}) returned {found}\nexpected {expected}",
                        invocation.request
                    );
                    findings.violated(MATCHES_MODEL, detail);
                }
            }
            (
                Call::Change(transaction),
                Response::Changed {
                    succeeded, done, ..
                },
            ) => {
                let changed = has_changed(done);
                let before = if changed {
                    self.revisions.before(revision)
                } else {
                    self.revisions.states.get(&revision)
                };
                let Some(rows) = before else { return };
                let expected = apply(rows, transaction, revision);
                let success = expected.succeeded;
                if *succeeded != success || *done != expected.done {
                    let found = listed(done);
                    let wanted = listed(&expected.done);
                    let detail = format!(
                        "{call} ({}) returned {succeeded}: {found}\nexpected {success}: {wanted}",
                        invocation.request
                    );
                    findings.violated(MATCHES_MODEL, detail);
                }
                if changed
                    && let Some(Reported { changes, .. }) = self.revisions.reported.get(&revision)
                    && without_before(changes) != without_before(&expected.changes)
                {
                    let detail =
                        format!("{call} ({}) made {}", invocation.request, listed(changes));
                    findings.violated(REVISION_HAS_CAUSE, detail);
                }
                self.check_puts(call, rows, &expected.changes, invocation, findings);
            }
            _ => {}
        }
    }

    /// Checks that a transaction's puts respect the size limit and use no dead lease.
    fn check_puts(
        &self,
        call: &str,
        rows: &Rows,
        changes: &[Change],
        invocation: &Invocation,
        findings: &mut Findings,
    ) {
        let max = self
            .limits
            .as_ref()
            .map_or(usize::MAX, |limits| limits.bytes_max);
        // The deletions of a transaction do not make room for its puts.
        let mut grown = rows.clone();
        for change in changes {
            let Change::Put { row, .. } = change else {
                continue;
            };
            grown.insert(row.key.clone(), row.clone());
            if let Some(lease) = row.lease
                && self.leases.was_gone(lease, invocation.at)
            {
                let detail =
                    format!("{call} attached a key to lease {lease}, which had already ended");
                findings.violated(LEASE_LASTS_TTL, detail);
            }
        }
        let size = bytes(&grown);
        if size > max && size > bytes(rows) {
            let detail = format!("{call} grew the store to {size} bytes, limit is {max}");
            findings.violated(LIMITS_ENFORCED, detail);
        }
    }

    fn check_watch_event(&self, event: &WatchEvent, findings: &mut Findings) {
        let WatchEvent {
            keys,
            from,
            revision,
            changes,
        } = event;
        let inside = |changes: &[Change]| -> Vec<Change> {
            let inside = changes.iter().filter(|change| keys.contains(change.key()));
            inside.cloned().collect()
        };
        // A faulty watch can deliver a revision before `from`, and a reversed range would panic.
        let since = self.revisions.reported.range(from..);
        let mut since = since.map(|(at, reported)| (at, &reported.changes));
        let first = since.find(|(_, reported)| !inside(reported).is_empty());
        let is_valid = first.is_some_and(|(first, reported)| {
            first == revision && without_before(&inside(reported)) == without_before(changes)
        });
        // Revisions before a resync are unknown.
        if !is_valid && self.revisions.states.contains_key(from) {
            let first = first.map(|(at, reported)| format!("r{at}: {}", listed(reported)));
            let detail = format!(
                "the first change to {keys} since r{from} is {}\nbut the watch reported \
                 r{revision}: {}",
                listed(first),
                listed(changes)
            );
            findings.violated(WATCH_IS_EXACT, detail);
        }
    }

    fn on_watch_event(&mut self, event: WatchEvent, now: Nanos, findings: &mut Findings) {
        self.newest = self.newest.max(event.revision);
        let revision = event.revision;
        let changes = &event.changes;
        check_change_revision("a watch", revision, findings);
        if event.keys == Keys::Prefix(String::new()) {
            if revision != event.from {
                let detail = format!(
                    "a watch reported revision {revision}, expected {}",
                    event.from
                );
                findings.violated(WATCH_IS_EXACT, detail);
            }
            let entry = self.revisions.reported.entry(revision);
            let Reported { changes: first, .. } = entry.or_insert_with(|| Reported {
                changes: changes.clone(),
                at: now,
            });
            if without_before(first) != without_before(changes) {
                let (first, changes) = (listed(first), listed(changes));
                let detail = format!("r{revision} was reported both as {first} and as {changes}");
                findings.violated(WATCHES_AGREE, detail);
            }
        }
        for change in changes {
            // The previous value is omitted only if it was compacted.
            let missing = change.before().is_none();
            let old = self.revisions.before(revision);
            if let Some(old) = old.and_then(|rows| rows.get(change.key())) {
                if missing {
                    self.retention.claim(revision, now);
                } else if change.before() != Some(old) {
                    let detail = format!(
                        "{change} in r{revision} replaces {}, not {old}",
                        listed(change.before())
                    );
                    findings.violated(WATCHES_AGREE, detail);
                }
            }
        }
        self.watch_events.push(event);
        self.advance(now, findings);
        self.check_waiting(findings);
    }

    /// Applies the known changes up to the first gap.
    fn advance(&mut self, now: Nanos, findings: &mut Findings) {
        if self.revisions.states.is_empty() {
            self.revisions.states.insert(FIRST, Rows::new());
        }
        while let Some((known, before)) = self.revisions.states.last_key_value()
            && let Some(Reported { changes, .. }) = self.revisions.reported.get(&(known + 1))
        {
            let revision = known + 1;
            let mut rows = before.clone();
            for change in changes {
                let old = rows.remove(change.key());
                let is_valid = match change {
                    Change::Put { row, .. } => {
                        let (created, version) = old
                            .as_ref()
                            .map_or((revision, 1), |old| (old.created, old.version + 1));
                        rows.insert(row.key.clone(), row.clone());
                        (row.created, row.changed, row.version) == (created, revision, version)
                    }
                    Change::Deleted { .. } => old.is_some(),
                };
                if !is_valid {
                    let detail = format!("{change} in r{revision} does not follow {}", listed(old));
                    findings.violated(WATCHES_AGREE, detail);
                }
            }
            self.attribution
                .detect_lease_end(revision, before, changes, &self.leases, now);
            self.revisions.states.insert(revision, rows);
            if let Some(limits) = &self.limits {
                self.retention.update(revision, &self.revisions, limits);
            }
        }
    }
}

impl Checker for StoreResponses {
    checker_metadata!(name: Self::NAME, reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        let now = record.time;
        if let TraceEvent::Fault(FaultEvent::Fired { fault, .. }) = record.event {
            self.has_faults |= is_disruptive(fault);
        }
        self.has_faults |= record.note() == Some(RESTARTS);
        let Some(note) = findings.fact(record) else {
            return;
        };
        match note {
            Note::Limits(limits) => self.limits = Some(limits),
            Note::Invoked { call, request } => self.on_invoke(call, request, now),
            Note::Returned { call, response } => {
                self.on_response(call, response, now, findings);
            }
            Note::Watched(event) => self.on_watch_event(event, now, findings),
            Note::Resynced { revision, rows } if !self.revisions.is_known(revision) => {
                let known = self.revisions.known();
                self.retention.gaps.push(Gap {
                    next: revision + 1,
                    since: known.and_then(|known| self.attribution.time_before_successors(known)),
                });
                self.revisions.states.insert(revision, by_key(rows));
                self.advance(now, findings);
            }
            Note::Lapsed(lease)
                if !self.has_faults && self.leases.must_last(lease, self.available_at) =>
            {
                let detail = format!("lease {lease} expired although it was being renewed");
                findings.violated(LEASE_LASTS_TTL, detail);
            }
            Note::Resynced { .. } | Note::Lapsed(_) => {}
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        if self.limits.is_some() {
            self.attribution
                .finish(&self.revisions, &self.open, findings);
        }
        let reports = self.revisions.reported.values();
        if let Some(last) = reports.map(|reported| reported.at).max()
            && let Some((revision, calls)) = self.waiting.first_key_value()
            && let Some((call, completed)) = calls.first_key_value()
            && completed.at + WATCH_DELAY_MAX < last
        {
            let detail = format!("{call} returned revision {revision}, but no watch reported it");
            findings.violated(WATCH_IS_EXACT, detail);
        }
        self.retention.finish(findings);
    }
}
