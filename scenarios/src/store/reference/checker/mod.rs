//! Checks every store response against a reference model.
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other calls and responses do not refer to the history"
)]

use std::collections::{BTreeMap, BTreeSet};

use steadfast::store::Limits;
use steadfast_sim::__private::is_disruptive;
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::trace::{FaultEvent, Record, TraceEvent};

use super::call::{
    AMPLE_LIMIT, Call, Change, Keys, Note, Rejection, Response, Step, StepResult, WatchEvent,
};
use super::leases::Leases;
use super::state::{Rows, apply, bytes, find, is_valid_call};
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

/// Maximum delay between the acknowledgement of a revision and its delivery to a watch, in
/// nanoseconds.
const WATCH_DELAY_MAX: u64 = 8_000_000_000;

/// The result that a client receives if the store did not retain its response.
const FORGOTTEN: &str = "Unknown(Forgotten)";

/// The revision of an empty store.
const FIRST: u64 = 1;

/// A call that is in flight or indeterminate.
#[derive(Debug, Clone)]
struct Invocation {
    request: Call,
    /// The time of invocation.
    at: u64,
    /// The highest revision returned to any client before the invocation.
    newest: u64,
    /// The last compaction acknowledged before the invocation.
    compacted: u64,
}

/// Checks the calls that store clients record against a reference model: a map from keys to
/// rows.
///
/// | invariant | violated when |
/// |---|---|
/// | `an_answer_follows_from_the_state` | the result of a read or transaction differs from the model's at the revision in the response |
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
    /// The changes of each revision, and the time at which a watch first reported them.
    reported: BTreeMap<u64, (Vec<Change>, u64)>,
    /// The full state at each revision, without gaps since the last resync.
    rows: BTreeMap<u64, Rows>,
    known: u64,
    /// The oldest revision that the history limits retain, by current revision.
    kept: BTreeMap<u64, u64>,
    newest: u64,
    /// The highest requested and the highest acknowledged compaction revision.
    compaction_requested: u64,
    compacted: u64,
    /// The revisions that the store reported as its oldest, and when.
    oldest_reported: Vec<(u64, u64)>,
    /// For each resync that skipped changes, the next revision and a time before all of them. Their
    /// sizes are unknown, so the history limits may have dropped anything older since then.
    gaps: Vec<(u64, u64)>,
    /// The invocation time of the call that created each revision, where known.
    invoked_at: BTreeMap<u64, u64>,
    open: BTreeMap<String, Invocation>,
    waiting: BTreeMap<(u64, String), (Invocation, Response, u64)>,
    /// The events to check once all revisions up to their own are known.
    watch_events: Vec<WatchEvent>,
    /// The call that created each revision, where known.
    causes: BTreeMap<u64, String>,
    /// The revisions that may be the end of a lease, and whether that end would be
    /// premature.
    lease_ends: BTreeMap<u64, bool>,
    leases: Leases,
    /// The time of the first acknowledged change. Before it, the store may have had no leader.
    available_at: Option<u64>,
    has_faults: bool,
}

fn without_before(changes: &[Change]) -> Vec<Change> {
    let changes = changes.iter().cloned();
    let bare = changes.map(|change| match change {
        Change::Put { row, .. } => Change::Put { row, before: None },
        Change::Deleted { key, .. } => Change::Deleted { key, before: None },
    });
    bare.collect()
}

/// Returns the revision that a response refers to.
const fn revision_of(response: &Response) -> Option<u64> {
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

impl StoreResponses {
    /// The name of the checker.
    pub(crate) const NAME: &str = "store_answers";

    fn on_invoke(&mut self, call: String, request: Call, now: u64) {
        match request {
            Call::Compact(revision) => {
                self.compaction_requested = self.compaction_requested.max(revision);
            }
            Call::Revoke(lease) => self.leases.revoke(lease),
            _ => {}
        }
        let invocation = Invocation {
            request,
            at: now,
            newest: self.newest,
            compacted: self.compacted,
        };
        self.open.insert(call, invocation);
    }

    fn on_response(&mut self, call: String, response: Response, now: u64, findings: &mut Findings) {
        let Some(invocation) = self.open.remove(&call) else {
            return;
        };
        let Some(limits) = self.limits.clone() else {
            return;
        };
        let is_invalid = matches!(response, Response::Rejected(Rejection::Invalid(_)));
        if is_valid_call(&invocation.request, &limits)
            .is_some_and(|is_valid| is_valid == is_invalid)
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
        self.check_history(&invocation, &response, now, findings);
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
        if changed {
            self.available_at.get_or_insert(now);
            self.invoked_at.insert(revision, invocation.at);
        }
        self.newest = self.newest.max(revision);
        if changed && let Some(other) = self.causes.insert(revision, call.clone()) {
            let detail = format!("{call} and {other} both created revision {revision}");
            findings.violated(REVISION_HAS_CAUSE, detail);
        }
        self.waiting
            .insert((revision, call), (invocation, response, now));
        self.check_waiting(findings);
    }

    fn check_lease(
        &mut self,
        invocation: &Invocation,
        response: &Response,
        now: u64,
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

    /// Checks responses that concern compacted or future revisions.
    fn check_history(
        &mut self,
        invocation: &Invocation,
        response: &Response,
        now: u64,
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
                self.oldest_reported.push((*oldest, now));
                *requested == wanted && (wanted < *oldest || (compacts && wanted == *oldest))
            }
            Response::Rejected(Rejection::Future { requested, newest }) => {
                *requested == wanted && wanted > *newest && (local || *newest >= invocation.newest)
            }
            Response::Compacted => {
                self.compacted = self.compacted.max(wanted);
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

    /// Checks the pending responses whose revisions are now known.
    fn check_waiting(&mut self, findings: &mut Findings) {
        while let Some(entry) = self.waiting.first_entry()
            && entry.key().0 <= self.known
        {
            let ((revision, call), (invocation, response, _)) = entry.remove_entry();
            self.check_response(revision, &call, &invocation, &response, findings);
        }
        let ready = self
            .watch_events
            .extract_if(.., |event| event.revision <= self.known);
        for event in Vec::from_iter(ready) {
            self.check_watch_event(&event, findings);
        }
    }

    fn check_response(
        &self,
        revision: u64,
        call: &str,
        invocation: &Invocation,
        response: &Response,
        findings: &mut Findings,
    ) {
        let Some(limits) = &self.limits else { return };
        match (&invocation.request, response) {
            (Call::Read(search), Response::Found(found)) => {
                let at = search.at.unwrap_or(revision);
                if self.kept.get(&revision).is_some_and(|oldest| at < *oldest) {
                    let detail = format!("{call} reads {at} at {revision}, which is compacted");
                    findings.violated(HISTORY_READABLE, detail);
                }
                let nothing = Rows::new();
                let rows = self.rows.get(&at).or((at < FIRST).then_some(&nothing));
                let expected = rows.map(|rows| find(rows, search, revision, limits));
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
                let before = revision.saturating_sub(has_changed(done).into());
                let Some(rows) = self.rows.get(&before) else {
                    return;
                };
                let expected = apply(rows, transaction, revision, limits);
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
                let reported = self.reported.get(&revision).filter(|_| before < revision);
                let same = |(reported, _): &(Vec<Change>, u64)| {
                    without_before(reported) == without_before(&expected.changes)
                };
                if let Some((changes, _)) = reported.filter(|reported| !same(reported)) {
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
        let mut since = self.reported.range(from..);
        let first = since.find(|(_, (changes, _))| !inside(changes).is_empty());
        let is_valid = first.is_some_and(|(first, (reported, _))| {
            first == revision && without_before(&inside(reported)) == without_before(changes)
        });
        // Revisions before a resync are unknown.
        if !is_valid && self.rows.contains_key(from) {
            let first = first.map(|(at, (changes, _))| format!("r{at}: {}", listed(changes)));
            let detail = format!(
                "the first change to {keys} since r{from} is {}\nbut the watch reported \
                 r{revision}: {}",
                listed(first),
                listed(changes)
            );
            findings.violated(WATCH_IS_EXACT, detail);
        }
    }

    fn on_watch_event(&mut self, event: WatchEvent, now: u64, findings: &mut Findings) {
        self.newest = self.newest.max(event.revision);
        let revision = event.revision;
        let changes = &event.changes;
        if event.keys == Keys::Prefix(String::new()) {
            if revision != event.from {
                let detail = format!(
                    "a watch reported revision {revision}, expected {}",
                    event.from
                );
                findings.violated(WATCH_IS_EXACT, detail);
            }
            let known = self.reported.entry(revision);
            let (first, _) = known.or_insert_with(|| (changes.clone(), now));
            if without_before(first) != without_before(changes) {
                let (first, changes) = (listed(first), listed(changes));
                let detail = format!("r{revision} was reported both as {first} and as {changes}");
                findings.violated(WATCHES_AGREE, detail);
            }
        }
        for change in changes {
            // The previous value is omitted only if it was compacted.
            let missing = change.before().is_none();
            let old = self.rows.get(&revision.saturating_sub(1));
            if let Some(old) = old.and_then(|rows| rows.get(change.key())) {
                if missing {
                    self.oldest_reported.push((revision, now));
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
    fn advance(&mut self, now: u64, findings: &mut Findings) {
        if self.known == 0 {
            self.rows.insert(FIRST, Rows::new());
            self.known = FIRST;
        }
        while let Some((changes, _)) = self.reported.get(&(self.known + 1)) {
            let revision = self.known + 1;
            let mut rows = self.rows.get(&self.known).cloned().unwrap_or_default();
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
            self.detect_lease_end(revision, now);
            self.rows.insert(revision, rows);
            self.known = revision;
            self.update_retention();
        }
    }

    /// Records whether a revision deletes exactly the keys of one lease.
    fn detect_lease_end(&mut self, revision: u64, now: u64) {
        let Some(before) = self.rows.get(&self.known) else {
            return;
        };
        let changes = &self.reported[&revision].0;
        let lease = changes
            .first()
            .and_then(|first| before.get(first.key())?.lease);
        let Some(lease) = lease else { return };
        let of_lease = before.values().filter(|row| row.lease == Some(lease));
        let expected = of_lease.map(|row| Change::Deleted {
            key: row.key.clone(),
            before: None,
        });
        if expected.collect::<Vec<_>>() == without_before(changes) {
            let early = self.leases.is_alive(lease, now);
            self.lease_ends.insert(revision, early);
        }
    }

    /// Computes the oldest revision that the history limits retain.
    fn update_retention(&mut self) {
        let Some(limits) = &self.limits else { return };
        let newest = self.known;
        let before = self.kept.get(&(newest - 1)).copied().unwrap_or(0);
        let mut first = before.max(FIRST + 1);
        let len = |first: u64| -> usize {
            let changes = self.reported.range(first..=newest);
            changes.map(|(_, (changes, _))| changes.len()).sum()
        };
        let is_full = |first| {
            len(first) > limits.history_len_max
                || limits.history_bytes_max < usize::MAX
                    && self.old_bytes(first) > limits.history_bytes_max
        };
        while first < newest && is_full(first) {
            first += 1;
        }
        let kept = if first > FIRST + 1 { first } else { 0 };
        self.kept.insert(newest, kept);
    }

    /// Returns the size of the replaced and deleted versions that are retained from
    /// revision `first` on.
    fn old_bytes(&self, first: u64) -> usize {
        let now = &self.rows[&self.known];
        let is_old =
            |key: &str, changed: u64| now.get(key).is_none_or(|row| row.changed != changed);
        let size = |key: &str, value: &str| key.chars().count() + value.chars().count();
        let shown = self
            .rows
            .get(&first)
            .into_iter()
            .flat_map(|rows| rows.values());
        let shown = shown
            .filter(|row| row.changed < first && is_old(&row.key, row.changed))
            .map(|row| size(&row.key, &row.value));
        let since = self.reported.range(first..=self.known);
        let since = since
            .flat_map(|(_, (changes, _))| changes)
            .map(|change| match change {
                Change::Put { row, .. } if is_old(&row.key, row.changed) => {
                    size(&row.key, &row.value)
                }
                Change::Put { .. } => 0,
                Change::Deleted { key, .. } => size(key, ""),
            });
        shown.sum::<usize>() + since.sum::<usize>()
    }

    /// Attributes each unexplained revision to an indeterminate call, or reports a
    /// violation.
    fn find_causes(&self, findings: &mut Findings) {
        let Some(limits) = self.limits.clone() else {
            return;
        };
        let mut matching = Matching::default();
        for (revision, (changes, at)) in &self.reported {
            let is_explained =
                self.causes.contains_key(revision) || self.lease_ends.get(revision) == Some(&false);
            let before = self.rows.get(&revision.saturating_sub(1));
            let Some(before) = before.filter(|_| !is_explained) else {
                continue;
            };
            let candidates = self.open.iter().filter(|(_, invocation)| {
                let Call::Change(transaction) = &invocation.request else {
                    return false;
                };
                let done = apply(before, transaction, *revision, &limits);
                invocation.at <= *at && without_before(&done.changes) == without_before(changes)
            });
            if matching.add(candidates.map(|(call, _)| call.as_str()).collect()) {
                continue;
            }
            let made = listed(changes);
            if self.lease_ends.contains_key(revision) {
                let detail = format!("a lease ended early in revision {revision}: {made}");
                findings.violated(LEASE_LASTS_TTL, detail);
            } else {
                let writers = self.describe_writers(*revision, changes);
                let detail = format!("no request explains revision {revision}: {made}\n{writers}");
                findings.violated(REVISION_HAS_CAUSE, detail);
            }
        }
    }

    /// Lists the calls that may have caused the `changes` of a revision by mistake: the previous
    /// write to their keys, and the indeterminate ones.
    fn describe_writers(&self, revision: u64, changes: &[Change]) -> String {
        let writes = |step: &Step| {
            changes.iter().any(|change| match step {
                Step::Put { key, .. } => key == change.key(),
                Step::Delete(keys) => keys.contains(change.key()),
                Step::Read(_) => false,
            })
        };
        let open = self.open.iter().filter(|(_, invocation)| {
            matches!(&invocation.request, Call::Change(change) if change.steps().any(writes))
        });
        let open = open.map(|(call, invocation)| format!("{call} ({})", invocation.request));
        let has_key = |earlier: &Change| changes.iter().any(|change| change.key() == earlier.key());
        let last = self
            .reported
            .range(..revision)
            .rfind(|(_, (earlier, _))| earlier.iter().any(has_key));
        let last = last.map(|(at, (earlier, _))| {
            format!(
                "r{at} by {}: {}",
                listed(self.causes.get(at)),
                listed(earlier)
            )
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
            Note::Resynced { revision, rows } if revision > self.known => {
                let rows = rows.into_iter().map(|row| (row.key.clone(), row));
                self.rows.insert(revision, rows.collect());
                let mut calls = self.invoked_at.iter().rev();
                let earlier = calls.find(|(created, _)| **created <= self.known);
                self.gaps
                    .push((revision + 1, earlier.map_or(0, |(_, at)| *at)));
                self.known = revision;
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
        self.find_causes(findings);
        let last = self.reported.values().map(|(_, at)| *at).max().unwrap_or(0);
        let unreported = self.waiting.iter().next();
        if let Some(((revision, call), (_, _, at))) = unreported
            && at + WATCH_DELAY_MAX < last
        {
            let detail = format!("{call} created revision {revision}, but no watch reported it");
            findings.violated(WATCH_IS_EXACT, detail);
        }
        let kept = self.kept.values().next_back().copied().unwrap_or(0);
        let oldest = self.compaction_requested.max(kept);
        let is_premature = |&&(reported, at): &&(u64, u64)| {
            let mut gaps = self.gaps.iter();
            reported > oldest && !gaps.any(|&(next, since)| reported <= next && since <= at)
        };
        if let Some((reported, _)) = self.oldest_reported.iter().find(is_premature) {
            let detail = format!(
                "revisions before {reported} were compacted, but compaction was allowed only \
                 before {oldest}"
            );
            findings.violated(HISTORY_READABLE, detail);
        }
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
