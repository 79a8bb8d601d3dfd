//! The operations of the scenario, and their decoding into steps.

use std::time::Duration;

use steadfast::process::ExitReason;
use steadfast_sim::Operation;

use super::ACTORS;
use crate::common::{PlanAction, actions};

actions! {
    /// An action on one actor.
    pub(super) enum Action {
        Link = "link" * 3,
        Unlink = "unlink",
        Monitor = "monitor" * 3,
        Demonitor = "demonitor",
        SendExit = "exit" * 2,
        Kill = "kill",
        TrapExit = "trap",
        Spawn = "spawn" * 2,
        SendMessages = "write" * 4,
        DiscardMessages = "read",
        Sleep = "sleep" | "abandon",
        CloseMailbox = "close",
        Return = "return",
        Panic = "panic",
        Observe = "watch",
    }
}

/// A decoded operation, which the driver performs on an actor.
pub(super) enum Step {
    /// Send it a command.
    Send {
        command: Command,
        method: SendMethod,
    },
    /// Send it the exit signal, if any, and wait briefly for its exit.
    Observe { exit: Option<ExitReason> },
}

/// A command for an actor.
pub(super) enum Command {
    /// Act on the actor with this index, which may be the receiver itself.
    Peer(u64, PeerCommand),
    TrapExit(bool),
    Spawn(ChildBehavior),
    /// Receive the next commands without executing them.
    DiscardMessages {
        count: u64,
        wait: bool,
    },
    Sleep(Duration),
    CloseMailbox,
    Return(ExitReason),
    Panic,
    Nothing,
}

/// A command that involves another actor.
pub(super) enum PeerCommand {
    Link,
    Unlink,
    Monitor,
    /// Remove the most recent monitor, regardless of its target.
    Demonitor,
    SendExit(ExitReason),
    Kill,
    SendMessages {
        count: u64,
        method: SendMethod,
    },
}

/// The method by which a message is sent.
#[derive(Clone, Copy)]
pub(super) enum SendMethod {
    /// Without waiting.
    Try,
    /// Waiting for capacity.
    Send,
    /// Waiting for capacity, with a timeout.
    Within(Duration),
    /// Waiting for a reply, with a timeout.
    Call(Duration),
}

/// The behaviour of an actor's child.
pub(super) struct ChildBehavior {
    pub(super) traps: bool,
    pub(super) is_system: bool,
    /// The delay and reason of its exit, or `None` if it waits for an exit signal.
    pub(super) exit: Option<(Duration, ExitReason)>,
}

impl Step {
    /// Returns the index of an actor and the step for it.
    pub(super) fn decode(operation: &Operation) -> (u64, Self) {
        let (action, value) = (Action::of(operation), operation.value);
        let method = match value % 4 {
            0 => SendMethod::Send,
            1 => SendMethod::Within(Duration::from_millis(value % 50)),
            _ => SendMethod::Try,
        };
        let send = |command| Self::Send { command, method };
        let with_peer = |command| send(Command::Peer(value % ACTORS, command));

        let step = match action {
            Action::Link => with_peer(PeerCommand::Link),
            Action::Unlink => with_peer(PeerCommand::Unlink),
            Action::Monitor => with_peer(PeerCommand::Monitor),
            Action::Demonitor => with_peer(PeerCommand::Demonitor),
            Action::SendExit => with_peer(PeerCommand::SendExit(reason(value / ACTORS))),
            Action::Kill => with_peer(PeerCommand::Kill),
            Action::SendMessages => with_peer(PeerCommand::SendMessages {
                count: 1 + value % 5,
                method: peer_send_method(value),
            }),
            Action::TrapExit => send(Command::TrapExit(value.is_multiple_of(2))),
            Action::Spawn => send(Command::Spawn(child_behavior(value))),
            Action::DiscardMessages => send(Command::DiscardMessages {
                count: value % 4,
                wait: value.is_multiple_of(2),
            }),
            Action::Sleep => send(Command::Sleep(Duration::from_millis(value % 200))),
            Action::CloseMailbox if value.is_multiple_of(3) => send(Command::CloseMailbox),
            Action::CloseMailbox => send(Command::Nothing),
            Action::Return => send(Command::Return(reason(value))),
            Action::Panic => send(Command::Panic),
            Action::Observe => Self::Observe {
                exit: value.is_multiple_of(3).then(|| reason(value)),
            },
        };
        (value / 7 % ACTORS, step)
    }
}

fn reason(value: u64) -> ExitReason {
    match value % 5 {
        0 => ExitReason::Normal,
        1 => ExitReason::SHUTDOWN,
        2 => ExitReason::Shutdown(Some("with a detail".into())),
        _ => ExitReason::failed(format!("reason {value}")),
    }
}

const fn peer_send_method(value: u64) -> SendMethod {
    let timeout = Duration::from_millis(value % 60);
    match value % 5 {
        0 => SendMethod::Try,
        1 | 2 => SendMethod::Within(timeout),
        _ => SendMethod::Call(timeout),
    }
}

fn child_behavior(value: u64) -> ChildBehavior {
    let is_system = value.is_multiple_of(3);
    ChildBehavior {
        traps: value.is_multiple_of(2),
        is_system,
        exit: is_system.then(|| (Duration::from_millis(value), reason(value))),
    }
}
