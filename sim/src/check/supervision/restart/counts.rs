//! Counts the restarts in a supervisor's window.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use steadfast::Label;
use steadfast::event::{Event, SupervisionEvent};
use steadfast::process::{ExitReason, ProcessId};
use steadfast::runtime::NodeId;

use crate::check::framework::{ClockTolerance, Deadlines, Findings, invariants, remove_terminated};
use crate::trace::subject::subject;
use crate::trace::{Record, TraceEvent};

invariants! {
    RESTARTS_COUNTED = "restarts_are_counted": "a supervisor counts each restart within its window";
    WITHIN_INTENSITY = "the_intensity_is_kept": "restarts stay within the restart intensity";
    NO_EARLY_ESCALATION = "the_intensity_is_used_up_first":
        "a supervisor escalates only above its restart intensity";
    STOPS_ABOVE_INTENSITY = "an_exceeded_intensity_ends_the_supervisor":
        "a supervisor stops when its restart intensity is exceeded";
}

/// Counts restarts independently and checks them against each supervisor's intensity.
pub(super) struct RestartCounts {
    supervisors: BTreeMap<ProcessId, Window>,
    due: Deadlines<ProcessId>,
}

struct Window {
    intensity: u32,
    period: Duration,
    restarts: VecDeque<Restarted>,
    /// The children whose latest exit was due to a lost or unavailable name, or a lost lock.
    nameless: BTreeSet<Label>,
    /// The time at which the intensity was exceeded.
    exceeded: Option<u64>,
    /// Whether the supervisor has begun to stop, for any reason.
    stopping: bool,
}

struct Restarted {
    time: u64,
    /// Whether the supervisor may already have dropped it from the window. That lasts even if a
    /// reconfiguration then lengthens the period.
    may_be_expired: bool,
}

/// Lower and upper bounds on the number of restarts in the window.
struct Count {
    min: usize,
    max: usize,
}

impl RestartCounts {
    /// Maximum time for a supervisor to start shutting down after its intensity is
    /// exceeded, on its node's clock.
    const STOPS_WITHIN: Duration = Duration::from_secs(1);

    pub(super) const fn new() -> Self {
        Self {
            supervisors: BTreeMap::new(),
            due: Deadlines::new(),
        }
    }

    /// Processes a record. Network, disk and task records are filtered out by the caller.
    pub(super) fn observe(
        &mut self,
        record: &Record,
        clocks: &ClockTolerance,
        findings: &mut Findings,
    ) {
        if let TraceEvent::Core(Event::Supervision(event)) = &record.event {
            self.supervision(record.time, event, clocks, findings);
        } else {
            remove_terminated(&mut self.supervisors, record);
        }
        self.expire(record.time, clocks, findings);
    }

    fn supervision(
        &mut self,
        time: u64,
        event: &SupervisionEvent,
        clocks: &ClockTolerance,
        findings: &mut Findings,
    ) {
        use SupervisionEvent as E;
        let (id, _) = subject(event);
        if let E::SupervisorStarted {
            intensity, period, ..
        } = event
        {
            let window = Window::new(*intensity, *period);
            self.supervisors.insert(id, window);
            return;
        }
        let Some(window) = self.supervisors.get_mut(&id) else {
            return;
        };
        match event {
            E::SupervisorReconfigured {
                intensity, period, ..
            } => {
                window.intensity = *intensity;
                window.period = *period;
            }
            E::RestartScheduled {
                child,
                delay,
                in_window,
                ..
            } => {
                let lacks_name = window.nameless.remove(child);
                // A count of zero means that the supervisor did not count the restart.
                if *in_window == 0 {
                    let before = window.advance(clocks, id.node, time);
                    if window.may_exempt(&before, *delay, lacks_name) {
                        return;
                    }
                }
                window.restart(clocks, id, time, child, *in_window, findings);
            }
            E::IntensityExceeded { in_window, .. } => {
                window.exceed(clocks, id, time, *in_window, findings);
                let until = clocks.latest(id.node, time, time, Self::STOPS_WITHIN);
                self.due.set(until, id);
            }
            E::ChildExited { child, reason, .. } | E::ChildStartFailed { child, reason, .. }
                if is_due_to_name(reason, matches!(event, E::ChildStartFailed { .. })) =>
            {
                window.nameless.insert(child.clone());
            }
            E::ChildExited { child, .. }
            | E::ChildStartFailed { child, .. }
            | E::ChildRemoved { child, .. } => {
                window.nameless.remove(child);
            }
            E::SupervisorStopping { .. } => window.stopping = true,
            E::SupervisorStarted { .. }
            | E::ChildAdded { .. }
            | E::ChildStarted { .. }
            | E::ChildIgnored { .. }
            | E::RestartCancelled { .. }
            | E::ChildStopping { .. }
            | E::ChildKilled { .. }
            | E::ChildLimitExceeded { .. }
            | E::AutoShutdown { .. }
            | E::SupervisorStopped { .. } => {}
        }
    }

    fn expire(&mut self, now: u64, clocks: &ClockTolerance, findings: &mut Findings) {
        while let Some(id) = self.due.pop_overdue(now) {
            let running = self.supervisors.get(&id).filter(|window| !window.stopping);
            let Some(exceeded) = running.and_then(|window| window.exceeded) else {
                continue;
            };
            let until = clocks.latest(id.node, exceeded, now, Self::STOPS_WITHIN);
            if until >= now {
                self.due.set(until, id);
                continue;
            }
            let detail = format!("{id} exceeded its intensity and did not begin to stop");
            findings.violated(STOPS_ABOVE_INTENSITY, detail);
        }
    }
}

/// Returns `true` if an error ends with one of the documented causes for a name or a lock.
fn is_due_to_name(reason: &ExitReason, is_start: bool) -> bool {
    let causes = [
        ": the process has lost its name",
        ": the name is unavailable for now",
        ": the process has lost its lock",
    ];
    // A supervisor passes on the failed start of its child in a `Shutdown`.
    let is_failure = matches!(reason, ExitReason::Error(_))
        || is_start && matches!(reason, ExitReason::Shutdown(_));
    let is_cause = |cause: &str| reason.to_string().ends_with(cause);
    is_failure && causes.into_iter().any(is_cause)
}

impl Window {
    const NAME_DELAY_MIN: Duration = Duration::from_millis(100);

    const fn new(intensity: u32, period: Duration) -> Self {
        Self {
            intensity,
            period,
            restarts: VecDeque::new(),
            nameless: BTreeSet::new(),
            exceeded: None,
            stopping: false,
        }
    }

    /// Returns `true` if a restart may go uncounted, as during an outage of the store: the window
    /// is full, and the restart is delayed until it is empty. A child that lacks its name needs
    /// only a short delay.
    fn may_exempt(&self, before: &Count, delay: Duration, lacks_name: bool) -> bool {
        let outlasts_window = delay >= self.period && before.max >= self.intensity as usize;
        self.exceeded.is_none() && (outlasts_window || lacks_name && delay >= Self::NAME_DELAY_MIN)
    }

    /// Handles a scheduled restart.
    fn restart(
        &mut self,
        clocks: &ClockTolerance,
        supervisor: ProcessId,
        time: u64,
        child: &Label,
        reported: u32,
        findings: &mut Findings,
    ) {
        if self.exceeded.is_some() {
            let detail = format!("{supervisor} restarts {child} after its intensity was exceeded");
            findings.violated(STOPS_ABOVE_INTENSITY, detail);
        }
        let before = self.advance(clocks, supervisor.node, time);
        if before.min >= self.intensity as usize {
            let detail = format!(
                "{supervisor} restarts {child} after {} restarts in {:?}, of {} allowed",
                before.min, self.period, self.intensity
            );
            findings.violated(WITHIN_INTENSITY, detail);
        }
        before.check(supervisor, reported, findings);
        let may_be_expired = false;
        self.restarts.push_back(Restarted {
            time,
            may_be_expired,
        });
    }

    /// Handles a supervisor's report that its intensity is exceeded.
    fn exceed(
        &mut self,
        clocks: &ClockTolerance,
        supervisor: ProcessId,
        time: u64,
        reported: u32,
        findings: &mut Findings,
    ) {
        self.exceeded = Some(time);
        let before = self.advance(clocks, supervisor.node, time);
        if before.max < self.intensity as usize {
            let detail = format!(
                "{supervisor} ends after {} restarts in {:?}, of {} allowed",
                before.max, self.period, self.intensity
            );
            findings.violated(NO_EARLY_ESCALATION, detail);
        }
        before.check(supervisor, reported, findings);
    }

    /// Drops the restarts that have certainly left the window by `now`, and counts the others.
    fn advance(&mut self, clocks: &ClockTolerance, node: NodeId, now: u64) -> Count {
        let period = self.period;
        self.restarts.retain_mut(|restart| {
            let (min_age, max_age) = clocks.elapsed(node, restart.time, now);
            restart.may_be_expired |= max_age > period;
            min_age <= period
        });
        let certain = self
            .restarts
            .iter()
            .filter(|restart| !restart.may_be_expired);
        Count {
            min: certain.count(),
            max: self.restarts.len(),
        }
    }
}

impl Count {
    /// Checks that the supervisor's reported count equals this count plus the current
    /// restart.
    fn check(&self, supervisor: ProcessId, reported: u32, findings: &mut Findings) {
        let min = self.min + 1;
        let max = self.max + 1;
        if !(min..=max).contains(&(reported as usize)) {
            let detail = format!(
                "{supervisor} counts {reported} restarts in its window, but there are {min}"
            );
            findings.violated(RESTARTS_COUNTED, detail);
        }
    }
}
