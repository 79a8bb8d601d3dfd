//! The operations of a registry plan, and their decoding into steps.

use steadfast_sim::Operation;

use super::exerciser::Write;
use crate::common::{PlanAction, Rng, actions};

/// Exclusive upper bound of the operation values, each of which selects a client and seeds the
/// arguments of its calls.
pub(crate) const VALUES: u64 = 2_880;

actions! {
    /// The actions from which the registry scenarios generate their plans.
    pub(crate) enum Action {
        /// Register a name.
        Register = "claim",
        /// Make all clients of a node register the same name at once.
        RegisterOnNode = "race",
        /// Make all clients of all nodes register the same name at once.
        RegisterEverywhere = "rush",
        /// Register a few contended names atomically.
        RegisterAll = "bulk",
        /// Register many uncontended names.
        RegisterMany = "hoard",
        /// Unregister a name, on behalf of its holder or of another process.
        Unregister = "release",
        /// Unregister all names of a client that match a query.
        UnregisterMatching = "sweep",
        /// Like `Unregister`, or register a name on behalf of another process.
        UnregisterAny = "steal",
        /// Replace the metadata of a name.
        Update = "update",
        /// Compare-and-set the metadata of a name.
        CompareAndSet = "swap",
        /// Update the metadata of a name with a function.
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

/// A message to a client.
#[derive(Clone, Copy)]
pub(crate) enum Request {
    Execute { command: Command, seed: u64 },
    Exit,
}

/// The part of an [`Action`] that one client executes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Command {
    /// Register a unique name for itself.
    Claim,
    Join,
    Write(Write),
    CloseScope,
    Read,
    Lock,
    InvalidRequests,
    SetMeta,
    AwaitName,
    FillSmallRegistry,
    Panic,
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
    /// Decodes an operation for a node with `clients` clients.
    pub(super) fn decode(operation: &Operation, clients: u64) -> Self {
        let (action, seed) = (Action::of(operation), operation.value);
        let mut rng = Rng::new(seed, "step");
        let client = seed % clients;
        let request = |command| Request::Execute { command, seed };
        let send = |command| Self::SendToClient(client, request(command));
        let write = |write| send(Command::Write(write));

        match action {
            Action::Register => send(Command::Claim),
            Action::RegisterOnNode => Self::SendToNode(request(Command::Claim)),
            Action::RegisterEverywhere => Self::SendEverywhere(request(Command::Claim)),
            Action::RegisterAll => write(Write::Contended(rng.between(2, 3))),
            Action::RegisterMany => write(Write::Batch(rng.between(8, 32))),
            Action::Unregister => write(Write::Unregister),
            Action::UnregisterMatching => write(Write::UnregisterMatching),
            Action::UnregisterAny => write(rng.one_of(&[Write::Unregister, Write::RegisterBy])),
            Action::Update => write(Write::Replace),
            Action::CompareAndSet => write(rng.one_of(&[Write::Swap, Write::StaleSwap])),
            Action::Increment => write(rng.one_of(&[
                Write::Toggle,
                Write::Toggle,
                Write::Panic,
                Write::Invalidate,
            ])),
            Action::Join => send(Command::Join),
            Action::Leave => write(Write::Leave),
            Action::CloseScope => send(Command::CloseScope),
            Action::ClearScope => Self::ClearScope,
            Action::Query | Action::Send | Action::Dispatch => send(Command::Read),
            Action::Lock => send(Command::Lock),
            Action::InvalidRequests => send(Command::InvalidRequests),
            Action::SetMeta => send(Command::SetMeta),
            Action::AwaitName => send(Command::AwaitName),
            Action::FillSmallRegistry => send(Command::FillSmallRegistry),
            Action::Panic => send(Command::Panic),
            Action::Exit => Self::SendToClient(client, Request::Exit),
            Action::KillClient => Self::KillClient(client),
            Action::KillAllClients => Self::KillAllClients,
            Action::SwitchBackend => Self::SwitchBackend(seed),
            Action::MarkUnhealthy => Self::SetUnhealthy(true),
            Action::MarkHealthy => Self::SetUnhealthy(false),
        }
    }
}
