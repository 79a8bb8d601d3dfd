//! The platforms on which process hosts cannot run.

use std::env::consts::{ARCH, OS};
use std::future::{Ready, ready};
use std::path::Path;
use std::process::Termination;
use std::sync::Arc;

use steadfast_sim::TestError;

use crate::Process;
use crate::process::Prepared;

/// The `main` function of a program.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Entry;

impl Entry {
    pub(crate) fn new<T: Termination>(_main: fn() -> T) -> Self {
        Self
    }
}

fn reason() -> String {
    format!(
        "process hosts need x86-64 Linux with glibc, and this test was built for {ARCH} {OS}: run \
         it on such a machine, or use `steadfast-tokio` and `Test::host`"
    )
}

pub(crate) fn check() -> Result<(), String> {
    Err(reason())
}

pub(crate) fn run(_name: &'static str, _process: Arc<Process>) -> Ready<Result<(), String>> {
    ready(Err(reason()))
}

pub(crate) const fn is_system_call(_name: &str) -> bool {
    true
}

pub(crate) fn prepared_directory(_process: Process, _output: &Path) -> Result<Prepared, TestError> {
    Err(reason().into())
}

pub(crate) const fn randomization_warning() -> Option<String> {
    None
}
