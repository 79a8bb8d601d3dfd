//! The process table of a node: parents, links and monitors.
//!
//! Pure bookkeeping: methods update the table and collect the wakers to wake once the lock
//! is released.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Waker;

use super::control::{Control, UnreadExit};
use super::reply::ReplySender;
use super::signal::{MonitorRef, Signal};
use crate::label::Label;
use crate::runtime::TaskHandle;
use crate::types::{ExitReason, ProcessId};

/// A party to notify of an exit.
pub(super) enum Watcher {
    /// A process, through its signals.
    Process(ProcessId),
    /// Code outside any process.
    External(ReplySender<ExitReason>),
    /// The node's shutdown, which waits for the exit but ignores its reason.
    Stop(ReplySender<ExitReason>),
}

/// A link that is made when a process is spawned.
#[derive(Debug, Clone)]
pub(crate) struct Link {
    other: ProcessId,
    signalled: Arc<AtomicBool>,
}

impl Link {
    pub(crate) fn to(other: ProcessId) -> Self {
        let signalled = Arc::default();
        Self { other, signalled }
    }

    /// Returns `true` if the exit signal of the spawned process has reached the other
    /// process while that could still act on it.
    pub(crate) fn has_signalled(&self) -> bool {
        self.signalled.load(Ordering::Acquire)
    }
}

/// The work for an exit that is deferred until the lock is released.
#[derive(Default)]
pub(super) struct ExitEffects {
    /// The process's path, or `None` if its exit was already published.
    pub(super) path: Option<Label>,
    pub(super) task: Option<TaskHandle>,
    /// External watchers that have yet to be notified.
    pub(super) external: Vec<ReplySender<ExitReason>>,
    pub(super) stop_waiters: Vec<ReplySender<ExitReason>>,
    /// Whether any process was notified.
    pub(super) is_observed: bool,
    /// Whether the exit is abnormal, and the parent can no longer act on it.
    pub(super) is_parent_terminating: bool,
}

pub(super) struct Entry {
    pub(super) parent: Option<ProcessId>,
    pub(super) path: Label,
    /// Whether it is a system process.
    pub(super) system: bool,
    pub(super) control: Arc<Control>,
    pub(super) children: BTreeSet<ProcessId>,
    links: BTreeSet<ProcessId>,
    spawn_link: Option<Link>,
    /// The monitors on this process.
    watchers: BTreeMap<MonitorRef, Watcher>,
    /// The monitors that this process holds, with their targets.
    watching: BTreeMap<MonitorRef, ProcessId>,
    /// Whether the body has ended, so that the process only waits for its children.
    exiting: bool,
    childless_waker: Option<Waker>,
    task: Option<TaskHandle>,
}

impl Entry {
    /// Returns `true` if the body will not be polled again.
    fn is_terminating(&self) -> bool {
        self.exiting || self.control.is_terminating()
    }
}

/// The position of a process under one of its ancestors.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Descendant {
    /// The ancestor's direct child on the path to the process.
    pub(crate) child: ProcessId,
    /// Whether the process and all processes in between have yet to acknowledge their
    /// start, in which case the ancestor is waiting for it.
    pub(crate) is_starting: bool,
    /// Whether the process traps exits, so that an exit signal does not terminate it.
    pub(crate) traps_exits: bool,
}

/// The process table. Each node has one, behind a single lock.
#[derive(Default)]
pub(super) struct Table {
    entries: BTreeMap<ProcessId, Entry>,
    last_local: u64,
    last_monitor: u64,
    /// Whether the node is stopping, so that it accepts no top-level process.
    closed: bool,
    /// The number of places that count as taken, so that a test can reach the limit.
    #[cfg(test)]
    pub(super) taken: usize,
}

/// Wakers to wake after the lock is released.
pub(super) type Wakers = Vec<Waker>;

impl Table {
    pub(super) fn len(&self) -> usize {
        #[cfg(test)]
        return self.entries.len() + self.taken;
        #[cfg(not(test))]
        self.entries.len()
    }

    /// Returns `true` if a process can be added under `parent`.
    pub(super) fn admits(&self, parent: Option<ProcessId>) -> bool {
        match parent {
            None => !self.closed,
            Some(parent) => self.entry(parent).is_some_and(|entry| !entry.exiting),
        }
    }

    pub(super) fn next_local(&mut self) -> u64 {
        self.last_local += 1;
        self.last_local
    }

    pub(super) fn insert(
        &mut self,
        process: ProcessId,
        parent: Option<ProcessId>,
        path: Label,
        system: bool,
        control: Arc<Control>,
    ) {
        if let Some(parent) = parent.and_then(|parent| self.entries.get_mut(&parent)) {
            parent.children.insert(process);
        }
        let entry = Entry {
            parent,
            path,
            system,
            control,
            children: BTreeSet::new(),
            links: BTreeSet::new(),
            spawn_link: None,
            watchers: BTreeMap::new(),
            watching: BTreeMap::new(),
            exiting: false,
            childless_waker: None,
            task: None,
        };
        self.entries.insert(process, entry);
    }

    /// Stores a process's task handle, or returns it if the process has already exited.
    pub(super) fn attach(&mut self, process: ProcessId, task: TaskHandle) -> Option<TaskHandle> {
        match self.entries.get_mut(&process) {
            Some(entry) => entry.task.replace(task),
            None => Some(task),
        }
    }

    pub(super) fn entry(&self, process: ProcessId) -> Option<&Entry> {
        self.entries.get(&process)
    }

    /// Returns the paths of the descendants of `root` that have no children, newest first.
    pub(super) fn leaves(&self, root: ProcessId) -> impl Iterator<Item = Label> {
        let entries = self.entries.iter().rev();
        entries
            .filter(move |(id, entry)| {
                entry.children.is_empty() && self.locate(**id, root).is_some()
            })
            .map(|(_, entry)| entry.path.clone())
    }

    /// Returns the processes that have no parent, in start order.
    pub(super) fn roots(&self) -> Vec<ProcessId> {
        let roots = self
            .entries
            .iter()
            .filter(|(_, entry)| entry.parent.is_none());
        roots.map(|(process, _)| *process).collect()
    }

    pub(super) fn close(&mut self) {
        self.closed = true;
    }

    pub(super) fn path(&self, process: ProcessId) -> Option<Label> {
        self.entries.get(&process).map(|entry| entry.path.clone())
    }

    /// Returns the position of `process` under `ancestor`, if it is a descendant.
    pub(super) fn locate(&self, process: ProcessId, ancestor: ProcessId) -> Option<Descendant> {
        let traps_exits = self.entries.get(&process)?.control.traps_exits();
        let mut child = process;
        let mut is_starting = true;
        loop {
            let entry = self.entries.get(&child)?;
            is_starting = is_starting && entry.control.is_start_awaited();
            let parent = entry.parent?;
            if parent == ancestor {
                return Some(Descendant {
                    child,
                    is_starting,
                    traps_exits,
                });
            }
            child = parent;
        }
    }

    /// Links two processes. Idempotent. Returns `false` if `other` has exited.
    pub(super) fn link(&mut self, process: ProcessId, other: ProcessId) -> bool {
        if process == other {
            return true;
        }
        if !self.entries.contains_key(&other) || !self.entries.contains_key(&process) {
            return false;
        }
        for (from, to) in [(process, other), (other, process)] {
            if let Some(entry) = self.entries.get_mut(&from) {
                entry.links.insert(to);
            }
        }
        true
    }

    /// Links a new process, unless the other one has exited.
    pub(super) fn link_at_spawn(&mut self, process: ProcessId, link: Link) {
        if self.link(process, link.other)
            && let Some(entry) = self.entries.get_mut(&process)
        {
            entry.spawn_link = Some(link);
        }
    }

    /// Unlinks two processes.
    pub(super) fn unlink(&mut self, process: ProcessId, other: ProcessId) {
        for (from, to) in [(process, other), (other, process)] {
            if let Some(entry) = self.entries.get_mut(&from) {
                entry.links.remove(&to);
            }
        }
    }

    /// Adds a watcher to `target`, or returns the watcher if `target` has exited.
    pub(super) fn watch(
        &mut self,
        target: ProcessId,
        watcher: Watcher,
    ) -> (MonitorRef, Option<Watcher>) {
        self.last_monitor += 1;
        let monitor = MonitorRef(self.last_monitor);
        // If the target has already exited, no exit would remove the monitor from `watching`.
        if let Watcher::Process(process) = &watcher
            && self.entries.contains_key(&target)
            && let Some(entry) = self.entries.get_mut(process)
        {
            entry.watching.insert(monitor, target);
        }
        match self.entries.get_mut(&target) {
            Some(entry) => {
                entry.watchers.insert(monitor, watcher);
                (monitor, None)
            }
            None => (monitor, Some(watcher)),
        }
    }

    /// Removes a watcher that is not a process, and returns it for the caller to drop.
    pub(super) fn take_watcher(&mut self, target: ProcessId, id: MonitorRef) -> Option<Watcher> {
        self.entries.get_mut(&target)?.watchers.remove(&id)
    }

    pub(super) fn unwatch(&mut self, process: ProcessId, monitor: MonitorRef) {
        if let Some(watcher) = self.entries.get_mut(&process)
            && let Some(target) = watcher.watching.remove(&monitor)
            && let Some(watched) = self.entries.get_mut(&target)
        {
            watched.watchers.remove(&monitor);
        }
        // The target may have exited already, in which case its signal is queued.
        if let Some(entry) = self.entries.get(&process) {
            entry.control.discard_down_signal(monitor);
        }
    }

    /// Delivers a trappable exit signal.
    pub(super) fn exit(
        &self,
        target: ProcessId,
        from: Option<ProcessId>,
        reason: &ExitReason,
        linked: bool,
        wakers: &mut Wakers,
    ) {
        if let Some(entry) = self.entries.get(&target) {
            wakers.extend(entry.control.exit(from, reason, linked));
        }
    }

    /// Terminates a process unconditionally.
    pub(super) fn kill(&self, target: ProcessId, wakers: &mut Wakers) {
        if let Some(entry) = self.entries.get(&target) {
            wakers.extend(entry.control.kill());
        }
    }

    /// Marks `process` as exiting, so that it accepts no new children, and kills its
    /// remaining children.
    pub(super) fn begin_exit(&mut self, process: ProcessId, wakers: &mut Wakers) {
        let children = match self.entries.get_mut(&process) {
            Some(entry) => {
                entry.exiting = true;
                entry.children.clone()
            }
            None => return,
        };
        for child in children {
            self.kill(child, wakers);
        }
    }

    /// Returns `true` if `process` has no children, and otherwise wakes `waker` when the
    /// last one exits.
    pub(super) fn is_childless(&mut self, process: ProcessId, waker: &Waker) -> bool {
        match self.entries.get_mut(&process) {
            Some(entry) if !entry.children.is_empty() => {
                entry.childless_waker = Some(waker.clone());
                false
            }
            _ => true,
        }
    }

    /// Makes the parent and the links of a failed process responsible for reading its exit. A link
    /// that does not trap exits is terminated with the reason instead.
    fn expect_reads(&self, process: ProcessId, failed: &Entry, reason: &ExitReason) {
        for id in failed.links.iter().chain(&failed.parent) {
            if let Some(receiver) = self.entries.get(id)
                && !receiver.is_terminating()
                && (receiver.control.traps_exits() || !failed.links.contains(id))
            {
                receiver.control.expect_read(UnreadExit {
                    process,
                    path: failed.path.clone(),
                    receiver: receiver.path.clone(),
                    reason: reason.clone(),
                });
            }
        }
    }

    /// Removes the process and notifies its links, monitors and parent.
    pub(super) fn publish(
        &mut self,
        process: ProcessId,
        reason: &ExitReason,
        wakers: &mut Wakers,
    ) -> ExitEffects {
        let Some(entry) = self.entries.remove(&process) else {
            return ExitEffects::default();
        };
        // A receiver on another thread can read a signal as soon as it is queued, so the
        // expectation must be recorded first.
        if let ExitReason::Error(_) | ExitReason::Panic(_) = reason {
            self.expect_reads(process, &entry, reason);
        }
        let mut effects = ExitEffects {
            path: Some(entry.path),
            task: entry.task,
            ..ExitEffects::default()
        };
        for (monitor, target) in entry.watching {
            if let Some(target) = self.entries.get_mut(&target) {
                target.watchers.remove(&monitor);
            }
        }
        for partner in entry.links {
            if let Some(other) = self.entries.get_mut(&partner) {
                other.links.remove(&process);
                effects.is_observed = true;
                // This precedes the signal, which itself terminates a partner that does not trap
                // exits.
                if let Some(link) = &entry.spawn_link
                    && link.other == partner
                {
                    link.signalled
                        .store(!other.is_terminating(), Ordering::Release);
                }
            }
            self.exit(partner, Some(process), reason, true, wakers);
        }
        for (monitor, watcher) in entry.watchers {
            match watcher {
                Watcher::Process(watcher) => {
                    if let Some(watcher) = self.entries.get_mut(&watcher) {
                        watcher.watching.remove(&monitor);
                        let reason = reason.clone();
                        let signal = Signal::Down {
                            monitor,
                            process,
                            reason,
                        };
                        wakers.extend(watcher.control.push(signal));
                        effects.is_observed = true;
                    }
                }
                Watcher::External(reply) => effects.external.push(reply),
                Watcher::Stop(reply) => effects.stop_waiters.push(reply),
            }
        }
        if let Some(parent) = entry.parent
            && let Some(parent) = self.entries.get_mut(&parent)
        {
            parent.children.remove(&process);
            effects.is_parent_terminating = reason.is_abnormal() && parent.is_terminating();
            let signal = Signal::ChildExited {
                process,
                reason: reason.clone(),
            };
            wakers.extend(parent.control.push(signal));
            effects.is_observed = true;
            if parent.children.is_empty() {
                wakers.extend(parent.childless_waker.take());
            }
        }
        effects
    }
}
