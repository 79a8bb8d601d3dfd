//! The problems of a run, grouped by their site.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::growth::Growth;
use super::{Kind, Site};
use crate::trace::annotation::Source;
use crate::trace::render::OneLine;

/// The number of failures in one run from which a process counts as failing repeatedly.
pub(crate) const REPEATS_MIN: u64 = 3;

/// The number of counts that a finding lists before the last one.
const LISTED_MAX: usize = 5;

/// The maximum length of a finding's description, in characters.
const DETAIL_MAX: usize = 500;

const UNEXPLAINED: &str = "with no fault to explain it";

/// The end of a finding whose tasks have had less than [`WAIT_MAX`](super::WAIT_MAX) to end.
pub(super) const CUT_SHORT: &str =
    "; the wait has reached its limit of events, so a long job would look the same";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Problem {
    Undecodable,
    Leak(Kind),
    OrphanedTask,
    OrphanedActor,
    SwallowedError,
    SwallowedPanic,
    DroppedReply,
    /// A child process has died of a signal that neither a fault nor another process has sent.
    KilledChild,
    /// The runtime of a process has printed the uncaught exception or panic of a thread.
    FailedThread,
    /// A task has logged the error that was never read. This only clears its site, and is not shown.
    LoggedError,
    /// Its task has written a line that may or may not be about that error.
    PossiblyLoggedError,
    /// A process runs tasks of tokio without reporting them.
    UnexaminedTasks,
    /// A client has failed while a disk did. It may only have rejected a correct error response.
    FailedClient,
    /// An operation of a client, or a request to an actor, has failed with no fault to explain it.
    FailedOperation,
    /// A worker or an actor has failed with no fault to explain it.
    FailedProcess,
    /// `SystemBuilder::run` would have returned an error, with no fault to explain it.
    SystemError,
    /// A program has returned an error after the final signal. The stop of its peers may explain it.
    ExitError,
    /// A count has grown, and the census run could not examine it.
    UnexaminedGrowth,
    /// A program was down with an error when a call crashed or restarted its host.
    ErrorBeforeRestart,
    /// The error of a dependency's future was never read. Its callers usually receive the error too.
    DependencyError,
    /// A peer has vanished from an accepted connection that has no timeout or keepalive.
    VanishedPeer,
    /// A program has returned an error after the final signal, which nothing else explains.
    FailedExit,
    /// The main function of a program is an orphan.
    StrandedProgram,
    /// A test without hosts has a client that accepts connections, and so is exempt from faults.
    ServingClient,
}

impl Problem {
    pub(crate) const fn is_leak(self) -> bool {
        matches!(self, Self::Leak(_))
    }
}

/// All occurrences of one problem at one site, in one run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Finding {
    pub(crate) problem: Problem,
    pub(crate) site: Site,
    pub(crate) count: u64,
    /// The successive counts of a site that has grown.
    pub(super) growth: Option<Growth>,
    /// The source and the description of the first occurrence.
    pub(crate) source: Source,
    pub(crate) detail: String,
    /// The program's code for which a library has spawned that task.
    pub(crate) caller: Option<String>,
}

impl Finding {
    /// Creates a finding whose occurrences have yet to be counted.
    pub(super) fn new(problem: Problem, site: Site, source: Source, detail: &str) -> Self {
        Self {
            problem,
            site,
            count: 0,
            growth: None,
            source,
            detail: detail.chars().take(DETAIL_MAX).collect(),
            caller: None,
        }
    }

    fn counted(&self, noun: &str) -> String {
        match self.count {
            1 => format!("1 {noun}"),
            count => format!("{count} {noun}s"),
        }
    }

    /// Describes its occurrences as members of this kind.
    fn members(&self, kind: Kind) -> String {
        let (place, function) = (OneLine(&self.site.place), OneLine(&self.site.function));
        match kind {
            Kind::Tasks => format!("{} spawned at {place} (`{function}`)", self.counted("task")),
            Kind::Actors => format!("{} of the type `{place}`", self.counted("actor")),
            Kind::Unjoined => format!("the results of {}", self.members(Kind::Tasks)),
            Kind::Resource(resource) => {
                format!("{} {} of {function}", self.count, resource.words().1)
            }
        }
    }

    pub(crate) fn heading(&self) -> String {
        let (place, function) = (OneLine(&self.site.place), OneLine(&self.site.function));
        let growth = self
            .growth
            .as_ref()
            .map_or_else(String::new, describe_growth);
        let (tasks, actors) = (self.members(Kind::Tasks), self.members(Kind::Actors));
        let times = self.counted("time");
        match self.problem {
            Problem::Undecodable => {
                format!("no other node can decode a message or reply of the actor `{place}`")
            }
            Problem::Leak(kind) => format!("orphan: {} leak: {growth}", self.members(kind)),
            Problem::UnexaminedGrowth => {
                format!("cannot determine whether {place} leaks; its count was {growth}")
            }
            Problem::FailedClient => format!(
                "{function} failed during a disk error: it has found a bug, or must handle the response"
            ),
            Problem::UnexaminedTasks => format!("the tasks of {function} were not checked"),
            Problem::ErrorBeforeRestart => {
                format!("`{place}` returned an error before a call crashed or restarted it")
            }
            Problem::ExitError => format!("`{place}` returned an error after the final signal"),
            Problem::FailedExit => {
                format!("`{place}` returned an error after the final signal, {UNEXPLAINED}")
            }
            Problem::StrandedProgram => format!("orphan: the main task of `{place}` waits forever"),
            Problem::ServingClient => format!(
                "the client `{place}` is a server, and no fault affects a client; declare it with \
                 `.host(…)`, or add `.no_faults()`"
            ),
            Problem::SwallowedPanic => format!("swallowed error: {tasks} panicked"),
            Problem::OrphanedTask => format!("orphan: {tasks} never finished"),
            Problem::OrphanedActor => format!("orphan: {actors} never stopped"),
            Problem::SwallowedError | Problem::LoggedError => {
                format!("swallowed error: {tasks} returned an error that was never read")
            }
            Problem::DependencyError => {
                format!("{tasks} ran the future of a dependency, whose error was never read")
            }
            Problem::VanishedPeer => format!(
                "{place} keeps accepted connections whose peers have vanished; enable TCP \
                 keepalive, or add an idle timeout"
            ),
            Problem::PossiblyLoggedError => {
                format!("cannot determine whether {tasks} logged an error that was never read")
            }
            Problem::DroppedReply => format!(
                "swallowed error: the actor `{place}` replied with an error to {} without a caller",
                self.counted("message")
            ),
            Problem::KilledChild => {
                format!("swallowed error: the child process {function} died of a signal {times}")
            }
            Problem::FailedThread => {
                format!("swallowed error: {function} had an uncaught exception or panic {times}")
            }
            Problem::FailedOperation => {
                format!("the operation `{place}` failed {times} {UNEXPLAINED}")
            }
            Problem::FailedProcess => format!("`{place}` failed {UNEXPLAINED}"),
            Problem::SystemError => {
                format!("the system would have exited with an error, {UNEXPLAINED}")
            }
        }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (host, detail) = (OneLine(&self.source.name), OneLine(&self.detail));
        write!(f, "{}\n  on {host}: {detail}", self.heading())?;
        match &self.caller {
            Some(caller) => write!(f, "\n  the library's caller: {}", OneLine(caller)),
            None => Ok(()),
        }
    }
}

fn describe_growth(growth: &Growth) -> String {
    match growth {
        Growth::Time { counts, interval } => {
            let interval = duration_text(Duration::from_nanos(*interval));
            format!("{} at intervals of {interval}", list(counts))
        }
        Growth::Repetitions(counts) => format!("{} after each run of the clients", list(counts)),
        Growth::Rounds(counts) => format!("{} after each round of work", list(counts)),
        Growth::Pauses(counts) => format!("{} after each pause of the clients", list(counts)),
        Growth::Unexamined(counts) => list(counts),
    }
}

fn list(counts: &[usize]) -> String {
    let mut texts = Vec::from_iter(counts.iter().map(ToString::to_string));
    if texts.len() > LISTED_MAX + 1 {
        texts.splice(LISTED_MAX..texts.len() - 1, ["…".to_owned()]);
    }
    texts.join(", ")
}

/// Returns the length of a wait, rounded to a unit that suits it. `humantime` does not round.
pub(super) fn duration_text(duration: Duration) -> String {
    match duration.as_secs() {
        0..10 => format!("{duration:.1?}"),
        seconds @ 10..600 => format!("{seconds} s"),
        seconds @ 600..36_000 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3_600),
    }
}
