//! Transactions, queues and the user's checker as the models of a workload.

use std::time::Duration;

use steadfast_sim::__private::host;
use steadfast_sim::check::consistency::{Delivery, Isolation, ListAppend, Queue};
use steadfast_sim::{SimRuntime, Test};

use super::builder::{Workload, WorkloadError};
use super::checker::{self, CHECKER};
use super::export::Export;
use super::history::{Judgement, QUOTED_MAX, Role, Tally};
use super::output::{HISTORY, intern};
use super::phases::CHECK;
use super::progress::{Progress, Violation};
use crate::{Process, invariants};
use steadfast_sim::__private::assertions::{INTERACTED, SUCCEEDS};

impl Workload {
    /// Checks the transactions that the programs print with [`ListAppend`]. The [check](Self::check)
    /// must read every key that has an acknowledged append.
    pub fn list_append_model(mut self, isolation: Isolation) -> Self {
        let checker = move || ListAppend::new(HISTORY, isolation).final_reader(CHECK);
        let is_strict = isolation == Isolation::StrictSerializable;
        let add = move |test: Test| test.checker(checker);
        self.model = Some((Judgement::Transactions { is_strict }, Box::new(add)));
        self
    }

    /// Checks the messages that the programs print with [`Queue`]. The [check](Self::check) must
    /// drain every queue.
    pub fn queue_model(mut self, delivery: Delivery) -> Self {
        let checker = move || Queue::new(HISTORY, delivery).final_reader(CHECK);
        let add = move |test: Test| test.checker(checker);
        self.model = Some((Judgement::Queue, Box::new(add)));
        self
    }

    /// Sets a program that runs after the [check](Self::check) and decides whether the history is
    /// valid, alone or in addition to a model.
    ///
    /// It reads `/steadfast/history.json`, and prints `true` or `false` as its last word. The run fails
    /// unless that is `true` and the program succeeds. The manual page
    /// `docs/histories.md` specifies the file.
    pub fn checker(mut self, process: Process) -> Self {
        self.checker = Some(process);
        let unchanged = |test: Test| test;
        (self.model).get_or_insert_with(|| (Judgement::Custom, Box::new(unchanged)));
        self
    }
}

/// Resolves the real paths of the checker.
pub(super) fn complete_checker(process: Option<Process>) -> Result<Option<Process>, WorkloadError> {
    let process = process.map(|process| process.complete(CHECKER)).transpose();
    process.map_err(|error| WorkloadError::Process(CHECKER, error))
}

/// Keeps the events of a run if it has a checker.
pub(super) fn start(runtime: &SimRuntime, checker: Option<&Process>) {
    let export = checker.map(|_| Export::default());
    Progress::with(runtime, |progress| progress.history.export = export);
}

/// Judges what only these models require of a complete history.
pub(super) async fn finish(
    runtime: &SimRuntime,
    tally: &Tally,
    judgement: Option<Judgement>,
    checker: Option<&Process>,
    timeout: Duration,
) -> Result<(), Violation> {
    if let Some(Judgement::Transactions { .. }) = judgement {
        host::sometimes(runtime, INTERACTED, tally.has_observed(Role::Client));
    }
    for (name, has_succeeded) in &tally.names {
        let name: String = name.chars().take(QUOTED_MAX).collect();
        let message = format!("{SUCCEEDS}{name:?}");
        let assertion = Progress::with(runtime, |progress| intern(progress, &message));
        let assertion = assertion.map_err(|limit| Violation {
            invariant: invariants::CHECKABLE_HISTORY,
            detail: format!("the operations have too many names: {limit}"),
        })?;
        host::sometimes(runtime, assertion, *has_succeeded);
    }
    match checker.zip(tally.export.as_ref()) {
        Some((checker, history)) => checker::run(runtime, checker, history, timeout).await,
        None => Ok(()),
    }
}
