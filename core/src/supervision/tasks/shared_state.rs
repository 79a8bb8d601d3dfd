//! State shared between a task supervisor's driver and its handles.
//!
//! Handles start tasks and send requests to the driver, which stops tasks and handles their
//! exits. The lock is never held while user code runs or user values are dropped.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Poll, Waker};

use super::error::{StartTaskError, TaskError};
use super::options::{TaskSpec, TaskSupervisorOptions};
use super::task_table::{Added, Entry, TaskTable};
use crate::event::{Event, SupervisionEvent};
use crate::failure::Failure;
use crate::label::Label;
use crate::process::{Context, ExitReason, Link, Node, ProcessId, ProcessSpec};
use crate::runtime::{BoxFuture, Clock, Timestamp};
use crate::supervision::{Restart, ShutdownPolicy};
use crate::sync::{Mutex, register_waker};

/// The outcome of a task, delivered to its handle.
pub(super) enum TaskExit {
    /// The process exited. `failure` is set if the exit must be settled.
    Exited {
        reason: ExitReason,
        failure: Option<Failure<TaskError>>,
    },
    /// The supervisor was killed, and the task with it.
    SupervisorEnded,
}

/// Delivers a task's outcome to its handle. Returns the failure if the handle was dropped.
pub(super) type ExitCallback = Box<dyn FnOnce(TaskExit) -> Option<Failure<TaskError>> + Send>;

/// Runs a task, inside its process.
pub(super) type Body = Box<dyn FnOnce(Context) -> BoxFuture<'static, ExitReason> + Send>;

/// The data needed to handle a task's exit.
pub(super) struct TaskRecord {
    pub(super) name: Label,
    pub(super) link: Option<Link>,
    pub(super) on_exit: Option<ExitCallback>,
}

/// A request to the driver.
pub(super) enum Request {
    /// Stop a task with this policy, or with its own if `None`.
    Stop(ProcessId, Option<ShutdownPolicy>),
    /// A task exited before it was added to the table.
    Exited(ProcessId, ExitReason),
    /// Check again whether the supervisor can exit.
    Recheck,
}

struct State {
    table: TaskTable<TaskRecord>,
    // At most a few for each task: bounded by the number of tasks.
    requests: VecDeque<Request>,
    driver: Option<Waker>,
}

pub(super) struct SharedState {
    node: Node,
    supervisor: ProcessId,
    shutdown: ShutdownPolicy,
    state: Mutex<State>,
}

impl SharedState {
    pub(super) fn new(context: &Context, options: TaskSupervisorOptions) -> Self {
        Self {
            node: context.node().clone(),
            supervisor: context.id(),
            shutdown: options.shutdown,
            state: Mutex::new(State {
                table: TaskTable::new(context.id(), options.max_children),
                requests: VecDeque::new(),
                driver: None,
            }),
        }
    }

    pub(super) const fn node(&self) -> &Node {
        &self.node
    }

    pub(super) const fn supervisor(&self) -> ProcessId {
        self.supervisor
    }

    /// Starts a task on behalf of `callers`, nearest first, with an optional link.
    pub(super) fn spawn(
        &self,
        callers: Arc<[ProcessId]>,
        spec: TaskSpec,
        link: Option<Link>,
        on_exit: Option<ExitCallback>,
        body: Body,
    ) -> Result<ProcessId, StartTaskError> {
        let child = self.with_table(|table| table.reserve(&spec.name))?;
        let mut process = ProcessSpec::new(child.clone()).callers(callers);
        if let Some(link) = &link {
            process = process.link(link.clone());
        }
        let spawned = self.node.spawn(Some(self.supervisor), process, None, body);
        let process = match spawned {
            Ok((process, _)) => process,
            Err(rejected) => {
                self.with_table(TaskTable::release);
                self.request(Request::Recheck);
                return Err(rejected.into());
            }
        };
        let shutdown = spec.shutdown.unwrap_or(self.shutdown);
        let record = TaskRecord {
            name: spec.name,
            link,
            on_exit,
        };
        self.add(process, child, shutdown, record);
        Ok(process)
    }

    /// Sends a request to the driver.
    pub(super) fn request(&self, request: Request) {
        let waker = {
            let mut state = self.state.lock();
            state.requests.push_back(request);
            state.driver.take()
        };
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Polls for the next request.
    pub(super) fn poll_request(&self, waker: &Waker) -> Poll<Request> {
        let mut state = self.state.lock();
        if let Some(request) = state.requests.pop_front() {
            return Poll::Ready(request);
        }
        register_waker(&mut state.driver, waker);
        Poll::Pending
    }

    /// Creates a failure that `holder` must settle.
    pub(super) fn failure(&self, holder: ProcessId, error: TaskError) -> Failure<TaskError> {
        let id = self.node.next_failure_id();
        Failure::deliver(id, Some(holder), None, self.node.sink(), error)
    }

    pub(super) fn with_table<T>(&self, change: impl FnOnce(&mut TaskTable<TaskRecord>) -> T) -> T {
        change(&mut self.state.lock().table)
    }

    pub(super) fn now(&self) -> Timestamp {
        self.node.runtime().now()
    }

    /// Requests a shutdown and waits for the supervisor to exit.
    pub(super) fn stop(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let exited = self.node.exited(self.supervisor);
            self.node.exit(self.supervisor, &ExitReason::SHUTDOWN);
            let caller = self.node.calling_descendant(self.supervisor);
            // A task that traps exits would wait for its own exit.
            if caller.is_none_or(|caller| !caller.traps_exits) {
                // The reason does not matter.
                drop(exited.await);
            }
        })
    }

    /// Completes all pending waits after the driver has exited.
    pub(super) fn close(&self) {
        let records = {
            let mut state = self.state.lock();
            state.requests.clear();
            state.table.close()
        };
        for record in records {
            Self::abandon(record);
        }
    }

    fn add(&self, process: ProcessId, child: Label, shutdown: ShutdownPolicy, record: TaskRecord) {
        let supervisor = self.supervisor;
        let added = self.with_table(|table| {
            let index = u32::try_from(table.len()).unwrap_or(u32::MAX);
            // Emit under the lock, so that events are ordered like the table's updates.
            self.emit(SupervisionEvent::ChildAdded {
                supervisor,
                child: child.clone(),
                index,
                restart: Restart::Temporary,
                shutdown,
                significant: false,
            });
            self.emit(SupervisionEvent::ChildStarted {
                supervisor,
                child: child.clone(),
                process,
                starts: 1,
            });
            table.add(process, Entry::new(child, shutdown, record))
        });
        match added {
            Added::Running => {}
            Added::AlreadyExited(reason) => self.request(Request::Exited(process, reason)),
            Added::ToStop => self.request(Request::Stop(process, None)),
            Added::Closed(entry) => Self::abandon(entry.into_payload()),
        }
    }

    pub(super) fn emit(&self, event: SupervisionEvent) {
        self.node.emit(&Event::Supervision(event));
    }

    fn abandon(record: TaskRecord) {
        if let Some(on_exit) = record.on_exit {
            let unsettled = on_exit(TaskExit::SupervisorEnded);
            assert!(unsettled.is_none(), "no failure was passed to the callback");
        }
    }
}

/// Returns the caller chain of a task started by `caller`: `caller`, then its own callers.
pub(super) fn callers(caller: ProcessId, ancestors: &[ProcessId]) -> Arc<[ProcessId]> {
    std::iter::once(caller)
        .chain(ancestors.iter().copied())
        .take(Context::CALLERS_MAX)
        .collect()
}
