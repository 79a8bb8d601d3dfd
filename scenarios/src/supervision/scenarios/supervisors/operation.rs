//! The operations of the scenario, and their decoding into steps.

use std::time::Duration;

use steadfast::supervision::{
    AutoShutdown, DynamicSupervisorFlags, Restart, RestartLimit, ShutdownPolicy, Strategy,
    SupervisorFlags,
};
use steadfast_sim::Operation;

use super::{Child, Group};
use crate::common::{PlanAction, actions};
use crate::supervision::workload::{Command, WorkerAction};

actions! {
    pub(super) enum Action {
        Worker(WorkerAction),
        Group(GroupAction),
        Pool(PoolAction),
    }
}

actions! {
    /// An action on the group's supervisor.
    pub(super) enum GroupAction {
        KillChild = "kill",
        StartChild = "start",
        RestartChild = "restart",
        RestartGroup = "restart_group",
        TerminateChild = "terminate",
        DeleteChild = "delete",
        WhichChildren = "which_children",
        WhichChild = "which_child",
        CountChildren = "count",
        FindSupervisor = "find",
        Reconfigure = "reconfigure",
        Upgrade = "upgrade",
        Stop = "stop",
    }
}

actions! {
    /// An action on the pool, which is a dynamic supervisor.
    pub(super) enum PoolAction {
        StartChild = "start_in_pool",
        TerminateChild = "terminate_in_pool",
        /// Has the same effect as `TerminateChild`.
        EndChild = "end_in_pool",
        CountChildren = "look_into_pool",
        Reconfigure = "reconfigure_pool",
        Stop = "stop_pool",
    }
}

/// A decoded operation.
pub(super) enum Step<'a> {
    Send {
        worker: &'static str,
        command: Command,
    },
    CallGroup {
        call: GroupCall,
        child: &'a Child,
        /// The timeout of a mutating call, which may have to wait for children that stop slowly.
        timeout: Duration,
    },
    CallPool(PoolCall),
}

impl<'a> Step<'a> {
    pub(super) fn decode(
        operation: &Operation,
        group: &'a Group,
        pool: DynamicSupervisorFlags,
    ) -> Self {
        let value = operation.value;
        let child = &group.children[value as usize % group.children.len()];

        match Action::of(operation) {
            Action::Worker(action) => Self::Send {
                worker: if value.is_multiple_of(9) {
                    "nested1"
                } else {
                    child.id
                },
                command: action.command(Duration::from_millis(value % 400)),
            },
            Action::Group(action) => Self::CallGroup {
                call: GroupCall::decode(action, value, group),
                child,
                timeout: if value.is_multiple_of(7) {
                    Duration::from_millis(40)
                } else {
                    Duration::from_secs(30)
                },
            },
            Action::Pool(action) => Self::CallPool(PoolCall::decode(action, value, pool)),
        }
    }
}

/// A [`GroupAction`] with its arguments.
pub(super) enum GroupCall {
    KillChild,
    StartChild {
        is_invalid: bool,
    },
    RestartChild,
    RestartGroup,
    TerminateChild,
    DeleteChild,
    WhichChildren,
    WhichChild,
    CountChildren,
    FindSupervisor,
    Reconfigure(SupervisorFlags),
    Upgrade {
        flags: SupervisorFlags,
        shutdown: ShutdownPolicy,
    },
    Stop {
        timeout: Duration,
    },
}

impl GroupCall {
    fn decode(action: GroupAction, value: u64, group: &Group) -> Self {
        match action {
            GroupAction::KillChild => Self::KillChild,
            GroupAction::StartChild => Self::StartChild {
                is_invalid: value.is_multiple_of(5),
            },
            GroupAction::RestartChild => Self::RestartChild,
            GroupAction::RestartGroup => Self::RestartGroup,
            GroupAction::TerminateChild => Self::TerminateChild,
            GroupAction::DeleteChild => Self::DeleteChild,
            GroupAction::WhichChildren => Self::WhichChildren,
            GroupAction::WhichChild => Self::WhichChild,
            GroupAction::CountChildren => Self::CountChildren,
            GroupAction::FindSupervisor => Self::FindSupervisor,
            GroupAction::Reconfigure => Self::Reconfigure(modified_flags(group, value)),
            GroupAction::Upgrade => Self::Upgrade {
                flags: modified_flags(group, value),
                shutdown: ShutdownPolicy::Timeout(Duration::from_millis(value)),
            },
            GroupAction::Stop => Self::Stop {
                timeout: Duration::from_millis(value),
            },
        }
    }
}

/// Returns modified flags for the group. Some have a period of zero, which is invalid.
fn modified_flags(group: &Group, value: u64) -> SupervisorFlags {
    let mut flags = group.flags;
    let strategies = [
        Strategy::OneForOne,
        Strategy::OneForAll,
        Strategy::RestForOne,
        Strategy::DependentsForOne,
    ];
    flags.strategy = strategies[value as usize % 4];
    let is_invalid = value.is_multiple_of(6);
    flags.limit = RestartLimit {
        intensity: 1 + (value % 20) as u32,
        period: Duration::from_millis(if is_invalid { 0 } else { 100 + value }),
    };
    if value.is_multiple_of(5) {
        flags.auto_shutdown = AutoShutdown::Never;
    }
    flags
}

/// A [`PoolAction`] with its arguments.
pub(super) enum PoolCall {
    StartChild {
        job: Job,
        restart: Restart,
        is_invalid: bool,
    },
    TerminateChild {
        /// The index of the child, modulo the current number of children.
        index: usize,
    },
    CountChildren,
    Reconfigure(DynamicSupervisorFlags),
    Stop,
    /// Only look up the pool, as every call does first.
    LookUp,
}

impl PoolCall {
    fn decode(action: PoolAction, value: u64, pool: DynamicSupervisorFlags) -> Self {
        match action {
            PoolAction::StartChild => Self::StartChild {
                job: Job::decode(value),
                restart: match value % 3 {
                    0 => Restart::Permanent,
                    1 => Restart::Transient,
                    _ => Restart::Temporary,
                },
                is_invalid: value.is_multiple_of(7),
            },
            PoolAction::TerminateChild | PoolAction::EndChild => Self::TerminateChild {
                index: value as usize,
            },
            PoolAction::CountChildren => Self::CountChildren,
            PoolAction::Reconfigure => {
                let is_invalid = value.is_multiple_of(4);
                Self::Reconfigure(DynamicSupervisorFlags {
                    limit: RestartLimit {
                        intensity: 1 + (value % 10) as u32,
                        period: Duration::from_millis(if is_invalid { 0 } else { 200 + value }),
                    },
                    max_children: 1 + (value % 7) as usize,
                    backoff: pool.backoff,
                })
            }
            PoolAction::Stop if value.is_multiple_of(3) => Self::Stop,
            PoolAction::Stop => Self::LookUp,
        }
    }
}

/// The behaviour of a child of the pool.
#[derive(Clone, Copy)]
pub(super) enum Job {
    DeclinesToStart,
    Runs {
        duration: Duration,
        outcome: JobOutcome,
    },
}

#[derive(Clone, Copy)]
pub(super) enum JobOutcome {
    Succeeds,
    Fails,
    Panics,
    Hangs,
}

impl Job {
    const fn decode(value: u64) -> Self {
        let variant = value % 13;
        let outcome = match variant {
            0..3 => JobOutcome::Succeeds,
            3 => return Self::DeclinesToStart,
            4..7 => JobOutcome::Fails,
            7 => JobOutcome::Panics,
            _ => JobOutcome::Hangs,
        };
        Self::Runs {
            duration: Duration::from_millis(60 * variant),
            outcome,
        }
    }
}
