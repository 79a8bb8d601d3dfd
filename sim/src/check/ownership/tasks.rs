//! The owner, the connection and the result of each tokio task.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;

use super::joins::{Join, Joins, Waiter};
use super::log::{Log, LogLine, Logged};
use super::{Group, Kind, Ownership, Problem, Site, Wait};
use crate::trace::annotation::{Source, TaskChange};

/// The time after a task's own timer within which a wake-up may be the reply to what it did then.
const REPLY_TIME: u64 = 200_000_000;

/// Identifies a connection endpoint during its lifetime.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EndpointId {
    pub(crate) slot: u32,
    /// Distinguishes the endpoint from earlier ones in the same slot.
    pub(crate) number: u64,
}

/// The state of a connection, as seen from both of its ends.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ConnectionStatus {
    /// Whether the program has not closed its socket.
    pub(crate) is_held: bool,
    /// Whether both programs hold their sockets, and the connection works.
    pub(crate) is_connected: bool,
    /// Whether a listener has accepted this end.
    pub(crate) is_accepted: bool,
    /// Whether the other end has vanished without notice.
    pub(crate) is_half_open: bool,
    /// Whether a retransmission or a keepalive probe will detect that.
    pub(crate) will_time_out: bool,
    /// Whether the program has written since it last read data.
    pub(crate) awaits_reply: bool,
    /// Whether the program at the other end has.
    pub(crate) owes_reply: bool,
}

impl ConnectionStatus {
    /// Returns `true` if the peer that has opened the connection has vanished. The standard forms of
    /// most servers keep such a connection, so it gets only a note.
    pub(super) const fn has_lost_client(self) -> bool {
        self.is_accepted && self.is_half_open
    }
}

/// A TCP connection that a task has used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Link {
    pub(crate) end: EndpointId,
    pub(crate) is_accepted: bool,
    pub(crate) is_with_client: bool,
    pub(crate) remote: SocketAddr,
    pub(crate) opened_at: u64,
}

/// The start of a task.
pub(crate) struct Spawn {
    pub(crate) host: NodeId,
    /// The program. The checker adds the task.
    pub(crate) source: Source,
    /// `None` for the main task or a thread of a program.
    pub(crate) site: Option<Site>,
    pub(crate) parent: Option<u64>,
    /// The name of its program, unless a library has spawned it or an ancestor.
    pub(crate) program: Option<Label>,
    /// Whether it runs in an operating-system process, where its connections are unknown.
    pub(crate) is_in_process: bool,
}

/// The timers that a task has used in one poll.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Timers {
    pub(crate) has_elapsed: bool,
    pub(crate) is_pending: bool,
}

/// An event of a task or of its handle.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum TaskEvent {
    /// Only the runs that examine tasks report polls.
    Polled(Timers),
    Logged(LogLine),
    /// A timeout has elapsed that it created at this time.
    TimedOut {
        since: u64,
    },
    /// It is about to end with an error, and its future has the type of this name.
    Failing(String),
    Ended(TaskChange),
    /// Its handle has entered a `JoinSet`.
    Collected,
    /// That set also contains this task.
    CollectedWith(u64),
    /// Its handle is about to be polled.
    Awaited {
        /// `None` for untracked code.
        waiter: Option<u64>,
        /// The line of the outermost `select!`, `join!` or `try_join!` around the poll.
        line: Option<u32>,
    },
    /// `join!`, `try_join!` or `JoinSet::join_all` has received its result, and waits for others.
    Held,
    /// One of its own `try_join!`s returns an error, within the macro at this line.
    JoinFailed {
        line: u32,
    },
    /// The program waits for the next result of its `JoinSet`.
    SetAwaited,
    /// The program has checked, without waiting, whether it has finished.
    Checked,
    Joined,
    /// Its handle was dropped without being awaited.
    Detached,
    /// Its handle was awaited, and dropped before it returned the result.
    Abandoned,
    /// The program has called `abort` on its handle.
    Aborted,
}

/// The state of a task's join handle, with the time at which it was dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Handle {
    Held,
    Collected,
    Detached(u64),
    Abandoned(u64),
}

impl Handle {
    pub(super) const fn dropped_at(self) -> Option<u64> {
        match self {
            Self::Held | Self::Collected => None,
            Self::Detached(time) | Self::Abandoned(time) => Some(time),
        }
    }
}

/// The state of the task that has spawned a task.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Spawner {
    #[default]
    Running,
    Returned,
    /// It has returned an error, has panicked or was aborted.
    Failed,
}

/// The code whose last poll a census run remembers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Code {
    Site(Site),
    Program(u64),
    Libraries,
}

/// The purpose of a task, and the events that may have ended it.
#[derive(Default)]
pub(super) struct Purpose {
    /// The connection for which it was spawned.
    pub(super) origin: Option<Link>,
    pub(super) has_used_origin: bool,
    /// The connection that it used last.
    pub(super) link: Option<Link>,
    pub(super) spawner: Spawner,
    /// Whether its spawner has reconnected, and spawned the same task for the new connection.
    pub(super) is_replaced: bool,
    /// Whether it was spawned within a timeout, or just before one, that has elapsed.
    pub(super) has_timed_out: bool,
    /// Whether it still sends data, after the faults and the clients.
    pub(super) is_sending: bool,
}

/// A running task.
pub(super) struct Task {
    pub(super) spawn: Spawn,
    pub(super) spawned_at: u64,
    pub(super) spawned_by: Code,
    pub(super) handle: Handle,
    /// Whether its handle was dropped after the error of a task that was awaited with it.
    is_secondary: bool,
    /// Whether a dependency has written its future. This is determined only if it fails.
    is_of_dependency: bool,
    pub(super) purpose: Purpose,
    /// The time of its start or of its last timer.
    timer_at: u64,
    /// The last time at which something other than its own timers woke it.
    pub(super) served_at: u64,
    log: Log,
    pub(super) wait: Option<Box<Wait>>,
}

impl Task {
    fn code(&self, number: u64) -> Code {
        (self.spawn.site.clone()).map_or(Code::Program(number), Code::Site)
    }

    /// Returns the site of its `spawn`, or else the name of its program.
    pub(super) fn site(&self) -> Site {
        let program = || Site::named(self.spawn.source.name.clone());
        self.spawn.site.clone().unwrap_or_else(program)
    }

    pub(super) fn group(&self, kind: Kind) -> Option<Group> {
        Some(kind.of(self.spawn.host, self.spawn.site.clone()?))
    }
}

/// The number of swallowed errors that a late line of a log can still withdraw.
const SWALLOWED_MAX: usize = 4_096;

/// The error of a task, which has yet to be read.
pub(super) struct Unread {
    number: u64,
    pub(super) group: Group,
    source: Source,
    /// The problem if it never is.
    problem: Problem,
    message: String,
    was_seen_finished: bool,
    /// Whether a join holds it.
    is_held: bool,
    is_of_dependency: bool,
}

impl Unread {
    fn is_panic(&self) -> bool {
        self.problem == Problem::SwallowedPanic
    }
}

/// The tasks that one site has spawned on one incarnation.
#[derive(Default)]
pub(super) struct SiteHistory {
    pub(super) spawned: u64,
    /// The number of tasks that have returned without an error.
    pub(super) succeeded: u64,
    /// The number of tasks that were aborted.
    pub(super) aborted: u64,
    /// The number of times that the program has checked whether they have finished.
    checks: u64,
    /// Whether the program has awaited one of them, or its `JoinSet`.
    is_awaited: bool,
    /// The latest task that was spawned for a connection to each address.
    latest: BTreeMap<SocketAddr, u64>,
}

/// The history that stands in for that of a program's main task.
pub(super) static NO_SIBLINGS: SiteHistory = SiteHistory {
    spawned: 1,
    succeeded: 0,
    aborted: 0,
    checks: 0,
    is_awaited: false,
    latest: BTreeMap::new(),
};

/// The tasks of a run, by number.
#[derive(Default)]
pub(crate) struct Tasks {
    pub(super) running: BTreeMap<u64, Task>,
    pub(super) unread: BTreeMap<u64, Unread>,
    /// The latest errors that can no longer be read, oldest first. They are not yet findings, which
    /// keep only their first message.
    swallowed: VecDeque<Unread>,
    /// The finished tasks in a `JoinSet`, with the times of their ends.
    pub(super) unjoined: BTreeMap<u64, (Group, u64)>,
    /// The spawner, the spawn time and the number of each running task, for range queries.
    children: BTreeSet<(u64, u64, u64)>,
    pub(super) sites: BTreeMap<Group, SiteHistory>,
    pub(super) ran_at: BTreeMap<(NodeId, Code), u64>,
    /// The host and the time of the latest entry for a library's use of a connection.
    last_library_use: Option<(NodeId, u64)>,
    /// The number of reported polls, and that at which a step of a wait ends.
    pub(crate) polls: u64,
    pub(crate) polls_max: Option<u64>,
    last_number: u64,
    /// The last task that was spawned before the end of the workload, once that has come.
    pub(super) last_of_workload: Option<u64>,
    /// Whether the simulator is stopping all hosts at once, so that errors are expected.
    pub(crate) is_stopping: bool,
    /// The last accepted connection that an untracked task, such as one of axum, used on each host.
    library_links: BTreeMap<NodeId, Link>,
    joins: Joins,
    /// The time of the last poll in which a task's error or panic was read.
    error_read_at: Option<u64>,
    /// The same for a panic alone.
    panic_read_at: Option<u64>,
    /// The first task of each host that failed before the final signal, and was joined after it.
    joined_at_exit: BTreeMap<NodeId, Unread>,
}

impl Tasks {
    pub(crate) fn get(&self, number: Option<u64>) -> Option<&Spawn> {
        Some(&self.running.get(&number?)?.spawn)
    }

    pub(crate) fn numbers(&self) -> Vec<u64> {
        self.running.keys().copied().collect()
    }

    pub(crate) const fn end_workload(&mut self) {
        self.last_of_workload = Some(self.last_number);
    }

    pub(crate) fn set_wait(&mut self, number: u64, wait: Wait) {
        if let Some(task) = self.running.get_mut(&number) {
            task.wait = Some(Box::new(wait));
        }
    }

    pub(crate) fn attribute_to_dependency(&mut self, number: u64) {
        if let Some(task) = self.running.get_mut(&number) {
            task.is_of_dependency = true;
        }
    }

    /// Records that a task, or else a library, has used a connection.
    pub(crate) fn used(&mut self, now: u64, host: NodeId, number: Option<u64>, link: Link) {
        let Some(task) = number.and_then(|number| self.running.get_mut(&number)) else {
            // Code often uses a connection several times in one poll.
            if self.last_library_use.replace((host, now)) != Some((host, now)) {
                self.ran_at.insert((host, Code::Libraries), now);
            }
            if link.is_accepted {
                self.library_links.insert(host, link);
            }
            return;
        };
        let purpose = &mut task.purpose;
        let previous = purpose.link.replace(link);
        if previous.is_some_and(|previous| previous.end == link.end) {
            return;
        }
        // A task was spawned for an accepted connection if that is older, and is the first that it uses.
        let is_inherited = link.opened_at <= task.spawned_at;
        let is_same_remote = purpose.origin.map(|origin| origin.remote) == Some(link.remote);
        if purpose.origin == Some(link) || link.is_accepted && is_inherited && previous.is_none() {
            purpose.origin = Some(link);
            purpose.has_used_origin = true;
        } else if link.is_accepted || is_same_remote {
            // It serves several clients, or reconnects by itself.
            purpose.origin = None;
            purpose.has_used_origin = false;
        }
    }

    /// Records that a task has sent data.
    #[inline]
    pub(crate) fn sent(&mut self, number: Option<u64>) {
        if self.last_of_workload.is_some()
            && let Some(task) = number.and_then(|number| self.running.get_mut(&number))
        {
            task.purpose.is_sending = true;
        }
    }

    /// Returns the connection on whose behalf the spawner is running.
    fn inherited_link(&self, spawn: &Spawn, is_open: impl Fn(&Link) -> bool) -> Option<Link> {
        let Some(parent) = spawn.parent.and_then(|parent| self.running.get(&parent)) else {
            return self.library_links.get(&spawn.host).copied().filter(is_open);
        };
        let links = [parent.purpose.link.filter(is_open), parent.purpose.origin];
        // A request that the parent serves takes precedence over the connections that it has opened.
        let links = links.into_iter().flatten();
        links.min_by_key(|link| !link.is_accepted)
    }

    fn polled(&mut self, now: u64, number: u64, timers: Timers) -> Option<()> {
        self.polls += 1;
        let task = self.running.get_mut(&number)?;
        self.ran_at
            .insert((task.spawn.host, task.code(number)), now);
        if timers.has_elapsed {
            task.timer_at = now;
        } else if now > task.timer_at + REPLY_TIME {
            task.served_at = now;
        }
        if task.spawn.is_in_process {
            task.wait = Some(Box::new(Wait::in_process(now, timers)));
        }
        Some(())
    }

    fn update_children(&mut self, parent: u64, since: u64, update: impl Fn(&mut Purpose)) {
        for (.., child) in self.children.range((parent, since, 0)..(parent + 1, 0, 0)) {
            if let Some(child) = self.running.get_mut(child) {
                update(&mut child.purpose);
            }
        }
    }

    /// Records that the program awaits a task that is running or has failed, and returns its group.
    fn mark_awaited(&mut self, number: u64) -> Option<Group> {
        let group = match self.running.get(&number) {
            Some(task) => task.group(Kind::Tasks)?,
            None => self.unread.get(&number)?.group.clone(),
        };
        if let Some(history) = self.sites.get_mut(&group) {
            history.is_awaited = true;
        }
        Some(group)
    }

    fn awaited(&mut self, now: u64, number: u64, waiter: Option<u64>, line: Option<u32>) {
        let Some(Group { host, site, .. }) = self.mark_awaited(number) else {
            // It has finished without an error, so its join no longer matters.
            return self.joins.resume(number);
        };
        let waiter = waiter.map_or(Waiter::Untracked(host), Waiter::Task);
        let join = Join::Awaited(waiter, line);
        self.joins.on_poll(now, number, &site, join);
    }

    /// Accepts the error of a task that its `select!` has just cancelled. Had the task been slower, it
    /// would have had no result.
    fn aborted(&mut self, now: u64, number: u64) {
        let is_error = |unread: &Unread| !unread.is_panic();
        if self.joins.has_lost_select(now, number) && self.unread.get(&number).is_some_and(is_error)
        {
            self.unread.remove(&number);
        }
    }

    fn checked(&mut self, number: u64) -> Option<()> {
        let group = match self.unread.get_mut(&number) {
            Some(unread) => {
                unread.was_seen_finished = true;
                unread.group.clone()
            }
            None => self.running.get(&number)?.group(Kind::Tasks)?,
        };
        self.sites.get_mut(&group)?.checks += 1;
        Some(())
    }

    /// Returns `true` if a task has failed since the last round of a loop that joins the finished tasks
    /// of its site from time to time.
    fn awaits_join(&self, unread: &Unread) -> bool {
        let history = self.sites.get(&unread.group);
        !unread.was_seen_finished && history.is_some_and(|site| site.checks > 1 && site.spawned > 1)
    }

    /// Returns `true` if an error is that of a task of the workload, and no loop is about to read it.
    pub(super) fn is_overdue(&self, unread: &Unread) -> bool {
        Some(unread.number) <= self.last_of_workload && !self.awaits_join(unread)
    }

    /// Returns the tasks that have panicked, and whose owners hold their handles without ever awaiting one
    /// of that site. Another owner may be about to read the panic.
    pub(super) fn unread_panics(&self) -> BTreeSet<u64> {
        let is_awaited = |group| self.sites.get(group).is_some_and(|site| site.is_awaited);
        let panics = self.unread.values().filter(|unread| unread.is_panic());
        let unawaited = panics.filter(|unread| !is_awaited(&unread.group));
        unawaited.map(|unread| unread.number).collect()
    }

    pub(super) fn remove_host(&mut self, host: NodeId) {
        self.running.retain(|_, task| task.spawn.host != host);
        self.unjoined.retain(|_, (group, _)| group.host != host);
        self.ran_at.retain(|(other, _), _| *other != host);
        self.library_links.remove(&host);
        if !self.is_stopping {
            self.sites.retain(|group, _| group.host != host);
            self.unread.retain(|_, unread| unread.group.host != host);
        }
    }
}

impl Ownership {
    /// Registers a task, and returns its number.
    pub(crate) fn spawned(
        &mut self,
        now: u64,
        mut spawn: Spawn,
        status: &dyn Fn(EndpointId) -> ConnectionStatus,
    ) -> u64 {
        let tasks = &mut self.tasks;
        tasks.last_number += 1;
        let number = tasks.last_number;
        spawn.source.task = spawn.site.as_ref().map(|site| (number, site.place.clone()));
        let origin = tasks.inherited_link(&spawn, |link| status(link.end).is_held);
        let spawner = (spawn.parent).and_then(|id| Some(tasks.running.get(&id)?.code(id)));
        let task = Task {
            spawn,
            spawned_at: now,
            spawned_by: spawner.unwrap_or(Code::Libraries),
            handle: Handle::Held,
            is_secondary: false,
            is_of_dependency: false,
            purpose: Purpose {
                origin,
                ..Purpose::default()
            },
            timer_at: now,
            served_at: 0,
            log: Log::default(),
            wait: None,
        };
        if let Some(group) = task.group(Kind::Tasks) {
            let history = tasks.sites.entry(group.clone()).or_default();
            history.spawned += 1;
            (tasks.children).extend(task.spawn.parent.map(|parent| (parent, now, number)));
            // A task for a new connection to an address replaces the task for one that has ended.
            if let Some(link) = origin.filter(|link| !link.is_accepted)
                && let Some(previous) = history.latest.insert(link.remote, number)
                && let Some(Task { purpose, .. }) = tasks.running.get_mut(&previous)
                && let Some(old) = purpose.origin.filter(|old| *old != link)
            {
                purpose.is_replaced = !status(old.end).is_connected;
            }
            self.counts.change(now, group, |count| count + 1);
        }
        tasks.running.insert(number, task);
        number
    }

    /// Applies an event. Returns `None` if it no longer matters, as after the end of its task.
    pub(crate) fn on_task(&mut self, now: u64, number: u64, event: TaskEvent) -> Option<()> {
        let tasks = &mut self.tasks;
        match event {
            TaskEvent::Polled(timers) => tasks.polled(now, number, timers)?,
            TaskEvent::Logged(line) => tasks.running.get_mut(&number)?.log.add(now, line),
            TaskEvent::TimedOut { since } => {
                tasks.joins.on_timeout(now, Waiter::Task(number));
                tasks.update_children(number, since, |child| child.has_timed_out = true);
            }
            // The runtime resolves this event, because it knows the dependencies.
            TaskEvent::Failing(_) => {}
            TaskEvent::Ended(end) => self.ended(now, number, end)?,
            TaskEvent::Collected => tasks.running.get_mut(&number)?.handle = Handle::Collected,
            TaskEvent::CollectedWith(member) => tasks.joins.add_beside(number, member),
            TaskEvent::Awaited { waiter, line } => tasks.awaited(now, number, waiter, line),
            TaskEvent::Held => tasks.unread.get_mut(&number)?.is_held = true,
            TaskEvent::JoinFailed { line } => {
                let join = Join::Awaited(Waiter::Task(number), Some(line));
                tasks.joins.fail(join, None);
            }
            TaskEvent::SetAwaited => {
                tasks.mark_awaited(number);
                tasks.joins.resume(number);
            }
            TaskEvent::Checked => tasks.checked(number)?,
            TaskEvent::Aborted => tasks.aborted(now, number),
            TaskEvent::Joined => self.released(now, number, None)?,
            TaskEvent::Detached => self.released(now, number, Some(Handle::Detached(now)))?,
            TaskEvent::Abandoned => self.released(now, number, Some(Handle::Abandoned(now)))?,
        }
        Some(())
    }

    fn ended(&mut self, now: u64, number: u64, end: TaskChange) -> Option<()> {
        let tasks = &mut self.tasks;
        let task = tasks.running.remove(&number)?;
        let group = task.group(Kind::Tasks)?;
        if let Some(parent) = task.spawn.parent {
            tasks.children.remove(&(parent, task.spawned_at, number));
        }
        let mut spawner = Spawner::Failed;
        if end == TaskChange::Returned {
            tasks.sites.get_mut(&group)?.succeeded += 1;
            spawner = Spawner::Returned;
        } else if end == TaskChange::Dropped {
            tasks.sites.get_mut(&group)?.aborted += 1;
        }
        tasks.update_children(number, 0, |child| child.spawner = spawner);
        self.counts.change(now, group.clone(), |count| count - 1);
        if task.handle == Handle::Collected {
            let group = task.group(Kind::Unjoined)?;
            tasks.unjoined.insert(number, (group.clone(), now));
            self.counts.change(now, group, |count| count + 1);
        }
        let is_panic = matches!(end, TaskChange::Panicked(_));
        let (TaskChange::Failed(message) | TaskChange::Panicked(message)) = end else {
            return Some(());
        };
        let problem = match task.log.covers(now, &message) {
            _ if tasks.is_stopping => return None,
            _ if is_panic => Problem::SwallowedPanic,
            _ if task.is_secondary => return None,
            Logged::Yes => Problem::LoggedError,
            Logged::Possibly => Problem::PossiblyLoggedError,
            Logged::No => Problem::SwallowedError,
        };
        let source = task.spawn.source;
        let unread = Unread {
            number,
            group,
            source,
            problem,
            message,
            was_seen_finished: false,
            is_held: false,
            is_of_dependency: task.is_of_dependency,
        };
        if task.handle.dropped_at().is_some() {
            self.swallow(unread, task.handle);
        } else {
            tasks.unread.insert(number, unread);
        }
        Some(())
    }

    /// Records that a handle was `dropped`, or else has returned its result.
    fn released(&mut self, now: u64, number: u64, dropped: Option<Handle>) -> Option<()> {
        let tasks = &mut self.tasks;
        if let Some((group, _)) = tasks.unjoined.remove(&number) {
            self.counts.change(now, group, |count| count - 1);
        }
        let unread = tasks.unread.remove(&number);
        if let (None, Some(unread)) = (dropped, &unread) {
            tasks.joins.on_error_read(number, &unread.group.site);
        }
        if dropped.is_none() {
            tasks.joins.on_result(now, number);
        }
        let is_secondary = tasks.joins.remove(number);
        // Code that returns the first error of several tasks drops the others in the same poll.
        let follows_error = tasks.error_read_at == Some(now);
        let Some(unread) = unread else {
            let task = tasks.running.get_mut(&number)?;
            task.handle = dropped?;
            // A task that its owner has awaited before belongs to the join of that wait.
            let was_next = matches!(task.handle, Handle::Detached(_)) && task.spawned_at < now;
            task.is_secondary = is_secondary || follows_error && was_next;
            return Some(());
        };
        // A test that expects an error does not thereby expect a panic.
        let is_panic = unread.is_panic();
        let is_excused = follows_error && (!is_panic || tasks.panic_read_at == Some(now));
        match dropped {
            Some(_) if is_secondary && !is_panic => {}
            _ if tasks.is_stopping && tasks.awaits_join(&unread) => {}
            Some(handle) if !is_excused => self.swallow(unread, handle),
            Some(_) | None => {
                tasks.error_read_at = Some(now);
                if is_panic {
                    tasks.panic_read_at = Some(now);
                }
                if tasks.is_stopping {
                    let host = unread.group.host;
                    tasks.joined_at_exit.entry(host).or_insert(unread);
                }
            }
        }
        Some(())
    }

    /// Returns `true` if a running task may have logged this error.
    pub(crate) fn may_have_logged(&self, now: u64, number: u64, message: &str) -> bool {
        (self.tasks.running.get(&number))
            .is_some_and(|task| task.log.covers(now, message) != Logged::No)
    }

    /// Records that a task's error was written to a log just after its end.
    pub(crate) fn on_late_log(&mut self, number: u64) {
        if let Some(unread) = self.tasks.unread.get_mut(&number) {
            unread.problem = Problem::LoggedError;
        } else {
            self.tasks.swallowed.retain(|error| error.number != number);
        }
    }

    /// Reports the errors that not even the shutdown of their programs has read.
    pub(crate) fn report_unread_errors(&mut self) {
        for unread in std::mem::take(&mut self.tasks.unread).into_values() {
            if self.tasks.is_overdue(&unread) {
                self.swallow(unread, Handle::Held);
            }
        }
    }

    /// Reports the error that a program has returned after the final signal. `is_explained` means that
    /// a fault or the stop of a peer may have caused it.
    pub(crate) fn report_exit_error(
        &mut self,
        host: NodeId,
        source: Source,
        error: &str,
        is_explained: bool,
    ) {
        // That task failed while all hosts were running, so their stop does not explain the error.
        if let Some(unread) = self.tasks.joined_at_exit.remove(&host) {
            let reason =
                format!("it was joined only at the shutdown, and `main` returned: {error}");
            return self.report_unread(unread, &reason);
        }
        let site = Site::named(source.name.clone());
        let problem = if is_explained {
            Problem::ExitError
        } else {
            Problem::FailedExit
        };
        self.report(problem, &site, source, error);
    }

    fn swallow(&mut self, mut unread: Unread, handle: Handle) {
        // An owner that has awaited a future wants its result, whichever crate has written it.
        let was_wanted = unread.is_held || matches!(handle, Handle::Abandoned(_));
        if unread.is_of_dependency && !was_wanted && unread.problem != Problem::LoggedError {
            unread.problem = Problem::DependencyError;
        }
        let reason = match handle {
            Handle::Held if unread.is_held => {
                "a join still holds it, and waits for its other parts"
            }
            Handle::Abandoned(_) => "its owner had stopped waiting for it",
            Handle::Detached(_) => "its handle or `JoinSet` was dropped",
            Handle::Held | Handle::Collected => "its handle or `JoinSet` was never joined",
        };
        self.report_unread(unread, reason);
    }

    fn report_unread(&mut self, mut unread: Unread, reason: &str) {
        unread.message += &format!(" ({reason})");
        self.tasks.swallowed.push_back(unread);
        self.flush_swallowed(SWALLOWED_MAX);
    }

    /// Adds the swallowed errors to the findings, except the `kept` latest.
    pub(super) fn flush_swallowed(&mut self, kept: usize) {
        while self.tasks.swallowed.len() > kept
            && let Some(lost) = self.tasks.swallowed.pop_front()
        {
            let is_open =
                (self.open_panics.as_ref()).is_none_or(|open| open.contains(&lost.number));
            if is_open {
                self.count(lost.problem, &lost.group.site, lost.source, &lost.message);
            }
        }
    }
}
