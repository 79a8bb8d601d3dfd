//! The operations of a registry plan, and their decoding into steps.

use std::time::Duration;

use steadfast::Label;
use steadfast::registry::Metadata;
use steadfast_sim::Operation;

use super::command::{Command, InvalidInput, Recipient, Request, Target};
use super::setup::{CLEARED_SCOPE, PREFIXED_SCOPE, SERVICES};
use crate::common::{PlanAction, actions};

/// Number of contended names.
const NAMES: u64 = 6;
/// Maximum number of clients per node.
const CLIENTS_MAX: u64 = 8;
/// Number of variants of each action.
const VARIANTS: u64 = 60;
/// Exclusive upper bound of the operation values that have distinct meanings.
pub(crate) const VALUES: u64 = CLIENTS_MAX * NAMES * VARIANTS;

actions! {
    /// The actions from which the registry scenarios generate their plans.
    pub(crate) enum Action {
        /// Register a name.
        Register = "claim",
        /// Make all clients of a node register the same name at once.
        RegisterOnNode = "race",
        /// Make all clients of all nodes register the same name at once.
        RegisterEverywhere = "rush",
        /// Register several contended names atomically.
        RegisterAll = "bulk",
        /// Register many uncontended names.
        RegisterMany = "hoard",
        /// Unregister a name if the client holds it.
        Unregister = "release",
        /// Unregister all of the client's names that have a prefix.
        UnregisterMatching = "sweep",
        /// Unregister a name regardless of its holder.
        UnregisterAny = "steal",
        /// Replace the metadata of a name.
        Update = "update",
        /// Compare-and-set the metadata of a name.
        CompareAndSet = "swap",
        /// Increment a counter in the metadata of a name.
        Increment = "count",
        /// Join a group.
        Join = "join",
        /// Leave a group.
        Leave = "leave",
        /// Close a scope and reopen it.
        CloseScope = "clear",
        /// Stop all processes that are registered in a scope, and reopen it.
        ClearScope = "vacate",
        /// Run a random query.
        Query = "look",
        /// Send a message by name.
        Send = "send",
        /// Send a message to all members of a group.
        Dispatch = "tell",
        /// Lock a name for a while.
        Lock = "guard",
        /// Make requests that must be rejected.
        InvalidRequests = "nonsense",
        /// Set or delete a registry-wide metadata value.
        SetMeta = "value",
        /// Wait until a name is registered.
        AwaitName = "await",
        /// Open a second registry and fill it to its limit.
        FillSmallRegistry = "annex",
        /// Make a client panic.
        Panic = "panic",
        /// Make a client exit normally.
        Exit = "quit",
        /// Kill a client.
        KillClient = "kill",
        /// Kill all clients of a node.
        KillAllClients = "fell",
        /// Switch to another backend.
        SwitchBackend = "switch",
        /// Make the backend fail its health checks.
        MarkUnhealthy = "ail",
        /// Make the backend pass its health checks.
        MarkHealthy = "heal",
    }
}

/// A decoded operation, which the driver performs on a node.
pub(super) enum Step {
    /// Send a request to the client with this index.
    SendToClient(u64, Request),
    /// Send a request to all clients of the node.
    SendToNode(Request),
    /// Send a request to all clients of all nodes.
    SendEverywhere(Request),
    /// Kill the client with this index.
    KillClient(u64),
    KillAllClients,
    ClearScope,
    /// Switch to the backend that the scenario assigns to this number.
    SwitchBackend(u64),
    SetUnhealthy(bool),
}

impl Step {
    /// Decodes an operation for a node with `clients` clients. Returns `None` if its action is
    /// unknown.
    pub(super) fn decode(operation: &Operation, clients: u64) -> Option<Self> {
        let value = operation.value;
        let args = Arguments::unpack(value);
        let client = args.client % clients;
        let request = |command| Request {
            command,
            query_seed: value,
        };
        let send = |command| Self::SendToClient(client, request(command));
        let register = || Command::Register(args.target(), args.metadata());

        Some(match Action::from_name(&operation.action)? {
            Action::Register => send(register()),
            Action::RegisterOnNode => Self::SendToNode(request(register())),
            Action::RegisterEverywhere => Self::SendEverywhere(request(register())),
            Action::RegisterAll => send(Command::RegisterAll {
                scope: args.scope(),
                names: args.names(),
                metadata: args.metadata(),
            }),
            Action::RegisterMany => send(Command::RegisterMany {
                count: 8 + args.variant % 25,
                metadata: args.metadata(),
            }),
            Action::Unregister => send(Command::Unregister(args.target())),
            Action::UnregisterMatching => send(Command::UnregisterMatching {
                scope: args.scope(),
            }),
            Action::UnregisterAny => send(Command::UnregisterAny(args.target())),
            Action::Update => send(Command::Update {
                target: args.target(),
                metadata: args.metadata(),
                as_holder: args.variant.is_multiple_of(2),
            }),
            Action::CompareAndSet => send(Command::CompareAndSet {
                target: args.target(),
                metadata: args.metadata(),
                is_stale: args.variant.is_multiple_of(3),
            }),
            Action::Increment => send(Command::Increment(args.target())),
            Action::Join => send(Command::Join(args.group(), args.metadata())),
            Action::Leave => send(Command::Leave(args.group())),
            Action::CloseScope => send(Command::CloseScope),
            Action::ClearScope => Self::ClearScope,
            Action::Query => send(Command::Query),
            Action::Send => send(Command::Send(args.recipient())),
            Action::Dispatch => send(Command::Dispatch(args.group())),
            Action::Lock => send(Command::Lock {
                name: contended_name(args.name),
                hold_for: Duration::from_millis(args.variant % 150),
            }),
            Action::InvalidRequests => send(Command::InvalidRequests {
                input: args.invalid_input(),
                unused_id: u64::MAX - value,
            }),
            Action::SetMeta => send(Command::SetMeta {
                field: format!("field {}", args.variant % 3),
                value: (!args.variant.is_multiple_of(4)).then_some(value as i64),
            }),
            Action::AwaitName => send(Command::AwaitName(args.target(), args.timeout())),
            Action::FillSmallRegistry => send(Command::FillSmallRegistry {
                is_partitioned: !args.variant.is_multiple_of(2),
            }),
            Action::Panic => send(Command::Panic),
            Action::Exit => send(Command::Exit),
            Action::KillClient => Self::KillClient(client),
            Action::KillAllClients => Self::KillAllClients,
            Action::SwitchBackend => Self::SwitchBackend(value),
            Action::MarkUnhealthy => Self::SetUnhealthy(true),
            Action::MarkHealthy => Self::SetUnhealthy(false),
        })
    }
}

/// The three numbers that are packed into the value of an operation.
struct Arguments {
    client: u64,
    /// The index of a contended name.
    name: u64,
    /// The source of all other arguments.
    variant: u64,
}

impl Arguments {
    const fn unpack(value: u64) -> Self {
        Self {
            client: value % CLIENTS_MAX,
            name: value / CLIENTS_MAX % NAMES,
            variant: value / CLIENTS_MAX / NAMES,
        }
    }

    /// Returns a scope of unique names, most often the one that is never cleared.
    const fn scope(&self) -> &'static str {
        match self.variant / 3 % 4 {
            0 => CLEARED_SCOPE,
            1 => PREFIXED_SCOPE,
            _ => SERVICES,
        }
    }

    fn target(&self) -> Target {
        Target {
            scope: self.scope(),
            name: contended_name(self.name),
        }
    }

    /// Returns the target name and the next one or two.
    fn names(&self) -> Vec<Label> {
        let count = 2 + self.variant % 2;
        (self.name..self.name + count)
            .map(|index| contended_name(index % NAMES))
            .collect()
    }

    fn group(&self) -> Label {
        format!("g{}", self.name % 3).into()
    }

    fn metadata(&self) -> Metadata {
        let roles = match self.variant / 3 % 3 {
            0 => vec!["a"],
            1 => vec!["a", "b"],
            _ => vec!["b"],
        };
        Metadata::new()
            .with("tier", self.variant as i64 % 3)
            .with("roles", roles)
    }

    fn recipient(&self) -> Recipient {
        if self.variant.is_multiple_of(2) {
            Recipient::Client(self.variant / 2 % 4)
        } else {
            Recipient::Holder(self.target())
        }
    }

    const fn timeout(&self) -> Duration {
        Duration::from_millis(self.variant % 200)
    }

    const fn invalid_input(&self) -> InvalidInput {
        match self.variant % 3 {
            0 => InvalidInput::Empty,
            1 => InvalidInput::Malformed,
            _ => InvalidInput::TooLarge,
        }
    }
}

fn contended_name(index: u64) -> Label {
    // Some names share a prefix.
    match index {
        0..=2 => format!("w/{index}").into(),
        _ => format!("n{index}").into(),
    }
}
