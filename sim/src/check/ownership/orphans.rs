//! The rules that find a single orphan, which a fault has left behind. Leaks that grow are counted
//! instead.
//!
//! A task is a *suspect* if the reason for which it was spawned may have ended. It is an orphan if it
//! is still a suspect long after the faults and the clients, and does not behave like a worker that a
//! request has started for later requests too. In doubt, it is not reported.

use std::collections::BTreeSet;
use std::time::Duration;

use super::finding::{CUT_SHORT, duration_text};
use super::tasks::{Handle, NO_SIBLINGS, SiteHistory, Spawner, Task, Unread};
use super::{ConnectionStatus, Kind, Ownership, Problem, Surroundings, Timers, WAIT_MAX};

/// The time that suspects have to finish. It exceeds TCP's connect timeout and longest backoff.
pub(crate) const LINGER: Duration = Duration::from_secs(150);

/// The time without a poll after which a task's timer is a timeout, and not that of a loop.
const IDLE_MIN: Duration = Duration::from_secs(70);

/// A kind of pending operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operation {
    /// A new connection or a datagram.
    Listen,
    /// A termination signal.
    Shutdown,
    /// Any other I/O, on a socket or a stalled disk.
    Socket,
    Timer,
    /// One that the simulator does not implement. Only a backtrace can refine it into those below.
    Unknown,
    /// The next message on a channel.
    Queue,
    /// A notification, which may be rare.
    Signal,
    /// A reply, a lock or room in a channel, which another task owes.
    Handoff,
}

/// The pending operations of a task.
pub(crate) struct Wait {
    /// The operations as the simulator sees them, in every build. Only these can fail a run.
    pub(crate) observed: Vec<Operation>,
    /// The same, refined by backtraces. These only describe a task.
    pub(crate) guessed: Vec<Operation>,
    pub(crate) description: String,
    /// Whether it reads from a connection whose other end has vanished.
    pub(crate) is_half_open: bool,
    /// The state of a future that it has left in a queue, and no longer polls.
    pub(crate) unpolled: Option<String>,
    /// The time at which the task last ran.
    pub(crate) since: u64,
}

impl Wait {
    pub(super) fn in_process(since: u64, timers: Timers) -> Self {
        let (operation, description) = if timers.is_pending {
            (Operation::Timer, "a timer")
        } else {
            (Operation::Unknown, "a socket, a channel or another future")
        };
        let description = description.to_owned();
        Self {
            observed: vec![operation],
            guessed: vec![operation],
            description,
            is_half_open: false,
            unpolled: None,
            since,
        }
    }
}

/// The reason why a task is a suspect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cause {
    Abandoned,
    /// The peer has vanished from a connection that the task's program has opened.
    PeerVanished,
    Replaced,
    /// The peer has vanished from a connection that the program has accepted.
    ClientVanished,
    ConnectionEnded,
    SpawnerFailed,
    SpawnerTimedOut,
    /// It is detached, and other tasks of its site have finished.
    Straggler,
}

impl Cause {
    /// Returns `true` if it also holds for a long job that a request has started on purpose.
    const fn fits_a_job(self) -> bool {
        matches!(
            self,
            Self::ConnectionEnded | Self::SpawnerFailed | Self::Straggler
        )
    }

    const fn describe(self) -> &'static str {
        match self {
            Self::Abandoned => "its owner stopped waiting for it without aborting it",
            Self::Replaced => "its connection has ended, and a new task serves the next one",
            Self::PeerVanished | Self::ClientVanished => {
                "its peer has vanished, and it has no timeout or keepalive"
            }
            Self::ConnectionEnded => "the connection for which it was spawned has ended",
            Self::SpawnerFailed => "the task that spawned it has failed",
            Self::SpawnerTimedOut => "the operation that spawned it has timed out",
            Self::Straggler => "its handle was dropped, and it has no timeout",
        }
    }
}

/// A running task with the state of its connections.
struct Suspect<'a> {
    number: u64,
    task: &'a Task,
    siblings: &'a SiteHistory,
    /// The accepted connection for which it was spawned.
    request: Option<ConnectionStatus>,
    /// The connection that it used last, unless that is the one of its request.
    upstream: Option<ConnectionStatus>,
}

impl Suspect<'_> {
    const fn is_detached(&self) -> bool {
        matches!(self.task.handle, Handle::Detached(_))
    }

    const fn serves_request(&self) -> bool {
        self.request.is_some() && self.task.purpose.has_used_origin
    }

    /// Returns the reasons for suspicion, strongest first.
    fn causes(&self) -> impl Iterator<Item = Cause> + use<> {
        let Self { task, request, .. } = *self;
        let purpose = &task.purpose;
        // Without its connections, a detached task cannot be distinguished from a service.
        let is_detached = self.is_detached() && !task.spawn.is_in_process;
        let has_lost_server =
            (self.upstream).is_some_and(|status| status.is_half_open && !status.is_accepted);
        let mut connections = self.upstream.into_iter().chain(request);
        let has_lost_client = connections.any(ConnectionStatus::has_lost_client);
        // The program cannot know that a half-open connection has ended.
        let has_ended = request.is_some_and(|status| !status.is_connected && !status.is_half_open);
        let is_forsaken = request.is_none() && purpose.spawner == Spawner::Failed;
        let is_late = !self.serves_request() && self.siblings.succeeded > 0;
        // The job of a request may still fail.
        let may_be_job =
            task.spawn.is_in_process && self.is_detached() && self.siblings.spawned > 1;
        let causes = [
            matches!(task.handle, Handle::Abandoned(_)).then_some(Cause::Abandoned),
            has_lost_server.then_some(Cause::PeerVanished),
            (purpose.is_replaced && purpose.origin.is_some()).then_some(Cause::Replaced),
            has_lost_client.then_some(Cause::ClientVanished),
            has_ended.then_some(Cause::ConnectionEnded),
            (is_detached && is_forsaken).then_some(Cause::SpawnerFailed),
            (is_detached && purpose.has_timed_out).then_some(Cause::SpawnerTimedOut),
            (is_detached && is_late || may_be_job).then_some(Cause::Straggler),
        ];
        // The main task of a program has no owner, and was not spawned for any connection.
        let is_main = task.spawn.site.is_none();
        let causes = causes.into_iter().flatten();
        causes.filter(move |cause| !is_main || *cause == Cause::PeerVanished)
    }

    /// Returns the reason why a task that is waiting for any of `operations` is an orphan. `is_idle`
    /// means that it has not run for a long time, and `has_deadline` that a timeout may yet end it.
    fn verdict(
        &self,
        operations: &[Operation],
        is_idle: bool,
        has_deadline: bool,
    ) -> Option<Cause> {
        use Operation::{Listen, Shutdown, Socket, Unknown};
        let awaits = |any: &[Operation]| operations.iter().any(|operation| any.contains(operation));
        let is_singleton = self.siblings.spawned == 1;
        let awaits_reply = self.upstream.is_some_and(|status| status.awaits_reply);
        let is_owed = |op: &Operation| *op == Socket && awaits_reply;
        let is_stuck = is_idle && operations.iter().all(is_owed);
        // Its siblings were stopped, but the error path of its own spawner skipped that.
        let was_forgotten =
            self.task.purpose.spawner == Spawner::Failed && self.siblings.succeeded > 0;
        // An idle worker, or the driver of a pooled connection.
        let is_worker = awaits(&[Unknown]) && !was_forgotten
            || awaits(&[Socket]) && self.upstream.is_some_and(|status| status.is_connected);
        // It awaits `pending()`, has never used a connection, and nothing shows that it was meant to be
        // stopped. If each request leaves such a task, the census finds that.
        let is_parked = operations.is_empty()
            && self.siblings.aborted == 0
            && self.task.purpose.spawner != Spawner::Failed
            && self.task.purpose.link.is_none()
            && !self.request.is_some_and(|status| status.is_held);
        self.causes().find(|cause| match cause {
            _ if awaits(&[Listen]) => false,
            // Without its connections, the only task of a site cannot be distinguished from a service.
            _ if self.task.spawn.is_in_process && is_singleton => false,
            Cause::ConnectionEnded | Cause::Straggler if is_parked => false,
            // A task that is owed a reply may also watch for the shutdown.
            Cause::Abandoned if awaits(&[Shutdown]) => !is_singleton && awaits(&[Unknown]),
            // A program may wait briefly for an early failure of a service, and then detach it.
            Cause::Abandoned => !(is_singleton && self.task.purpose.is_sending),
            _ if has_deadline => false,
            Cause::PeerVanished => is_idle && awaits(&[Socket]) && !awaits(&[Unknown]),
            _ if awaits(&[Shutdown]) => false,
            Cause::Replaced => true,
            Cause::ClientVanished => is_idle && awaits(&[Socket]),
            Cause::ConnectionEnded => {
                let is_per_request = self.serves_request() || self.is_detached() && !is_singleton;
                self.request.is_some_and(|status| status.is_held)
                    || is_stuck && !self.is_subscription()
                    || is_per_request && !is_worker
            }
            Cause::SpawnerFailed => is_stuck || !is_worker,
            Cause::SpawnerTimedOut => is_stuck || self.siblings.succeeded > 0 && !is_worker,
            Cause::Straggler => is_stuck,
        })
    }

    /// Returns `true` if the server has adopted it. It may then wait for data, as a lost request does.
    fn is_subscription(&self) -> bool {
        let task = self.task;
        let is_adopted = task.handle.dropped_at().is_none()
            && (task.spawn.parent.is_none() || task.purpose.spawner != Spawner::Running);
        is_adopted && !self.serves_request() && self.siblings.succeeded == 0
    }
}

/// A task that is an orphan unless it finishes.
pub(crate) struct Orphan {
    number: u64,
    cause: Cause,
    /// Whether it may be a long job, or within a timeout of its own.
    may_finish: bool,
}

impl Ownership {
    /// Returns the running suspects among the tasks of the workload.
    fn suspects<'a>(&'a self, surroundings: &dyn Surroundings) -> Vec<Suspect<'a>> {
        let suspect = |(number, task): (&u64, &'a Task)| {
            let request = task.purpose.origin.filter(|link| link.is_accepted);
            let upstream = task.purpose.link.filter(|link| Some(*link) != request);
            let siblings = match task.group(Kind::Tasks) {
                Some(group) => self.tasks.sites.get(&group)?,
                None => &NO_SIBLINGS,
            };
            let suspect = Suspect {
                number: *number,
                task,
                siblings,
                request: request.map(|link| surroundings.connection(link.end)),
                upstream: upstream.map(|link| surroundings.connection(link.end)),
            };
            let is_suspect = suspect.causes().next().is_some() && self.examines(&task.site());
            is_suspect.then_some(suspect)
        };
        let last = self.tasks.last_of_workload.unwrap_or(0);
        self.tasks
            .running
            .range(..=last)
            .filter_map(suspect)
            .collect()
    }

    pub(crate) fn suspected_tasks(&self, surroundings: &dyn Surroundings) -> Vec<u64> {
        self.suspects(surroundings)
            .iter()
            .map(|suspect| suspect.number)
            .collect()
    }

    /// Returns `true` if a task or an actor may be an orphan, or an error may never be read.
    pub(crate) fn has_suspects(&self, surroundings: &dyn Surroundings) -> bool {
        let may_stay_unread =
            |unread: &Unread| self.tasks.is_overdue(unread) && self.examines(&unread.group.site);
        !self.suspects(surroundings).is_empty()
            || self.tasks.unread.values().any(may_stay_unread)
            || (self.actors.orphans().iter()).any(|(_, site)| self.examines(site))
    }

    /// Returns the inspected suspects that are orphans. They have had the time `waited` to finish.
    pub(crate) fn orphans(
        &self,
        surroundings: &dyn Surroundings,
        now: u64,
        waited: Duration,
    ) -> Vec<Orphan> {
        let is_idle =
            |wait: &Wait| Duration::from_nanos(now - wait.since) >= IDLE_MIN.min(waited / 2);
        let has_deadline = |task: &Task| {
            let link = task.purpose.link;
            let will_time_out =
                link.is_some_and(|link| surroundings.connection(link.end).will_time_out);
            task.wait.as_ref().is_some_and(|wait| {
                is_idle(wait) && wait.observed.contains(&Operation::Timer)
                    || will_time_out && wait.observed.contains(&Operation::Socket)
            })
        };
        // The task that reaches its deadline may end the others of its connection.
        let running = self.tasks.running.values();
        let timed: BTreeSet<_> = running
            .filter(|task| has_deadline(task))
            .filter_map(|task| Some(task.purpose.origin?.end))
            .collect();
        let judge = |suspect: Suspect<'_>| {
            let Suspect { number, task, .. } = suspect;
            let wait = task.wait.as_ref()?;
            let origin = task.purpose.origin;
            let may_end =
                has_deadline(task) || origin.is_some_and(|link| timed.contains(&link.end));
            let cause = suspect.verdict(&wait.observed, is_idle(wait), may_end)?;
            // The unknown operation may be a timeout of the real tokio.
            let may_time_out = is_idle(wait) && wait.observed.contains(&Operation::Unknown);
            // A note is not worth a longer wait.
            let may_finish =
                cause != Cause::ClientVanished && (may_end || may_time_out || cause.fits_a_job());
            Some(Orphan {
                number,
                cause,
                may_finish,
            })
        };
        self.suspects(surroundings)
            .into_iter()
            .filter_map(judge)
            .collect()
    }

    /// Returns `true` if a longer wait may clear an orphan.
    pub(crate) fn may_finish(&self, orphan: &Orphan) -> bool {
        orphan.may_finish && self.tasks.running.contains_key(&orphan.number)
    }

    /// Reports those that are still running after the time `waited`, and the orphaned actors.
    pub(crate) fn report_orphans(&mut self, orphans: &[Orphan], waited: Duration) {
        for orphan in orphans {
            if let Some(task) = self.tasks.running.get(&orphan.number)
                && let Some(wait) = &task.wait
            {
                let mut detail = format!(
                    "{}; {} after the faults and clients ended, it still waits for {}",
                    orphan.cause.describe(),
                    duration_text(waited),
                    wait.description
                );
                if orphan.may_finish && waited < WAIT_MAX {
                    detail += CUT_SHORT;
                }
                let problem = if orphan.cause == Cause::ClientVanished {
                    Problem::VanishedPeer
                } else if task.spawn.site.is_none() {
                    Problem::StrandedProgram
                } else {
                    Problem::OrphanedTask
                };
                self.report(problem, &task.site(), task.spawn.source.clone(), &detail);
            }
        }
        for (source, site) in self.actors.orphans() {
            let detail = "the process that spawned it has exited, and its address was dropped; an \
                          actor from `spawn` belongs to the node, so use `spawn_child` for a helper";
            self.report(Problem::OrphanedActor, &site, source, detail);
        }
    }
}
