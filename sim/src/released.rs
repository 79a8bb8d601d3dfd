//! Paths that a release had and that the documentation omits. They only keep existing programs
//! compiling.
//!
//! The public module of the same name re-exports each module of this file.

use std::sync::Arc;
use std::time::Duration;

use crate::sweep::Reachability;
use crate::{BoxFuture, CapsuleFolder, Scenario, SimRuntime, Test};

pub(crate) mod root {
    pub use crate::__private::{AnnotatedRun, RUN_NAMES, insta as __insta, isolation};

    /// The entry points of earlier releases of `steadfast-host`.
    pub mod __host {
        pub use crate::__private::host::{
            addresses, asked_to_end, build_directory, call_site, clocks, depend_on,
            disable_stop_timeout, during_turn, fail, fail_with_panic, has_effective_fault,
            heal_faults, hint, host_names, host_outage, ignores_lost_panics, is_alive,
            mark_as_thread, node, record_output, restarts_on_failure, running_incarnation, seed,
            sometimes, spawn_thread, start_faults, unmonitored, violate, warn_once,
            watch_wall_clock, world,
        };
        #[cfg(all(target_os = "linux", target_env = "gnu"))]
        pub use crate::__private::isolation::replace_getaddrinfo;
    }

    /// The entry points of earlier releases of `steadfast-tokio`.
    pub mod __tokio {
        pub use crate::__private::tokio::{
            Interest, SimulatedFuture, TaskOwner, TimeoutStart, Tracked, asked_to_end, model,
            own_waker, panic_is_seen, spawn, timed_out, track,
        };
    }
}

pub(crate) mod check {
    #[cfg(not(steadfast_minimal))]
    pub use crate::__private::notes::{Asked, Heard, Reading, Row};
    #[cfg(not(steadfast_minimal))]
    pub use crate::__private::notes::{
        BackoffRules, BootNote, BootStateNote, ChildRules, LimitRules, ServiceNote, ServiceRules,
        ServiceStateNote, StatusNote, SupervisorAnswer, SupervisorCall, SupervisorNote,
        SupervisorRefusal, SupervisorRules,
    };
    #[cfg(not(steadfast_minimal))]
    pub use crate::__private::notes::{Leaving, ProposalAnswer, RequestAnswer};
    pub use crate::__private::notes::{SignalNote, ToldSignal};
    pub use crate::__private::{Names, names};
    #[cfg(not(steadfast_minimal))]
    pub use crate::check::builtin::{
        Agreement, Answers, Barriers, Boots, ChildFailures, ChildOrder, ClusterChildren, Conflicts,
        CounterBounds, CounterFacts, Decisions, DoubleBarriers, Exclusive, Fencing, Handover,
        Holders, Leaderships, LockHolders, Membership, NoDeadHolders, Observers, RaftLogs,
        RaftTerms, Refusals, RemoteMessages, RemoteTasks, Reports, RequestLifecycle, RestartBudget,
        Shutdown, Significance, Supervisors, Watchers,
    };
    pub use crate::check::builtin::{Claims, ErrorAccounting, Exits, Liveness, Orphans, Signals};

    /// Renamed to `ErrorAccounting`.
    #[deprecated(note = "renamed to `ErrorAccounting`")]
    pub type Books = ErrorAccounting;

    /// Renamed to `DoubleBarriers`.
    #[deprecated(note = "renamed to `DoubleBarriers`")]
    #[cfg(not(steadfast_minimal))]
    pub type Assemblies = DoubleBarriers;

    /// Renamed to `Barriers`.
    #[deprecated(note = "renamed to `Barriers`")]
    #[cfg(not(steadfast_minimal))]
    pub type Gates = Barriers;

    /// Renamed to `RequestLifecycle`.
    #[deprecated(note = "renamed to `RequestLifecycle`")]
    #[cfg(not(steadfast_minimal))]
    pub type Places = RequestLifecycle;

    /// Renamed to `NoDeadHolders`.
    #[deprecated(note = "renamed to `NoDeadHolders`")]
    #[cfg(not(steadfast_minimal))]
    pub type Endings = NoDeadHolders;
}

pub(crate) mod explain {
    pub use crate::__private::{
        CurvePoint, Divergence, chance_after, curve, objects, parting, steepest, story_between,
    };

    /// Renamed to `Divergence`.
    #[deprecated(note = "renamed to `Divergence`")]
    pub type Parting = Divergence;
}

pub(crate) mod report {
    pub use crate::__private::describe_key;
}

pub(crate) mod sockets {
    pub use crate::__private::Readiness;
}

#[doc(hidden)]
impl Test {
    pub const fn __with_processes(self) -> Self {
        self.with_processes()
    }

    pub const fn __with_controlled_faults(self) -> Self {
        self.with_controlled_faults()
    }

    #[must_use]
    pub fn __into_scenario(self) -> Arc<dyn Scenario> {
        self.into_program_scenario()
    }
}

#[doc(hidden)]
impl CapsuleFolder {
    #[must_use]
    pub fn __with_stem(self, stem: fn(&str) -> &str) -> Self {
        self.with_stem(stem)
    }
}

#[doc(hidden)]
impl Reachability {
    pub fn __results(&self) -> impl Iterator<Item = (String, bool)> + use<> {
        self.results()
    }
}

#[doc(hidden)]
impl SimRuntime {
    pub fn __stop_with(
        &self,
        stop: impl Fn(Duration) -> BoxFuture<'static, bool> + Send + Sync + 'static,
    ) {
        self.stop_with(stop);
    }
}
