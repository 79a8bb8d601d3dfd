//! The owner, the connection and the result of each tokio task.

use std::net::SocketAddr;
use std::task::Waker;

use steadfast::__private::collections::{SortedMap, SortedSet};
use steadfast::Label;
use steadfast::runtime::NodeId;

use super::census::{Activity, Group, recount};
use super::finding::{Problem, report};
use super::site::Site;
use super::tracked::current_task;
use super::verdict::Spawner;
use super::wait::Wait;
use crate::run::runtime::State;
use crate::run::runtime::annotate::annotate_as;
use crate::run::runtime::sockets::EndpointId;
use crate::trace::annotation::{ProgramEvent, Source, TaskChange};

/// The state of a task's join handle.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Handle {
    Held,
    Joined,
    /// It was dropped without being awaited.
    Detached,
    /// It was awaited, and dropped before it returned the result.
    Abandoned,
}

/// A TCP connection that a task has used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Link {
    pub(crate) end: EndpointId,
    pub(crate) is_accepted: bool,
    pub(crate) remote: SocketAddr,
    pub(crate) opened_at: u64,
}

/// The result of a task that has failed.
#[derive(Debug, Clone)]
pub(super) struct TaskError {
    pub(super) message: String,
    pub(super) is_panic: bool,
}

/// A task that is running, or whose error has yet to be read.
pub(super) struct Task {
    pub(super) host: NodeId,
    /// `None` for the main task or a thread of a program.
    pub(super) site: Option<Site>,
    pub(super) program: Option<Label>,
    pub(super) parent: Option<u64>,
    pub(super) spawned_at: u64,
    /// The activity of its site or program, and of its spawner's.
    pub(super) activity: Activity,
    pub(super) spawner_activity: Activity,
    /// In a census run, the last time at which something other than its own timers woke it.
    pub(super) served_at: u64,
    /// The time at which its handle was dropped.
    pub(super) detached_at: Option<u64>,
    pub(super) spawner: Spawner,
    pub(super) handle: Handle,
    /// The connection for which it was spawned.
    pub(super) origin: Option<Link>,
    pub(super) has_used_origin: bool,
    /// The connection that it used last.
    pub(super) link: Option<Link>,
    /// Whether its spawner has reconnected, and spawned the same task for the new connection.
    pub(super) is_replaced: bool,
    pub(super) has_timed_out: bool,
    pub(super) is_sending: bool,
    pub(super) error: Option<TaskError>,
    /// Whether the program has seen that it has finished with that error.
    pub(super) was_seen_finished: bool,
    pub(super) waker: Option<Waker>,
    /// Whether its next poll must determine `wait`.
    pub(super) is_inspected: bool,
    pub(super) wait: Option<Box<Wait>>,
}

/// The tasks that one site has spawned on one incarnation.
#[derive(Default)]
pub(super) struct SiteHistory {
    pub(super) spawned: u64,
    /// The number of tasks that have returned without an error.
    pub(super) succeeded: u64,
    /// The number of times that the program has checked whether they have finished.
    pub(super) checks: u64,
    /// The latest task that was spawned for a connection to each address.
    latest: SortedMap<SocketAddr, u64>,
}

/// Orders tasks by spawner and then by spawn time, for range queries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ChildKey {
    parent: u64,
    spawned_at: u64,
    task: u64,
}

impl ChildKey {
    /// Returns the smallest key of a task that `parent` spawned at `spawned_at`.
    const fn first(parent: u64, spawned_at: u64) -> Self {
        Self {
            parent,
            spawned_at,
            task: 0,
        }
    }
}

/// The tracked tasks of a run, by number.
#[derive(Default)]
pub(crate) struct Tasks {
    pub(super) all: SortedMap<u64, Task>,
    /// The running tasks that have a spawner.
    children: SortedSet<ChildKey>,
    pub(super) sites: SortedMap<(NodeId, Site), SiteHistory>,
    pub(super) last_number: u64,
    pub(super) is_workload_over: bool,
    /// The last accepted connection that an untracked task, such as one of axum, used on each host.
    library_links: SortedMap<NodeId, Link>,
    /// The time of the last poll in which a task's error was read.
    error_read_at: Option<u64>,
    /// The first task of each host that failed before the final signal, and was joined after it.
    joined_at_exit: SortedMap<NodeId, (Source, Task)>,
}

/// Records that the running code has used a connection.
#[inline]
pub(crate) fn used(state: &mut State, now: u64, host: NodeId, link: Link) {
    if current_task().is_none() {
        state.counts.activity(host, Group::Libraries).set(now);
    }
    state.tracked.used(host, link);
}

impl Tasks {
    #[inline]
    fn used(&mut self, host: NodeId, link: Link) {
        let Some(task) = current_task().and_then(|number| self.all.get_mut(&number)) else {
            if link.is_accepted {
                self.library_links.insert(host, link);
            }
            return;
        };
        let previous = task.link.replace(link);
        if previous.is_some_and(|previous| previous.end == link.end) {
            return;
        }
        // A task was spawned for an accepted connection if that is older, and is the first that it uses.
        let is_inherited = link.opened_at <= task.spawned_at;
        if task.origin == Some(link) || link.is_accepted && is_inherited && previous.is_none() {
            task.origin = Some(link);
            task.has_used_origin = true;
        } else if link.is_accepted
            || task
                .origin
                .is_some_and(|origin| origin.remote == link.remote)
        {
            // It serves several clients, or reconnects by itself.
            task.origin = None;
            task.has_used_origin = false;
        }
    }

    /// Records that the running code has sent data.
    #[inline]
    pub(crate) fn sent(&mut self) {
        if self.is_workload_over
            && let Some(task) = current_task().and_then(|number| self.all.get_mut(&number))
        {
            task.is_sending = true;
        }
    }

    /// Records that a timeout has elapsed which the running task created at the time `since`.
    pub(super) fn timed_out(&mut self, since: u64) {
        if let Some(parent) = current_task() {
            self.update_children(parent, since, |child| child.has_timed_out = true);
        }
    }

    fn update_children(&mut self, parent: u64, since: u64, update: impl Fn(&mut Task)) {
        for key in self
            .children
            .range(ChildKey::first(parent, since)..ChildKey::first(parent + 1, 0))
        {
            if let Some(child) = self.all.get_mut(&key.task) {
                update(child);
            }
        }
    }

    /// Records that the program has checked, without waiting, whether a task has finished.
    pub(super) fn checked(&mut self, number: u64) {
        let Some(task) = self.all.get_mut(&number) else {
            return;
        };
        task.was_seen_finished = task.error.is_some();
        if let Some(site) = task.site.clone()
            && let Some(history) = self.sites.get_mut(&(task.host, site))
        {
            history.checks += 1;
        }
    }

    /// Returns `true` if a task has failed since the last round of a loop that joins the finished tasks
    /// of its site from time to time.
    pub(super) fn awaits_join(&self, task: &Task) -> bool {
        let site = task.site.clone();
        let history = site.and_then(|site| self.sites.get(&(task.host, site)));
        !task.was_seen_finished
            && history.is_some_and(|history| history.checks > 1 && history.spawned > 1)
    }

    /// Remembers a task's waker, and returns whether this poll must be inspected.
    pub(super) fn before_poll(&mut self, number: u64, waker: &Waker) -> bool {
        self.all.get_mut(&number).is_some_and(|task| {
            task.waker.get_or_insert_with(|| waker.clone());
            std::mem::take(&mut task.is_inspected)
        })
    }

    /// Forgets the tasks of a host that has crashed or exited, and returns their wakers. Unread errors
    /// stay if `keeps_errors` is set.
    pub(crate) fn remove_host(&mut self, host: NodeId, keeps_errors: bool) -> Vec<Waker> {
        self.sites
            .retain(|(other, _), _| keeps_errors || *other != host);
        self.library_links.remove(&host);
        let is_removed =
            |_: &u64, task: &mut Task| task.host == host && !(keeps_errors && task.error.is_some());
        let removed = self.all.extract_if(.., is_removed);
        removed.filter_map(|(_, task)| task.waker).collect()
    }

    /// Returns the name of the program that a task belongs to.
    pub(crate) fn program(&self, number: Option<u64>) -> Option<Label> {
        self.all.get(&number?)?.program.clone()
    }
}

/// Returns the source of an annotation or a finding of a task, or of other code on `host`.
pub(crate) fn source(state: &State, host: NodeId, number: Option<u64>) -> Source {
    let task = number
        .and_then(|number| state.tracked.all.get(&number))
        .filter(|task| task.host == host);
    let place = task.and_then(|task| Some(task.site.as_ref()?.place.clone()));
    let program = task.and_then(|task| task.program.clone());
    Source {
        node: (host != state.workload_host()).then_some(host),
        name: program.unwrap_or_else(|| state.program_name(host)),
        task: number.zip(place),
    }
}

fn annotate_task(state: &mut State, now: u64, number: u64, event: ProgramEvent) {
    if state.annotator.is_some() && !state.journal.is_closed() {
        let source = source(state, state.tracked.all[&number].host, Some(number));
        annotate_as(state, now, source, event);
    }
}

/// Registers a task that the running code spawns, and returns its number and its activity.
pub(super) fn spawned(
    state: &mut State,
    now: u64,
    host: NodeId,
    site: Option<Site>,
    name: Option<Label>,
) -> (u64, Activity) {
    let is_main = name.is_some();
    let parent = current_task();
    let origin = inherited_link(state, host, parent);
    let mut activity_of = |group| state.counts.activity(host, group).clone();
    let activity = site.clone().map(Group::Tasks).map(&mut activity_of);
    let activity = activity.unwrap_or_default();
    let tasks = &mut state.tracked;
    let spawner = parent.and_then(|parent| tasks.all.get(&parent));
    let spawner_activity =
        spawner.map_or_else(|| activity_of(Group::Libraries), |it| it.activity.clone());
    tasks.last_number += 1;
    let number = tasks.last_number;
    let task = Task {
        host,
        site: site.clone(),
        program: name.or_else(|| tasks.program(parent)),
        parent,
        spawned_at: now,
        activity: activity.clone(),
        spawner_activity,
        served_at: 0,
        detached_at: None,
        spawner: Spawner::Running,
        handle: Handle::Held,
        origin,
        has_used_origin: false,
        link: None,
        is_replaced: false,
        has_timed_out: false,
        is_sending: false,
        error: None,
        was_seen_finished: false,
        waker: None,
        is_inspected: false,
        wait: None,
    };
    tasks.all.insert(number, task);
    let Some(site) = site else {
        if is_main && host == state.workload_host() {
            annotate_task(state, now, number, ProgramEvent::Started);
        }
        return (number, activity);
    };
    let history = tasks.sites.entry((host, site.clone())).or_default();
    history.spawned += 1;
    if let Some(parent) = parent {
        tasks.children.insert(ChildKey {
            parent,
            spawned_at: now,
            task: number,
        });
    }
    if let Some(link) = origin.filter(|link| !link.is_accepted) {
        // A task for a new connection to an address replaces the task for a connection that has ended.
        let previous = history.latest.insert(link.remote, number);
        if let Some(previous) = previous.and_then(|previous| tasks.all.get_mut(&previous))
            && let Some(old) = previous.origin.filter(|old| *old != link)
        {
            previous.is_replaced = !state.sockets.status(old.end).is_connected;
        }
    }
    annotate_task(state, now, number, ProgramEvent::Task(TaskChange::Spawned));
    recount(state, now, host, Group::Tasks(site), |count| count + 1);
    (number, activity)
}

/// Returns the connection on whose behalf `parent` is running.
fn inherited_link(state: &State, host: NodeId, parent: Option<u64>) -> Option<Link> {
    let is_open = |link: &Link| state.sockets.status(link.end).is_held;
    let Some(parent) = parent.and_then(|parent| state.tracked.all.get(&parent)) else {
        return state
            .tracked
            .library_links
            .get(&host)
            .copied()
            .filter(is_open);
    };
    let last_used = parent.link.filter(is_open);
    // A request that the parent serves takes precedence over the connections that it has opened.
    let mut links = [last_used, parent.origin].into_iter().flatten();
    links
        .find(|link| link.is_accepted)
        .or(last_used)
        .or(parent.origin)
}

pub(super) fn ended(state: &mut State, now: u64, number: u64, end: &TaskChange) {
    let tasks = &mut state.tracked;
    let Some(task) = tasks.all.get_mut(&number) else {
        return;
    };
    let Some(site) = task.site.clone() else {
        tasks.all.remove(&number);
        return;
    };
    task.waker = None;
    // The simulator stops all hosts at once, so errors are then expected.
    if let TaskChange::Failed(message) | TaskChange::Panicked(message) = end
        && !state.is_stopping
    {
        task.error = Some(TaskError {
            message: message.clone(),
            is_panic: matches!(end, TaskChange::Panicked(_)),
        });
    }
    let host = task.host;
    let has_failed = task.error.is_some();
    let is_detached = matches!(task.handle, Handle::Detached | Handle::Abandoned);
    let has_succeeded = *end == TaskChange::Returned;
    if let Some(history) = tasks.sites.get_mut(&(host, site.clone())) {
        history.succeeded += u64::from(has_succeeded);
    }
    if let Some(parent) = task.parent {
        tasks.children.remove(&ChildKey {
            parent,
            spawned_at: task.spawned_at,
            task: number,
        });
    }
    let spawner = if has_succeeded {
        Spawner::Returned
    } else {
        Spawner::Failed
    };
    tasks.update_children(number, 0, |child| child.spawner = spawner);
    annotate_task(state, now, number, ProgramEvent::Task(end.clone()));
    recount(state, now, host, Group::Tasks(site), |count| {
        count.saturating_sub(1)
    });
    if !has_failed {
        state.tracked.all.remove(&number);
    } else if is_detached {
        report_error(state, number);
    }
}

pub(super) fn set_handle(state: &mut State, now: u64, number: u64, handle: Handle) {
    let tasks = &mut state.tracked;
    let Some(task) = tasks.all.get_mut(&number) else {
        return;
    };
    task.handle = handle;
    task.detached_at = (handle != Handle::Held).then_some(now);
    if task.error.is_none() {
        if handle == Handle::Abandoned {
            annotate_task(
                state,
                now,
                number,
                ProgramEvent::Task(TaskChange::Abandoned),
            );
        }
        return;
    }
    if state.is_stopping && tasks.awaits_join(&tasks.all[&number]) {
        tasks.all.remove(&number);
        return;
    }
    match handle {
        Handle::Held => {}
        // Code that returns the first error of several tasks drops the others in the same poll.
        Handle::Detached | Handle::Abandoned if tasks.error_read_at != Some(now) => {
            report_error(state, number);
        }
        Handle::Joined | Handle::Detached | Handle::Abandoned => {
            tasks.error_read_at = Some(now);
            let removed = remove(state, number);
            if state.is_stopping
                && let Some((source, task)) = removed
            {
                let joined = state.tracked.joined_at_exit.entry(task.host);
                joined.or_insert((source, task));
            }
        }
    }
}

fn remove(state: &mut State, number: u64) -> Option<(Source, Task)> {
    let source = source(state, state.tracked.all.get(&number)?.host, Some(number));
    Some((source, state.tracked.all.remove(&number)?))
}

/// Reports the error of a task as swallowed, and forgets the task.
pub(super) fn report_error(state: &mut State, number: u64) {
    if let Some((source, task)) = remove(state, number) {
        let reason = match task.handle {
            Handle::Abandoned => "its owner had stopped waiting for it",
            Handle::Detached => "its handle or `JoinSet` was dropped",
            Handle::Held | Handle::Joined => "its handle or `JoinSet` was never joined",
        };
        report_swallowed(state, source, task, reason);
    }
}

/// Reports the error that a program has returned after the final signal.
pub(crate) fn report_exit_error(state: &mut State, host: NodeId, error: &str) {
    // That task failed while all hosts were running, so their stop does not explain the error.
    if let Some((source, task)) = state.tracked.joined_at_exit.remove(&host) {
        let reason = format!("it was joined only at the shutdown, and `main` returned: {error}");
        return report_swallowed(state, source, task, &reason);
    }
    let source = source(state, host, None);
    let site = Site::named(source.name.clone());
    report(state, Problem::ExitError, &site, source, error);
}

fn report_swallowed(state: &mut State, source: Source, task: Task, reason: &str) {
    if let (Some(site), Some(TaskError { message, is_panic })) = (task.site, task.error) {
        let problem = if is_panic {
            Problem::SwallowedPanic
        } else {
            Problem::SwallowedError
        };
        report(
            state,
            problem,
            &site,
            source,
            &format!("{message} ({reason})"),
        );
    }
}
