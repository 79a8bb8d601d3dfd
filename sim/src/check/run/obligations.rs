//! The ledger of what a workload is owed, and by when.

use std::collections::BTreeMap;
use std::fmt;
use std::mem::take;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast_base::event::{Event, ProcessEvent};
use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;
use steadfast_base::types::ProcessId;

use crate::check::framework::{ClockTolerance, Deadlines, Findings, SLACK, invariants};
use crate::record::Subject;
use crate::trace::{NodeEvent, Record, TraceEvent};

invariants! {
    FULFILLED = "every obligation is fulfilled in time";
}

/// The stored name of the checker.
pub(super) const NAME: &str = "obligations";

/// The longest time limit, because the run waits for it.
const LIMIT_MAX: Duration = Duration::from_secs(24 * 3_600);

/// The time without a change of the ledger after which no request is assumed to be on its way.
const QUIET: Duration = Duration::from_secs(2);

/// Something that must happen in a run, such as the delivery of an acknowledged message.
///
/// Record it with [`SimRuntime::owe`](crate::SimRuntime::owe) or [`World::owe`](crate::World::owe)
/// where the request is made, and call `fulfill` with the same text where it happens, on any node.
/// The text must identify one request. A `fulfill` settles all open obligations with its text. The
/// first may also precede the `owe`. A request that is recorded again later must be fulfilled again.
///
/// After the workload and `settle`, the run gets an *idle phase* until no obligation is open, and none
/// has been recorded or fulfilled for two seconds. The faults heal, and the nodes keep running. Crashed
/// ones start again if an open obligation has no limit. The run fails unless each obligation is
/// fulfilled within its [limit](Self::within), or else within
/// [`Limits::liveness`](crate::Limits::liveness).
///
/// If the nodes keep recording obligations, the phase waits only for those of its first `liveness`
/// period. Otherwise a test is inconclusive if one is recorded too late to be checked. The closure of an
/// [`endless`](crate::Test::endless) test is dropped before the phase, so it must not be the one to
/// fulfill an obligation.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
///
/// use steadfast_sim::SimRuntime;
/// use steadfast_sim::check::Obligation;
///
/// /// Called by a client once the server has accepted a job.
/// fn accepted(job: u64) {
///     if let Some(runtime) = SimRuntime::current() {
///         runtime.owe(Obligation::new(format!("job {job} is done")));
///     }
/// }
///
/// /// Called by the worker that has finished it.
/// fn done(job: u64) {
///     if let Some(runtime) = SimRuntime::current() {
///         runtime.fulfill(format!("job {job} is done"));
///     }
/// }
///
/// steadfast_sim::test("jobs").seeds(0..3).run(async |world| {
///     accepted(1);
///     world.sleep(Duration::from_secs(1)).await;
///     done(1);
///     Ok(())
/// });
/// ```
#[derive(Debug, Clone)]
#[must_use = "an obligation has no effect until it is passed to `owe`"]
pub struct Obligation {
    what: Label,
    limit: Option<Duration>,
    pub(crate) debtor: Option<Debtor>,
}

/// The party whose end releases it from an obligation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Debtor {
    Node(NodeId),
    Process(ProcessId),
}

impl Debtor {
    const fn node(self) -> NodeId {
        match self {
            Self::Node(node) | Self::Process(ProcessId { node, .. }) => node,
        }
    }
}

impl Obligation {
    /// Creates an obligation that no fault cancels, and that is due in the idle phase.
    pub fn new(what: impl Into<Label>) -> Self {
        Self {
            what: what.into(),
            limit: None,
            debtor: None,
        }
    }

    /// Makes it due after `limit` plus 50 ms, even under faults. The limit is at most a day.
    ///
    /// The time counts on the clock of the node that an `unless_` method names, or else on that of
    /// the recording node. It is extended while that node is paused or slowed. If an open obligation
    /// is recorded again, both limits apply.
    pub fn within(mut self, limit: Duration) -> Self {
        self.limit = Some(limit.min(LIMIT_MAX));
        self
    }

    /// Cancels it if the node is down, or once it crashes or stops. Replaces an earlier condition.
    pub const fn unless_node_ends(mut self, node: NodeId) -> Self {
        self.debtor = Some(Debtor::Node(node));
        self
    }

    /// Cancels it once the process has exited, or its node has crashed. Without a call of `fulfill`,
    /// the obligation is therefore that the process exits. Replaces an earlier condition.
    pub const fn unless_process_exits(mut self, process: ProcessId) -> Self {
        self.debtor = Some(Debtor::Process(process));
        self
    }
}

/// A fact that changes the ledger.
#[derive(Clone)]
pub(crate) enum LedgerEntry {
    Owed(Obligation),
    Fulfilled(Label),
}

impl fmt::Display for LedgerEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Owed(Obligation { what, limit, .. }) => match limit {
                Some(limit) => write!(f, "owed within {limit:?}: {what}"),
                None => write!(f, "owed: {what}"),
            },
            Self::Fulfilled(what) => write!(f, "fulfilled: {what}"),
        }
    }
}

/// The text of an obligation and the index of its record, since it may be recorded with other terms.
type Id = (Label, u64);

struct Open {
    obligation: Obligation,
    since: u64,
    /// The node on whose clock its limit counts, or `None` for the world's.
    clock: Option<NodeId>,
}

/// The start of the idle phase, and the time that it allows an obligation without a limit.
#[derive(Clone, Copy)]
struct Idle {
    since: u64,
    limit: Duration,
}

/// The numbers of obligations in a run.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct ObligationCounts {
    pub(crate) recorded: usize,
    /// Those whose debtor has ended.
    pub(crate) cancelled: usize,
    /// Those that were not recorded, because it had already ended.
    pub(crate) void: usize,
}

pub(crate) struct Ledger {
    open: BTreeMap<Id, Open>,
    /// Each text that was fulfilled, and whether its first obligation has yet to be recorded.
    fulfilled: BTreeMap<Label, bool>,
    /// The time of the last entry.
    changed_at: Option<u64>,
    /// The earliest times at which obligations can be overdue. Of equal ones, the oldest is first.
    deadlines: Deadlines<(u64, Label)>,
    counts: ObligationCounts,
    clocks: ClockTolerance,
    idle: Option<Idle>,
}

fn after(time: u64, duration: Duration) -> u64 {
    time.saturating_add(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX))
}

impl Ledger {
    pub(crate) const fn new() -> Self {
        Self {
            open: BTreeMap::new(),
            fulfilled: BTreeMap::new(),
            changed_at: None,
            deadlines: Deadlines::new(),
            counts: ObligationCounts {
                recorded: 0,
                cancelled: 0,
                void: 0,
            },
            clocks: ClockTolerance::new(),
            idle: None,
        }
    }

    pub(crate) fn observe(&mut self, record: &Record, findings: &mut Findings) {
        self.clocks.observe(record);
        // A late fulfilment must not hide the missed deadline.
        self.check(record.index, record.time, findings);
        if let TraceEvent::Core(Event::Process(ProcessEvent::Exited { process, .. })) = record.event
        {
            self.cancel(|debtor| debtor == Debtor::Process(process));
        } else if let TraceEvent::Node(NodeEvent::Crashed { .. } | NodeEvent::Stopped { .. }) =
            record.event
        {
            self.cancel(|debtor| Some(debtor.node()) == record.node);
        } else if let Some(entry) = findings.fact(record) {
            self.enter(entry, record);
        }
    }

    /// Counts an obligation whose debtor had ended before it was recorded.
    pub(crate) const fn count_void(&mut self) {
        self.counts.void += 1;
    }

    fn cancel(&mut self, has_ended: impl Fn(Debtor) -> bool) {
        let before = self.open.len();
        (self.open).retain(|_, open| !open.obligation.debtor.is_some_and(&has_ended));
        self.counts.cancelled += before - self.open.len();
    }

    fn enter(&mut self, entry: LedgerEntry, record: &Record) {
        self.changed_at = Some(record.time);
        match entry {
            LedgerEntry::Owed(obligation) => {
                self.counts.recorded += 1;
                if self.fulfilled.get_mut(&obligation.what).is_some_and(take) {
                    return;
                }
                let id = (obligation.what.clone(), record.index);
                let open = Open {
                    clock: obligation.debtor.map(Debtor::node).or(record.node),
                    since: record.time,
                    obligation,
                };
                self.deadlines.set(record.time, (id.1, id.0.clone()));
                self.open.insert(id, open);
            }
            LedgerEntry::Fulfilled(what) => {
                let all = (what.clone(), 0)..=(what.clone(), u64::MAX);
                let is_early = self.open.extract_if(all, |_, _| true).count() == 0;
                self.fulfilled.entry(what).or_insert(is_early);
            }
        }
    }

    /// Starts the time of the obligations without a limit.
    pub(crate) fn begin_idle(&mut self, now: u64, limit: Duration) {
        self.idle = Some(Idle { since: now, limit });
        for ((what, index), open) in &self.open {
            self.deadlines.set(open.since, (*index, what.clone()));
        }
    }

    /// Returns `true` if an obligation has no limit, so that the nodes that are down must start again.
    pub(crate) fn needs_all_nodes(&self) -> bool {
        (self.open.values()).any(|open| open.obligation.limit.is_none())
    }

    /// Returns the time after which the idle phase ignores new entries, which may never end.
    fn horizon(&self) -> Option<u64> {
        self.idle.map(|idle| after(idle.since, idle.limit))
    }

    /// Returns `true` if the idle phase must continue.
    pub(crate) fn is_awaited(&self, now: u64) -> bool {
        let (Some(horizon), Some(changed_at)) = (self.horizon(), self.changed_at) else {
            return false;
        };
        now < after(changed_at, QUIET).min(horizon)
            || self.open.values().any(|open| open.since <= horizon)
    }

    /// Returns the counts, and an open obligation that was recorded after a quiet idle phase had
    /// ended. Returns `None` if the ledger was never used.
    pub(crate) fn conclusion(&self) -> Option<(ObligationCounts, Option<Label>)> {
        let is_used = self.changed_at.is_some() || self.counts.void > 0;
        let horizon = self.horizon().filter(|_| is_used)?;
        let late = self.open.values().find(|open| open.since <= horizon);
        Some((self.counts, late.map(|open| open.obligation.what.clone())))
    }

    /// Reports the obligations that are overdue at the record with this index and time.
    pub(crate) fn check(&mut self, index: u64, now: u64, findings: &mut Findings) {
        while let Some((owed_at, what)) = self.deadlines.pop_overdue(now) {
            let Some(open) = self.open.get(&(what.clone(), owed_at)) else {
                continue;
            };
            let (due, limit) = match (open.obligation.limit, open.clock, self.idle) {
                (Some(limit), Some(node), _) => {
                    (self.clocks.latest(node, open.since, now, limit), limit)
                }
                (Some(limit), None, _) => (after(open.since, limit + SLACK), limit),
                (None, _, Some(Idle { since, limit })) => {
                    (after(open.since.max(since), limit), limit)
                }
                (None, _, None) => continue,
            };
            if now <= due {
                self.deadlines.set(due, (owed_at, what));
                continue;
            }
            findings.about(NAME, None);
            findings.move_to(index, now);
            open.report(owed_at, limit, self.open.len() - 1, findings);
        }
    }
}

impl Open {
    fn report(&self, index: u64, limit: Duration, others: usize, findings: &mut Findings) {
        let (what, since) = (&self.obligation.what, Duration::from_nanos(self.since));
        let phase = (self.obligation.limit).map_or(" without faults", |_| "");
        let mut detail = format!(
            "owed since record {index} at +{since:?}, and not fulfilled in {limit:?}{phase}: {what}"
        );
        if others > 0 {
            detail = format!("{detail} ({others} more open)");
        }
        match self.obligation.debtor {
            Some(Debtor::Process(process)) => {
                findings.violated_by(FULFILLED, detail, [Subject::Process(process)]);
            }
            // The report then selects events by the words of the text, from that record on.
            Some(Debtor::Node(_)) | None => findings.violated(FULFILLED, detail),
        }
    }
}
