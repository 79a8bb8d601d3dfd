//! The interface for Steadfast's other packages, which require this exact version. It is not
//! public API, and can change in any release.
//!
//! `steadfast-scenarios` lists `HOST_NAMES` in the manual. `steadfast-cli` uses the rest to
//! translate a test file into a workload, and to describe the results of its sweep.

use std::ffi::OsString;

use steadfast_sim::fault::Episode;

use crate::{Process, Workload, WorkloadError};

pub use crate::invariants::HOST_NAMES;
pub use crate::workload::verdicts::Inconclusive;

/// Returns whether `Process::fail_call` accepts this name.
pub fn is_system_call(name: &str) -> bool {
    crate::platform::is_system_call(name)
}

/// Returns a warning if the system refuses to turn off address randomization.
pub fn randomization_warning() -> Option<String> {
    crate::platform::randomization_warning()
}

// Each of these calls the method of the same name, which documents it.

pub fn for_test_file(process: Process, search_path: OsString) -> Process {
    process.for_test_file(search_path)
}

pub fn check_platform() -> Result<(), WorkloadError> {
    Workload::check_platform()
}

pub fn expect_effect(workload: Workload, assertion: &'static str, episode: Episode) -> Workload {
    workload.expect_effect(assertion, episode)
}
