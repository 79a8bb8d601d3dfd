//! The invariants that a run checks itself, with one module for each checker key.

use crate::check::framework::Names;

/// The names of these checkers and their invariants.
pub const RUN_NAMES: &[Names] = &[
    Names::new("workload", "workload", &[workload::INVARIANTS]),
    Names::new("plan", "plan", &[plan::INVARIANTS]),
    Names::new("boot", "boot", &[boot::INVARIANTS]),
    Names::new("host", "host", &[host::INVARIANTS]),
    Names::new("program", "program", &[program::INVARIANTS]),
];

pub(super) mod workload {
    crate::check::invariants! {
        pub(crate) SUCCEEDS = "the workload sees what it must":
            "the workload completes without an error";
    }
}

pub(super) mod plan {
    crate::check::invariants! {
        pub(crate) VALID = "the plan can be run": "the plan is valid";
    }
}

pub(super) mod boot {
    crate::check::invariants! {
        pub(crate) SUCCEEDS = "every node boots";
    }
}

pub(super) mod host {
    crate::check::invariants! {
        pub(crate) NO_ERROR_WITHOUT_FAULTS = "without faults no program ends with an error":
            "no program fails in the absence of faults";
        pub(crate) RECOVERS = "every program runs after the faults have healed";
        pub(crate) NO_REAL_IO = "no node uses the real network or disk";
    }
}

pub(super) mod program {
    crate::check::invariants! {
        pub(crate) NO_ORPHANED_TASK = "no task is orphaned";
        pub(crate) NO_SWALLOWED_ERROR = "no error is swallowed";
        pub(crate) NO_UNEXPLAINED_ERROR = "nothing fails without a fault";
        pub(crate) DECODABLE = "every message can be decoded";
        pub(crate) DECODABLE_STATE = "every state of an actor can be decoded";
    }
}
