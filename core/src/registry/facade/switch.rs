//! Options, results and errors of a live backend switch.

use std::time::Duration;

use crate::label::Label;
use crate::process::{ProcessId, ends_a_process};
use crate::registry::error::RegistryError;
use crate::registry::key::Key;

/// Options for a backend switch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SwitchOptions {
    pub(super) limit: Duration,
    pub(super) gives_up_remote: bool,
    pub(super) gives_up_taken: bool,
}

impl SwitchOptions {
    /// Creates options with a timeout for the whole switch.
    #[must_use]
    pub const fn within(limit: Duration) -> Self {
        Self {
            limit,
            gives_up_remote: false,
            gives_up_taken: false,
        }
    }

    /// Allows the switch to drop registrations of other nodes, if the new backend is
    /// node-local or sees only names that other nodes have registered in it. Subscriptions
    /// are notified of the removals.
    #[must_use]
    pub const fn giving_up_remote_entries(mut self) -> Self {
        self.gives_up_remote = true;
        self
    }

    /// Allows the switch to give up names that remote processes hold in the new backend.
    /// Subscriptions are notified of the winner, with [`Rule::Store`]. Local processes that
    /// lose a name receive an exit signal unless the new backend is configured otherwise.
    ///
    /// [`Rule::Store`]: crate::registry::Rule::Store
    #[must_use]
    pub const fn giving_up_taken_names(mut self) -> Self {
        self.gives_up_taken = true;
        self
    }
}

/// The result of a switch.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Switched {
    /// The kind of the previous backend.
    pub from: Label,
    /// The kind of the new backend.
    pub to: Label,
    /// Number of local registrations migrated.
    pub entries: usize,
    /// Number of remote registrations that were dropped.
    pub given_up: usize,
    /// Number of local names lost to remote processes.
    pub taken: usize,
}

/// An error from a backend switch. Unless a variant states otherwise, the previous backend
/// stays active with all its data.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SwitchError {
    /// The switch timed out waiting for other switches. A retry may succeed.
    #[error("backend switch timed out after {limit:?} waiting for other switches")]
    Busy {
        /// The timeout that elapsed.
        limit: Duration,
    },
    /// The switch timed out waiting for in-flight changes. A retry may succeed.
    #[error("backend switch timed out: {changes} changes were still in flight after {limit:?}")]
    Underway {
        /// Number of changes still in flight.
        changes: usize,
        /// The timeout that elapsed.
        limit: Duration,
    },
    /// The switch would drop remote registrations, and the caller has not allowed that. See
    /// [`SwitchOptions::giving_up_remote_entries`].
    #[error(
        "the switch would drop {entries} registrations of other nodes; allow this with \
         `giving_up_remote_entries`"
    )]
    RemoteEntries {
        /// Number of remote registrations.
        entries: usize,
    },
    /// Remote processes hold names that local processes also hold, and the caller has not
    /// accepted losing them. See [`SwitchOptions::giving_up_taken_names`]. Retryable once
    /// one side has released each name.
    #[error("{} names are held on other nodes, including {}", names.len(), first(names))]
    NamesTaken {
        /// The conflicting names and their remote holders, in local registration order.
        names: Vec<(Key, ProcessId)>,
    },
    /// The new backend's driver, which it needs before taking over, failed to start. A
    /// retry may succeed.
    #[error("the driver of the new backend did not start: {why}")]
    NotReady {
        /// The cause.
        why: Label,
    },
    /// The old backend could not export its registrations. A retry may succeed.
    #[error("the old backend failed to export its registrations")]
    Export(#[source] RegistryError),
    /// The new backend could not import the registrations. Whether a retry can succeed
    /// depends on the cause.
    #[error("the new backend failed to take over the registrations")]
    Import(#[source] RegistryError),
    /// The new backend is missing registrations after the import, which is a bug in it.
    #[error("the new backend holds {found} of {expected} registrations")]
    Incomplete {
        /// Number of registrations passed to the import.
        expected: usize,
        /// Number of registrations found afterwards.
        found: usize,
    },
    /// One of the backends panicked, which is a bug in it.
    #[error("a backend panicked: {text}")]
    Panicked {
        /// The panic message.
        text: Label,
    },
    /// The new backend needs a driver, but the registry has no supervisor to run it. See
    /// [`Registry::start`](super::Registry::start) and
    /// [`Registry::child_spec`](super::Registry::child_spec).
    #[error("the new backend needs a driver, but the registry's supervisor is not running")]
    NoSupervisor,
    /// The new backend **has taken over** with all data, but its driver is not running. The
    /// driver is started when its supervisor restarts.
    #[error("the new backend has taken over, but its driver did not start: {why}")]
    Driver {
        /// The cause.
        why: Label,
    },
}

ends_a_process!(SwitchError);

fn first(names: &[(Key, ProcessId)]) -> String {
    let first = names.first();
    first.map_or_else(String::new, |(name, holder)| format!("{name} by {holder}"))
}
