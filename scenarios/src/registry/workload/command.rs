//! The commands that a plan sends to registry clients.

use steadfast::Label;
use steadfast::registry::Metadata;

use super::setup::{SERVICES, TEST, TESTS};

/// Number of contended names.
const TARGETS: u64 = 6;
/// Maximum number of clients per node.
pub(crate) const CLIENTS_MAX: u64 = 8;
/// Exclusive upper bound of the command values that have distinct meanings.
pub(crate) const VALUES: u64 = CLIENTS_MAX * TARGETS * 3 * 4 * 5;

/// An operation that a client performs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    /// Register a name.
    Register,
    /// Unregister a name.
    Unregister,
    /// Replace the metadata of a name.
    Update,
    /// Compare-and-set the metadata of a name, with a current or a stale expected value.
    CompareAndSet,
    /// Increment a counter in the metadata of a name.
    Increment,
    /// Join a group.
    Join,
    /// Leave a group.
    Leave,
    /// Register several names atomically.
    RegisterAll,
    /// Register many uncontended names.
    RegisterMany,
    /// Unregister all own names with a prefix.
    UnregisterMatching,
    /// Unregister a name regardless of its holder.
    UnregisterAny,
    /// Clear a scope.
    Clear,
    /// Run a random query.
    Query,
    /// Send a message by name.
    Send,
    /// Send a message to all members of a group.
    Dispatch,
    /// Lock a name for a while.
    Lock,
    /// Make invalid requests.
    Invalid,
    /// Set a registry-wide metadata value.
    SetMeta,
    /// Wait until a name is registered.
    Await,
    /// Open a small registry.
    SmallRegistry,
    /// Receive a message sent by `Send` or `Dispatch`.
    Receive,
    /// Panic.
    Panic,
    /// Exit normally.
    Quit,
}

impl Action {
    /// Parses the action name of a plan operation.
    pub(crate) fn parse(action: &str) -> Option<Self> {
        Some(match action {
            "claim" => Self::Register,
            "release" => Self::Unregister,
            "update" => Self::Update,
            "swap" => Self::CompareAndSet,
            "count" => Self::Increment,
            "join" => Self::Join,
            "leave" => Self::Leave,
            "bulk" => Self::RegisterAll,
            "hoard" => Self::RegisterMany,
            "sweep" => Self::UnregisterMatching,
            "steal" => Self::UnregisterAny,
            "clear" => Self::Clear,
            "look" => Self::Query,
            "send" => Self::Send,
            "tell" => Self::Dispatch,
            "guard" => Self::Lock,
            "nonsense" => Self::Invalid,
            "value" => Self::SetMeta,
            "await" => Self::Await,
            "annex" => Self::SmallRegistry,
            "panic" => Self::Panic,
            "quit" => Self::Quit,
            _ => return None,
        })
    }
}

/// A command from a plan: an action, and a number that encodes its arguments.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Command {
    pub(crate) action: Action,
    pub(crate) value: u64,
}

impl Command {
    /// Returns the index of the target client, given the number of clients.
    pub(crate) const fn client(self, clients: u64) -> u64 {
        self.value % CLIENTS_MAX % clients
    }

    /// Returns the target name.
    pub(crate) fn name(self) -> Label {
        target(self.target())
    }

    /// Returns the target name and its neighbours, for batch actions.
    pub(crate) fn names(self) -> Vec<Label> {
        let count = 2 + self.variant() % 2;
        (self.target()..self.target() + count)
            .map(|index| target(index % TARGETS))
            .collect()
    }

    /// Returns the target group.
    pub(crate) fn group(self) -> Label {
        format!("g{}", self.target() % 3).into()
    }

    /// Returns the target scope of unique names, most often the one that is never cleared.
    pub(crate) const fn scope(self) -> &'static str {
        match self.variant() / 3 % 4 {
            0 => TEST,
            1 => TESTS,
            _ => SERVICES,
        }
    }

    /// Returns the metadata for a registration.
    pub(crate) fn metadata(self) -> Metadata {
        let variant = self.variant();
        let roles = [vec!["a"], vec!["a", "b"], vec!["b"]];
        Metadata::new()
            .with("tier", variant as i64 % 3)
            .with("roles", roles[(variant / 3 % 3) as usize].clone())
    }

    /// Returns a number that selects a variant of the action.
    pub(crate) const fn variant(self) -> u64 {
        self.value / CLIENTS_MAX / TARGETS
    }

    const fn target(self) -> u64 {
        self.value / CLIENTS_MAX % TARGETS
    }
}

fn target(index: u64) -> Label {
    // Some names share a prefix.
    match index {
        0..=2 => format!("w/{index}").into(),
        _ => format!("n{index}").into(),
    }
}
