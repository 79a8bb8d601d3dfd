//! Timing tolerances for runs on operating system processes.
//!
//! In such a run, a due task runs when the machine schedules it, and concurrent events on
//! different nodes are ordered only by the clock.

use std::time::Duration;

use super::note::text;
use crate::trace::Record;

/// The note in the first record of such a run.
pub(crate) const REAL_TIME: &str = "real time: every node is an operating-system process";

/// Allowed lateness of a node on a machine that also runs other programs.
pub(super) const REAL_SLACK: Duration = Duration::from_secs(5);

/// Maximum delay between an event and its record, since the thread may be descheduled.
pub(super) const REAL_DELAY: Duration = Duration::from_millis(250);

/// Returns whether the record marks a run on real processes.
pub(super) fn begins_real_time(record: &Record) -> bool {
    text(record) == Some(REAL_TIME)
}
