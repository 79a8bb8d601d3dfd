//! The settings of a child and of each kind of supervisor.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::backoff::Backoff;
use super::intensity::RestartLimit;
use crate::label::Label;
use crate::types::{AutoShutdown, Restart, ShutdownPolicy, Strategy};

/// Whether a child is a worker or a supervisor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ChildKind {
    /// A process that does work.
    Worker,
    /// A process that supervises others.
    Supervisor,
}

/// The condition under which a start is complete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Acknowledgement {
    /// The process has been spawned.
    None,
    /// The process has acknowledged its start, within the timeout if one is set.
    Within(Option<Duration>),
}

/// The settings of a child, as plain data.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ChildPolicy {
    pub(crate) id: Label,
    pub(crate) kind: ChildKind,
    pub(crate) restart: Restart,
    pub(crate) shutdown: ShutdownPolicy,
    pub(crate) significant: bool,
    pub(crate) trap_exit: bool,
    /// Whether the child is a system process, or `None` to inherit that from the supervisor.
    pub(crate) system: Option<bool>,
    pub(crate) acknowledgement: Acknowledgement,
    pub(crate) limit: Option<RestartLimit>,
    pub(crate) backoff: Option<Backoff>,
    pub(crate) hints: Option<RestartHints>,
    pub(crate) peers: Vec<Label>,
    pub(crate) dependencies: Vec<Label>,
}

/// The flags with which the instances of a child influence its restarts.
#[derive(Debug, Clone, Default)]
pub(crate) struct RestartHints(Arc<HintFlags>);

#[derive(Debug, Default)]
struct HintFlags {
    has_served: AtomicBool,
    is_finished: AtomicBool,
}

impl RestartHints {
    /// Records useful work, which resets the backoff at the next failure.
    pub(crate) fn set_served(&self) {
        self.0.has_served.store(true, Ordering::Relaxed);
    }

    pub(crate) fn take_served(&self) -> bool {
        self.0.has_served.swap(false, Ordering::Relaxed)
    }

    /// Records that no work remains, so that a dynamic supervisor removes the child when it exits.
    pub(crate) fn set_finished(&self) {
        self.0.is_finished.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.0.is_finished.load(Ordering::Relaxed)
    }
}

impl PartialEq for RestartHints {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl ChildPolicy {
    pub(crate) fn new(id: Label, kind: ChildKind) -> Self {
        let supervisor = kind == ChildKind::Supervisor;
        Self {
            id,
            kind,
            restart: Restart::Permanent,
            shutdown: if supervisor {
                ShutdownPolicy::Infinite
            } else {
                ShutdownPolicy::Timeout(Duration::from_secs(5))
            },
            significant: false,
            trap_exit: supervisor,
            system: None,
            acknowledgement: if supervisor {
                Acknowledgement::Within(None)
            } else {
                Acknowledgement::None
            },
            limit: None,
            backoff: None,
            hints: None,
            peers: Vec::new(),
            dependencies: Vec::new(),
        }
    }
}

/// The settings of a supervisor that can change while it runs.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct SupervisorFlags {
    /// The strategy that selects the siblings to restart with a failed child.
    pub strategy: Strategy,
    /// The restart limit for all children combined. Exceeding it shuts down the supervisor.
    pub limit: RestartLimit,
    /// Whether the supervisor shuts down when significant children exit.
    pub auto_shutdown: AutoShutdown,
    /// The restart backoff for children that do not set their own.
    pub backoff: Option<Backoff>,
    /// Whether the supervisor exits with `shutdown` once it has started and no child is
    /// running or awaiting a restart. As with auto-shutdown, stopping a child explicitly
    /// does not trigger this. OTP has no equivalent.
    pub stop_when_all_ended: bool,
}

impl SupervisorFlags {
    /// Returns OTP's defaults with the given strategy.
    #[must_use]
    pub fn new(strategy: Strategy) -> Self {
        Self {
            strategy,
            limit: RestartLimit::default(),
            auto_shutdown: AutoShutdown::Never,
            backoff: None,
            stop_when_all_ended: false,
        }
    }
}

/// The settings of a dynamic supervisor, all of which can change while it runs.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct DynamicSupervisorFlags {
    /// The restart limit for all children combined. Exceeding it shuts down the supervisor.
    pub limit: RestartLimit,
    /// The maximum number of children, including those that are starting or restarting.
    pub max_children: usize,
    /// The restart backoff for children that do not set their own.
    pub backoff: Option<Backoff>,
}

impl Default for DynamicSupervisorFlags {
    fn default() -> Self {
        Self {
            limit: RestartLimit::default(),
            max_children: usize::MAX,
            backoff: None,
        }
    }
}
