//! The tasks of an operating-system process that uses `steadfast-tokio`.
//!
//! The process sends each event as a system call that Linux does not have. The kernel of a process
//! host passes it to [`ProcessTasks`] without ending the thread's turn, so the run stays the same.

use std::collections::VecDeque;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicIsize, AtomicU64, Ordering};

use serde::{Deserialize, Serialize};
use steadfast::__private::collections::SortedMap;

use super::tracked::with_state;
use super::{Site, current_task, new_task, on_spawn, on_task};
use crate::check::ownership::{Member, TaskEvent, is_logged};
use crate::plan::SimulationModel;
use crate::run::runtime::{SimRuntime, State};
use crate::trace::annotation::TaskChange;

/// The number of that system call. Its arguments are the address and the length of a message.
pub const TASK_REPORT: i64 = 10_004;

/// The maximum number of tasks that the runtimes of a process can report.
const TASKS_MAX: usize = 1 << 24;

/// The number and the size of the latest writes in which the error of a task is looked for.
const WRITES_MAX: usize = 256;
const WRITE_MAX: usize = 4_096;

/// The time before the end of a task, in nanoseconds, in which it may have logged its error.
const LOGGING_TIME: u64 = 1_000_000;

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
}

/// Returns whether the simulator needs to know of polls, or `None` outside a process host.
fn send(message: &Message) -> Option<bool> {
    // Only some runs report polls, so those must not change the addresses on the heap.
    let mut buffer = [0; 32];
    let result = match postcard::to_slice(message, &mut buffer) {
        Ok(bytes) => system_call(bytes),
        Err(_) => system_call(&postcard::to_stdvec(message).ok()?),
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

/// The receiver of the reports of one process. Dropping it ends the tasks.
#[derive(Debug)]
pub struct ProcessTasks {
    runtime: SimRuntime,
    /// The checker's numbers of the running tasks, with their spawn times, and of those whose handles exist.
    running: SortedMap<u64, (u64, u64)>,
    handles: SortedMap<u64, u64>,
    /// The latest writes to standard output and error, with their times.
    output: VecDeque<(u64, String)>,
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
            running: SortedMap::new(),
            handles: SortedMap::new(),
            output: VecDeque::new(),
            panics: Vec::new(),
            alive: 0,
            libraries: Vec::new(),
        }
    }

    /// Remembers output with which a task may log its error.
    pub fn on_output(&mut self, bytes: &[u8]) {
        if self.output.len() == WRITES_MAX {
            self.output.pop_front();
        }
        let text = String::from_utf8_lossy(&bytes[..bytes.len().min(WRITE_MAX)]);
        self.output
            .push_back((self.runtime.0.shared.now(), text.to_lowercase()));
    }

    fn output_since(&self, time: u64) -> String {
        let writes = self.output.iter().filter(|(at, _)| *at >= time);
        writes.map(|(_, text)| &**text).collect()
    }

    /// Processes a message, and returns the result of its call.
    pub fn receive(&mut self, bytes: &[u8]) -> Option<i64> {
        let message = postcard::from_bytes(bytes).ok()?;
        let instance = self.runtime.0.clone();
        // Stored capsules keep their results. The failure makes the process send nothing more.
        if instance.shared.lock().model < SimulationModel::V4 {
            return None;
        }
        with_state(&instance, |state, now| {
            match message {
                Message::Spawned { task, site, parent } => {
                    let mut spawn = new_task(state, instance.node, Some(site));
                    spawn.parent = parent.and_then(|it| Some(self.running.get(&it)?.0));
                    spawn.is_in_process = true;
                    let number = on_spawn(state, now, spawn);
                    self.running.insert(task, (number, now));
                    self.handles.insert(task, number);
                }
                Message::Event(task, event) => self.on_event(state, now, task, event),
                Message::Alive(change) => self.alive = self.alive.saturating_add_signed(change),
            }
            let others = self.alive.saturating_sub(self.running.len());
            self.libraries.resize(others.min(TASKS_MAX), now);
            let lingers = (instance.shared.policy.as_ref()).is_some_and(|it| it.lingers());
            i64::from(lingers || state.journal.ownership.census_run.is_some())
        })
    }

    fn on_event(&mut self, state: &mut State, now: u64, task: u64, mut event: TaskEvent) {
        let Some(&number) = self
            .running
            .get(&task)
            .map(|it| &it.0)
            .or(self.handles.get(&task))
        else {
            return;
        };
        if let TaskEvent::Ended(end) = &mut event
            && let Some((_, spawned_at)) = self.running.remove(&task)
        {
            if let TaskChange::Failed(message) = end {
                let last = self.output_since(spawned_at.max(now.saturating_sub(LOGGING_TIME)));
                let has_warned = last.contains("error") || last.contains("warn");
                let printed = self.output_since(spawned_at);
                if is_logged(message, &printed, has_warned) {
                    on_task(state, now, number, TaskEvent::Warned(printed));
                }
            } else if matches!(end, TaskChange::Panicked(_)) {
                self.panics.pop();
                if state.ignores_lost_panics {
                    *end = TaskChange::Dropped;
                }
            }
        } else if matches!(
            event,
            TaskEvent::Joined | TaskEvent::Detached | TaskEvent::Abandoned
        ) {
            self.handles.remove(&task);
        }
        on_task(state, now, number, event);
    }

    /// Returns the tasks that libraries have spawned on the real tokio.
    #[must_use]
    pub fn library_tasks(&self) -> Vec<Member> {
        let member = |time: &u64| Member {
            created_at: *time,
            used_at: u64::MAX,
            has_timeout: false,
            description: "a task on the real tokio, which shows only their number".to_owned(),
        };
        self.libraries.iter().map(member).collect()
    }
}

impl Drop for ProcessTasks {
    fn drop(&mut self) {
        with_state(&self.runtime.0, |state, now| {
            for (number, _) in self.running.values() {
                on_task(state, now, *number, TaskEvent::Ended(TaskChange::Dropped));
            }
            // As on a node, only the final stop keeps the errors that the program has yet to read.
            if !state.is_stopping {
                for number in self.handles.values() {
                    on_task(state, now, *number, TaskEvent::Joined);
                }
            }
        });
    }
}
