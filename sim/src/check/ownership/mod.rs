//! The checker for leaks, orphaned tasks and swallowed errors in code that no supervisor owns.
//!
//! It is pure: `run/runtime/ownership` passes it events with their times, in nanoseconds.
//!
//! | module | contents |
//! |---|---|
//! | `tasks`, `actors` | the owner, connection and result of each task; the user's actors |
//! | `log` | the rule for an error that its task has logged |
//! | `authorship` | the rule for the error of a future that a dependency has written |
//! | `joins` | the rule for the errors of tasks that are awaited together |
//! | `counts` | the number of tasks, actors and operating-system resources of each site |
//! | `growth` | the rules that distinguish a leak from a bounded number |
//! | `leaks` | the application of those rules in a census run |
//! | `orphans` | the rules for a single task whose purpose has ended |
//! | `waits` | the waiting tasks that a report lists |
//! | `finding`, `site` | the results, and the code that each is about |

mod actors;
mod authorship;
mod counts;
mod finding;
mod growth;
mod joins;
mod leaks;
mod log;
mod orphans;
mod site;
mod tasks;
#[cfg(test)]
mod tests;
mod waits;

use std::collections::{BTreeMap, BTreeSet};

use steadfast_base::runtime::NodeId;

use crate::trace::annotation::Source;

pub(crate) use actors::{Excuse, actor_site};
pub(crate) use authorship::{Author, TypeName};
pub(crate) use counts::{Counts, Group, Kind};
pub use counts::{Holding, LastUse, Member, Resource};
use finding::REPEATS_MIN;
pub(crate) use finding::{Finding, Problem};
pub(crate) use growth::{CensusRun, WAIT_MAX};
pub(crate) use leaks::{INSPECTED_MAX, Survey};
pub(crate) use log::LogLine;
pub use log::Sink;
pub(crate) use orphans::{LINGER, Operation, Wait};
pub(crate) use site::Site;
pub(crate) use tasks::{ConnectionStatus, EndpointId, Link, Spawn, TaskEvent, Timers};

/// The facts about hosts and connections that no event reports.
pub(crate) trait Surroundings {
    fn source(&self, host: NodeId) -> Source;
    fn connection(&self, end: EndpointId) -> ConnectionStatus;
    /// Returns the program and the port at the other end of a connection.
    fn peer(&self, end: EndpointId) -> Option<String>;
    /// Returns the connections that a host holds.
    fn connections(&self, host: NodeId) -> Vec<ConnectionStatus>;
}

/// The tasks, actors and resources of one run, and the findings about them.
#[derive(Default)]
pub(crate) struct Ownership {
    pub(crate) tasks: tasks::Tasks,
    pub(crate) actors: actors::Actors,
    pub(crate) counts: Counts,
    pub(crate) census_run: Option<CensusRun>,
    /// The patterns of the sites that the test allows. Scenarios have no list, and no findings.
    pub(crate) allowed: Option<Vec<&'static str>>,
    found: BTreeMap<(Problem, Site), Finding>,
    /// `None` until the findings are closed. Then the tasks whose unread panics can still be reported.
    open_panics: Option<BTreeSet<u64>>,
}

impl Ownership {
    pub(crate) const fn is_in_test(&self) -> bool {
        self.allowed.is_some()
    }

    /// Returns `true` in a census run, once the test's own workload has ended.
    pub(crate) fn is_repeating(&self) -> bool {
        (self.census_run.as_ref()).is_some_and(|run| !run.early.is_empty())
    }

    fn examines(&self, site: &Site) -> bool {
        (self.allowed.as_ref())
            .is_some_and(|allowed| !allowed.iter().any(|pattern| site.matches(pattern)))
    }

    /// Counts an occurrence of a problem, unless the findings are [closed](Self::close).
    pub(crate) fn report(&mut self, problem: Problem, site: &Site, source: Source, detail: &str) {
        if self.open_panics.is_none() {
            self.count(problem, site, source, detail);
        }
    }

    fn count(&mut self, problem: Problem, site: &Site, source: Source, detail: &str) {
        // Repeated requests may cause errors in a correct program, but should kill no child.
        let counts = self.census_run.is_none() || problem == Problem::KilledChild;
        if self.examines(site) && counts {
            let new = || Finding::new(problem, site.clone(), source, detail);
            let entry = self.found.entry((problem, site.clone()));
            entry.or_insert_with(new).count += 1;
        }
    }

    /// Adds the findings of a census run. Of several hosts with the same site, the first is kept.
    pub(crate) fn add(&mut self, findings: Vec<Finding>) {
        for finding in findings {
            let key = (finding.problem, finding.site.clone());
            self.found.entry(key).or_insert(finding);
        }
    }

    /// Keeps the findings so far, and ignores all later ones, except the loss of an earlier panic.
    pub(crate) fn close(&mut self) {
        self.flush_swallowed(0);
        self.open_panics = Some(self.tasks.unread_panics());
    }

    /// Returns `true` if a panic was still unread when the findings were closed.
    pub(crate) fn has_open_panics(&self) -> bool {
        (self.open_panics.as_ref()).is_some_and(|open| !open.is_empty())
    }

    pub(crate) fn take_findings(&mut self) -> impl Iterator<Item = Finding> + use<> {
        self.flush_swallowed(0);
        std::mem::take(&mut self.found).into_values()
    }

    /// Forgets a host that has crashed or exited.
    pub(crate) fn remove_host(&mut self, host: NodeId) {
        self.tasks.remove_host(host);
        self.actors.remove_host(host);
        self.counts.remove_host(host);
    }
}
