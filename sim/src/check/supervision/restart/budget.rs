//! Checks that restarts stay within their limits and that none is lost.

use super::counts::RestartCounts;
use super::pending::PendingRestarts;
use super::rules::RestartRules;
use crate::check::framework::{Checker, ClockTolerance, Findings, checker_metadata};
use crate::trace::{Record, TraceEvent};

/// Checks that supervisors perform the required restarts within their limits, by counting
/// the restarts independently.
///
/// | invariant | violated when | stored key |
/// |---|---|---|
/// | restarts stay within the restart intensity | a restart is scheduled although the window is full | `the_intensity_is_kept` |
/// | a supervisor escalates only above its restart intensity | a supervisor reports its intensity as exceeded although the window has room | `the_intensity_is_used_up_first` |
/// | a supervisor counts each restart within its window | a supervisor reports the wrong number of restarts in its window | `restarts_are_counted` |
/// | a supervisor stops when its restart intensity is exceeded | a supervisor keeps running after its intensity is exceeded | `an_exceeded_intensity_ends_the_supervisor` |
/// | a child is restarted only if its restart policy requires it | a restart is scheduled for a child that is temporary, transient with a normal exit, or stopped on request | `only_failures_are_restarted` |
/// | every required restart takes place | an idle supervisor does not perform a due restart within a second | `no_restart_is_lost` |
/// | an abandoned child is not restarted | a restart is scheduled for a child that exceeded its own limit and has not been started since | `a_child_given_up_stays_down` |
///
/// The window is sliding, and a restart that is exactly one period old still counts. It is
/// measured on the node's clock; under drift, any count that the drift allows is accepted.
/// A restart that has left the window is forgotten, even if the period is extended later. A
/// restart counts as lost one second, on the node's clock, after it is due and no child is
/// starting or stopping. A supervisor that is killed, or whose node crashes, is exempt.
/// A restart for a lost or unavailable name, or a lost lock, may go uncounted if it is delayed by at
/// least 100 ms.
/// Memory is bounded by the restarts in one period and the number of children.
pub struct RestartBudget {
    counts: RestartCounts,
    rules: RestartRules,
    pending: PendingRestarts,
    clocks: ClockTolerance,
}

impl RestartBudget {
    /// Creates the checker.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            counts: RestartCounts::new(),
            rules: RestartRules::new(),
            pending: PendingRestarts::new(),
            clocks: ClockTolerance::new(),
        }
    }
}

impl Default for RestartBudget {
    fn default() -> Self {
        Self::new()
    }
}

impl Checker for RestartBudget {
    checker_metadata!(name: "restart_budget", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        match &record.event {
            TraceEvent::Net(_) | TraceEvent::Disk(_) | TraceEvent::Task(_) => return,
            TraceEvent::Node(_) | TraceEvent::Run(_) | TraceEvent::Fault(_) => {
                self.clocks.observe(record);
            }
            TraceEvent::Core(_) => {}
        }
        self.counts.observe(record, &self.clocks, findings);
        self.rules.observe(record, findings);
        self.pending.observe(record, &self.clocks, findings);
    }
}
