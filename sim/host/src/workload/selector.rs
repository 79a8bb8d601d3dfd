//! Runs the commands that choose the target of a fault when it is due.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, select};
use steadfast_sim::__private::host;
use steadfast_sim::__private::host::printable;
use steadfast_sim::sockets::address;
use steadfast_sim::{Key, NodeId, SimRuntime};

use super::history::QUOTED_MAX;
use super::phases::until;
use super::progress::{Progress, Violation};
use super::readiness::PROBE_TIME_MAX;
use crate::{Process, invariants, platform};
use steadfast_sim::__private::assertions::SELECTS;

/// The pause after an attempt that has named no host.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

pub(super) struct Selector {
    name: &'static str,
    /// The node that stands for its result in the plan.
    placeholder: NodeId,
    process: Arc<Process>,
    assertion: &'static str,
}

/// The best result of a selector in a run.
enum Outcome {
    Unused,
    Failed(String),
    Selected,
}

impl Selector {
    pub(super) fn new(name: &'static str, placeholder: NodeId, process: Arc<Process>) -> Self {
        Self {
            name,
            placeholder,
            process,
            assertion: format!("{SELECTS}`{name}`").leak(),
        }
    }

    /// Chooses targets until the faults end.
    pub(super) async fn run(
        &self,
        runtime: &SimRuntime,
        has_late_host: bool,
    ) -> Result<(), Violation> {
        host::sometimes(runtime, self.assertion, false);
        let mut outcome = Outcome::Unused;
        {
            let ended = pin!(until(runtime, |progress| progress.have_faults_ended));
            let serving = pin!(self.serve(runtime, &mut outcome));
            if let Either::Right((violation, _)) = select(ended, serving).await {
                return Err(violation);
            }
        }
        // A change of the hosts can leave a system without a leader, as a fault can.
        let has_changed = |progress: &mut Progress| {
            !progress.wanted_versions.is_empty() || !progress.exited.is_empty()
        };
        let is_disturbed = has_late_host
            || Progress::with(runtime, has_changed)
            || host::has_effective_fault(runtime);
        match outcome {
            Outcome::Failed(reason) if !is_disturbed => Err(self.violation(&format!(
                "named no host, although no fault had an effect\nits last attempt: {reason}"
            ))),
            Outcome::Unused | Outcome::Failed(_) | Outcome::Selected => Ok(()),
        }
    }

    /// Chooses the targets of the faults that a census run repeats. Returns only an error.
    pub(super) async fn repeat(&self, runtime: &SimRuntime) -> Result<(), String> {
        Err(self.serve(runtime, &mut Outcome::Unused).await.detail)
    }

    /// Runs the command whenever an episode waits for it. Returns only if its output is invalid.
    async fn serve(&self, runtime: &SimRuntime, outcome: &mut Outcome) -> Violation {
        let world = host::world(runtime);
        let name = self.name;
        let mut key = Key::new(host::seed(runtime), "selector").with_text(name);
        loop {
            let is_due = |_: &mut Progress| host::awaits_selection(runtime, self.placeholder);
            until(runtime, is_due).await;
            let words = match self.attempt(runtime).await {
                Ok(words) => words,
                Err(reason) => {
                    runtime.note(format!("{name} selects no host: {reason}"));
                    if !matches!(outcome, Outcome::Selected) {
                        *outcome = Outcome::Failed(reason);
                    }
                    world.sleep(RETRY_PAUSE).await;
                    continue;
                }
            };
            let hosts = words.iter().map(|word| self.find(runtime, word));
            let hosts = match hosts.collect::<Result<Vec<_>, _>>() {
                Ok(hosts) => hosts,
                Err(violation) => return violation,
            };
            key = key.with(1);
            let (host, node) = hosts[key.below(hosts.len() as u64) as usize];
            runtime.note(format!("{name} selects {host}"));
            host::select(runtime, self.placeholder, node);
            host::sometimes(runtime, self.assertion, true);
            *outcome = Outcome::Selected;
        }
    }

    /// Runs the command once, and returns the words that it has printed. There is at least one.
    async fn attempt(&self, runtime: &SimRuntime) -> Result<Vec<String>, String> {
        Progress::with(runtime, |progress| {
            progress.selections.insert(self.name, Vec::new())
        });
        let running = platform::run(self.name, self.process.clone());
        let result = host::world(runtime).within(PROBE_TIME_MAX, running).await;
        let words = Progress::with(runtime, |progress| progress.selections.remove(self.name));
        result.ok_or_else(|| format!("it timed out after {PROBE_TIME_MAX:?}"))??;
        let words = words.filter(|words| !words.is_empty());
        words.ok_or_else(|| "it printed nothing to standard output".to_owned())
    }

    /// Returns the host with this name or address.
    fn find(&self, runtime: &SimRuntime, word: &str) -> Result<(&'static str, NodeId), Violation> {
        let nodes = Progress::with(runtime, |progress| progress.nodes.clone());
        let is_meant =
            |(name, node): &(&str, NodeId)| *name == word || address(*node).to_string() == word;
        let mut hosts = nodes.iter().map(|(name, node)| (*name, *node));
        hosts.find(is_meant).ok_or_else(|| {
            let quoted = printable(&word.chars().take(QUOTED_MAX).collect::<String>());
            let names = Vec::from_iter(nodes.keys().copied()).join(", ");
            self.violation(&format!(
                "printed \"{quoted}\", which is not the name or address of a host\nprint one of \
                 {names}, and any other text to standard error"
            ))
        })
    }

    fn violation(&self, text: &str) -> Violation {
        Violation {
            invariant: invariants::SELECTOR_SUCCEEDS,
            detail: format!("the selector {} {text}", self.name),
        }
    }
}

/// Collects a line of standard output, if the program `name` is a selector.
pub(super) fn collect(runtime: &SimRuntime, name: &str, line: &str) {
    Progress::with(runtime, |progress| {
        if let Some(words) = progress.selections.get_mut(name) {
            words.extend(line.split_whitespace().map(str::to_owned));
        }
    });
}
