//! Supervision policies: restart, shutdown, strategy and auto-shutdown.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The policy that determines whether a child is restarted after it exits, as in OTP.
///
/// | | normal, shutdown | error, panic, killed |
/// |---|---|---|
/// | `Permanent` | restarted | restarted |
/// | `Transient` | not restarted | restarted |
/// | `Temporary` | not restarted, spec dropped | not restarted, spec dropped |
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Restart {
    /// Always restart.
    Permanent,
    /// Restart after an abnormal exit.
    Transient,
    /// Never restart.
    Temporary,
}

/// The policy that determines how a child is stopped, as in OTP.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ShutdownPolicy {
    /// Kill the child immediately.
    Brutal,
    /// Send a shutdown signal, and kill the child if it has not exited within the timeout.
    Timeout(Duration),
    /// Send a shutdown signal, and wait indefinitely.
    Infinite,
}

/// The strategy that selects the siblings to restart with a failed child, as in OTP.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Strategy {
    /// Restart only the failed child.
    OneForOne,
    /// Restart all children, stopping them in reverse order and starting them in order.
    OneForAll,
    /// Restart the failed child and the siblings that started after it.
    RestForOne,
    /// Restart the failed child and its transitive dependents, stopping them in reverse
    /// order and starting them in order.
    ///
    /// See `ChildSpec::depends_on`. OTP has no
    /// such strategy. It is `RestForOne` without the unrelated siblings.
    DependentsForOne,
}

/// The policy that determines when exits of significant children shut down their
/// supervisor, as in OTP.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum AutoShutdown {
    /// Never shut down automatically. Significant children are rejected.
    Never,
    /// Shut down when any significant child has exited.
    AnySignificant,
    /// Shut down when all significant children have exited.
    AllSignificant,
}
