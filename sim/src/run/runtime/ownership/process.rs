//! The tasks of an operating-system process that uses `steadfast-tokio`.
//!
//! The process sends each event as a system call that Linux does not have. The kernel of a process
//! host passes it to [`ProcessTasks`] without ending the thread's turn, so the run stays the same.

use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicIsize, AtomicU64, Ordering};

use serde::{Deserialize, Serialize};

use super::tracked::{CURRENT, with_state};
use super::{Site, current_task, new_task, on_spawn, on_task};
use crate::check::ownership::{LastUse, LogLine, Member, Sink, TaskEvent};
use crate::run::runtime::{SimRuntime, State};
use crate::trace::annotation::TaskChange;

/// The number of that system call. Its arguments are the address and the length of a message.
pub const TASK_REPORT: i64 = 10_004;

/// The maximum number of tasks that the runtimes of a process can report.
const TASKS_MAX: usize = 1 << 24;

/// The number of errors that await their line, and of lines that await their error.
const UNMATCHED_MAX: usize = 256;

/// The time between the end of a task and the line of a logging thread, in nanoseconds.
const LOGGING_TIME: u64 = 1_000_000_000;

thread_local! {
    static IS_ANNOUNCED: Cell<bool> = const { Cell::new(false) };
}

/// Enables the simulator to attribute the output of the calling thread to its tasks.
pub(super) fn announce_thread() {
    if !IS_ANNOUNCED.replace(true) {
        let address = CURRENT.with(|current| current.as_ptr().expose_provenance());
        send(&Message::Thread(address as u64));
    }
}

/// The simulator's response to the first message, unless this is an ordinary process.
static WANTS_POLLS: LazyLock<Option<bool>> = LazyLock::new(|| send(&Message::Alive(0)));

#[derive(Serialize, Deserialize)]
enum Message {
    Spawned {
        task: u64,
        site: Site,
        parent: Option<u64>,
    },
    Event(u64, TaskEvent),
    /// The number of all tasks of a runtime has changed by this much.
    Alive(isize),
    /// The calling thread runs tasks, and has its [`CURRENT`] at this address.
    Thread(u64),
}

/// Returns whether the simulator needs to know of polls, or `None` outside a process host.
fn send(message: &Message) -> Option<bool> {
    // Only some runs report polls, so those must not change the addresses on the heap.
    let mut buffer = [0; 32];
    let result = match postcard::to_slice(message, &mut buffer) {
        Ok(bytes) => system_call(bytes),
        Err(_) => system_call(&postcard::to_vec(message).ok()?),
    };
    (result >= 0).then_some(result > 0)
}

#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
#[expect(unsafe_code, reason = "makes a system call")]
fn system_call(bytes: &[u8]) -> i64 {
    // SAFETY: Linux fails the call, and the simulator only reads the bytes.
    unsafe { nix::libc::syscall(TASK_REPORT, bytes.as_ptr(), bytes.len()) }
}

#[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
const fn system_call(_bytes: &[u8]) -> i64 {
    -1
}

/// Reports a new task. Returns its number and whether to report its polls, on a process host.
pub(super) fn send_spawn(site: impl FnOnce() -> Site) -> Option<(u64, bool)> {
    static SPAWNED: AtomicU64 = AtomicU64::new(0);
    let wants_polls = (*WANTS_POLLS)?;
    announce_thread();
    let task = SPAWNED.fetch_add(1, Ordering::Relaxed);
    let (site, parent) = (site(), current_task());
    send(&Message::Spawned { task, site, parent });
    Some((task, wants_polls))
}

pub(super) fn send_event(task: u64, event: TaskEvent) {
    send(&Message::Event(task, event));
}

/// The last reported number of a runtime's tasks, which includes those of libraries.
#[derive(Debug, Default)]
pub struct RuntimeTasks(AtomicIsize);

impl RuntimeTasks {
    /// Reports the present number, on a process host.
    pub fn set(&self, count: usize) {
        let count = count.cast_signed();
        let change = count - self.0.swap(count, Ordering::Relaxed);
        if WANTS_POLLS.is_some() && change != 0 {
            send(&Message::Alive(change));
        }
    }
}

impl Drop for RuntimeTasks {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[derive(Debug)]
struct TaskError {
    number: u64,
    message: String,
}

/// The items of the last [`LOGGING_TIME`], with their times.
#[derive(Debug)]
struct Unmatched<T>(VecDeque<(u64, T)>);

impl<T> Unmatched<T> {
    fn add(&mut self, now: u64, item: T) {
        self.0.truncate(UNMATCHED_MAX - 1);
        self.0.push_front((now, item));
    }

    fn take(&mut self, now: u64, matches: impl Fn(&T) -> bool) -> Option<T> {
        self.0.retain(|(time, _)| now < time + LOGGING_TIME);
        let position = self.0.iter().position(|(_, item)| matches(item))?;
        Some(self.0.remove(position)?.1)
    }
}

/// The receiver of the reports of one process. Dropping it ends the tasks.
#[derive(Debug)]
pub struct ProcessTasks {
    runtime: SimRuntime,
    /// The checker's numbers of the running tasks, and of those whose handles exist.
    running: BTreeMap<u64, u64>,
    handles: BTreeMap<u64, u64>,
    /// The address of [`CURRENT`] in each thread that runs tasks.
    threads: BTreeMap<i32, u64>,
    /// Any other thread may write the log. Each of its lines accounts for one error.
    lines: Unmatched<LogLine>,
    errors: Unmatched<TaskError>,
    /// The printed panics that no reported task accounts for, with their times.
    pub panics: Vec<(u64, String)>,
    alive: usize,
    /// The times at which the number of the other tasks has reached each level.
    libraries: Vec<u64>,
}

impl ProcessTasks {
    /// Creates the receiver for a process on the runtime's node.
    #[must_use]
    pub fn new(runtime: &SimRuntime) -> Self {
        Self {
            runtime: runtime.clone(),
            running: BTreeMap::new(),
            handles: BTreeMap::new(),
            threads: BTreeMap::new(),
            lines: Unmatched(VecDeque::new()),
            errors: Unmatched(VecDeque::new()),
            panics: Vec::new(),
            alive: 0,
            libraries: Vec::new(),
        }
    }

    /// Forgets a thread that has ended.
    pub fn on_thread_exit(&mut self, thread: i32) {
        self.threads.remove(&thread);
    }

    /// Attributes a line of a thread's output to a task. `read` returns a word of the process.
    pub fn on_line(
        &mut self,
        thread: i32,
        text: &str,
        sink: Sink,
        read: impl FnOnce(u64) -> Option<u64>,
    ) {
        let Some(line) = LogLine::written(text, sink) else {
            return;
        };
        with_state(&self.runtime.0, |state, now| {
            if let Some(address) = self.threads.get(&thread) {
                if let Some(number) = read(*address).and_then(|task| self.running.get(&task)) {
                    on_task(state, now, *number, TaskEvent::Logged(line));
                }
            } else if let Some(error) = self
                .errors
                .take(now, |error| line.accounts_for(&error.message))
            {
                state.journal.ownership.on_late_log(error.number);
            } else {
                self.lines.add(now, line);
            }
        });
    }

    /// Looks for the error of a task among the lines of the threads that run no tasks.
    fn on_error(&mut self, state: &mut State, now: u64, number: u64, message: &str) {
        let ownership = &state.journal.ownership;
        if ownership.may_have_logged(now, number, message) {
            return;
        }
        match self.lines.take(now, |line| line.accounts_for(message)) {
            Some(line) => on_task(state, now, number, TaskEvent::Logged(line)),
            None => self.errors.add(
                now,
                TaskError {
                    number,
                    message: message.to_owned(),
                },
            ),
        }
    }

    /// Processes a message, and returns the result of its call.
    pub fn receive(&mut self, thread: i32, bytes: &[u8]) -> Option<i64> {
        let message = postcard::from_bytes(bytes).ok()?;
        let instance = self.runtime.0.clone();
        with_state(&instance, |state, now| {
            match message {
                Message::Spawned { task, site, parent } => {
                    let mut spawn = new_task(state, instance.node, Some(site));
                    spawn.parent = parent.and_then(|parent| self.running.get(&parent).copied());
                    spawn.is_in_process = true;
                    let number = on_spawn(state, now, spawn);
                    self.running.insert(task, number);
                    self.handles.insert(task, number);
                }
                Message::Event(task, event) => self.on_event(state, now, task, event),
                Message::Thread(address) => self.threads.extend([(thread, address)]),
                Message::Alive(change) => self.alive = self.alive.saturating_add_signed(change),
            }
            let others = self.alive.saturating_sub(self.running.len());
            self.libraries.resize(others.min(TASKS_MAX), now);
            let lingers = instance.shared.checks_tasks();
            i64::from(lingers || state.journal.ownership.census_run.is_some())
        })
    }

    fn on_event(&mut self, state: &mut State, now: u64, task: u64, mut event: TaskEvent) {
        let Some(&number) = self.running.get(&task).or(self.handles.get(&task)) else {
            return;
        };
        if let TaskEvent::Ended(end) = &mut event
            && self.running.remove(&task).is_some()
        {
            if let TaskChange::Failed(message) = end {
                self.on_error(state, now, number, message);
            } else if matches!(end, TaskChange::Panicked(_)) {
                self.panics.pop();
                if state.panics.tolerates_latest() {
                    *end = TaskChange::Dropped;
                }
            }
        } else if let TaskEvent::CollectedWith(member) = &mut event {
            *member = self.handles.get(member).copied().unwrap_or(number);
        } else if let TaskEvent::Awaited { waiter, .. } = &mut event {
            *waiter = waiter.and_then(|task| self.running.get(&task).copied());
        } else if matches!(
            event,
            TaskEvent::Joined | TaskEvent::Detached | TaskEvent::Abandoned
        ) {
            self.handles.remove(&task);
            if matches!(event, TaskEvent::Joined) {
                self.errors.take(now, |error| error.number == number);
            }
        }
        on_task(state, now, number, event);
    }

    /// Returns the tasks that libraries have spawned on the real tokio.
    #[must_use]
    pub fn library_tasks(&self) -> Vec<Member> {
        let member = |time: &u64| Member {
            created_at: *time,
            last_use: LastUse::Unobserved,
            has_timeout: false,
            description: "a task on the real tokio, which shows only their number".to_owned(),
        };
        self.libraries.iter().map(member).collect()
    }
}

impl Drop for ProcessTasks {
    fn drop(&mut self) {
        with_state(&self.runtime.0, |state, now| {
            for number in self.running.values() {
                on_task(state, now, *number, TaskEvent::Ended(TaskChange::Dropped));
            }
            // As on a node, only the final stop keeps the errors that the program has yet to read.
            if !state.progress.is_stopping {
                for number in self.handles.values() {
                    on_task(state, now, *number, TaskEvent::Joined);
                }
            }
        });
    }
}
