//! Supervisors, which start child processes, restart them on failure, and stop them in
//! order.
//!
//! Semantics and terminology follow Erlang/OTP. A [`Supervisor`] starts its children in
//! order, restarts them according to their [`Restart`] policy and its [`Strategy`], shuts
//! down if they restart too often, and stops them in reverse order. A [`DynamicSupervisor`]
//! manages independent children that are added at run time. A
//! [`TaskSupervisor`](tasks::TaskSupervisor) runs short-lived tasks that return a value.
//!
//! ```
//! use std::time::Duration;
//! use steadfast::process::{Context, Node};
//! use steadfast::runtime::Clock;
//! use steadfast::supervision::{ChildSpec, StartError, Strategy, Supervisor, SupervisorSpec};
//!
//! // A worker is an async function. It is called again at each restart.
//! async fn poll_sensor(context: Context) {
//!     loop {
//!         context.runtime().sleep(Duration::from_millis(10)).await;
//!     }
//! }
//!
//! fn tree() -> SupervisorSpec {
//!     SupervisorSpec::new(Strategy::OneForOne)
//!         .intensity(3, Duration::from_secs(5))
//!         .child(ChildSpec::worker("sensor", poll_sensor))
//! }
//!
//! async fn start(node: &Node) -> Result<(), StartError> {
//!     let supervisor = Supervisor::start(node, "app", tree()).await?;
//!     println!("{}", supervisor.tree().await.expect("it runs"));
//!     Ok(())
//! }
//! ```
//!
//! Some options do not exist in OTP and are off by default: [`Backoff`], a [`RestartLimit`]
//! for one child, [`peers`](ChildSpec::peers), [`Strategy::DependentsForOne`] and
//! [`SupervisorSpec::stop_when_all_ended`].
//!
//! Each step is emitted as a [`SupervisionEvent`](crate::event::SupervisionEvent).
//!
//! # Failures
//!
//! A supervisor reports a child's abnormal exit as a warning if the child is restarted, and
//! as an error if it is not restarted or failed while being stopped. If a child fails to
//! start, the error is returned to the caller that requested the start. If an initial child
//! fails to start, so does the supervisor. A requested exit is not a failure.
//!
//! # Restarts that do not count
//!
//! ## While the store is full or unavailable
//!
//! With its default limit, the top-level supervisor of a [`System`](crate::System) does not give up
//! while a memory or Raft store is full. Nor does it within 10 s after one of the node's requests
//! has found the store full or unavailable. It delays a restart above its limit by 5 s, whatever
//! the cause of the failure, and does not count it. A cancelled request detects no outage, so use
//! [`Store::within`](crate::store::Store::within) to set a shorter timeout.
//!
//! ## When a child loses its name or lock
//!
//! A process that loses a registered name or a [lock](crate::coordination::LockGuard#lost-locks)
//! receives the exit signal `Shutdown` with a detail, and a warning names the process and its loss.
//! The exit of a child is then an error, so a transient child or an actor restarts too. The last
//! cause of the error is one of these:
//!
//! - `the process has lost its name`: the signal has terminated the child, or the child has trapped
//!   it and returned. A child that has registered the name again, or is also requested to stop,
//!   keeps its own exit reason.
//! - `the name is unavailable for now`: the child has returned the error of a registration, which
//!   failed because the registry is unavailable or the holder is not a live process of this node.
//! - `the process has lost its lock`: as for a lost name, or the child has returned the error of a
//!   lost lock or leadership, unless the program had ended the session.
//!
//! The supervisor recognizes these errors by their type, also behind `?`, `Box<dyn Error>`, `anyhow`
//! and the error of a call to a local actor. One that was converted to text, or received from
//! another node, counts as usual.
//!
//! A static or dynamic supervisor with the default limit does not count these restarts. It delays
//! them by 100 ms, doubling up to 5 s, or by the child's backoff if that is longer. The child
//! therefore stands by until the name is free, and each failed attempt is reported. Siblings that
//! the strategy restarts with it stay stopped during the delay.
//!
//! Panics, other errors and conflicts between two processes of one node count as usual. If you set
//! a limit, the restarts for these causes count too. However, a dynamic supervisor or a boot treats
//! a limit that equals the default as not set. Cluster children follow the backoff of their type,
//! and temporary children are not restarted.
//!
//! # Stopping the system from a worker
//!
//! A worker may await [`System::stop`](crate::System::stop), and ends when the application's tree
//! stops. If it traps exits, the call returns as the tree begins to stop, so that the worker can
//! exit. `run` then completes the stop, and returns `Ok` unless that has lost work or exceeded
//! `stop_limit`. A program that used `start` must await `ended`, and then call `stop` itself.
//!
//! # Equivalents in tokio and OTP
//!
//! | tokio, OTP or Elixir | Steadfast |
//! |---|---|
//! | a child `CancellationToken` | a nested supervisor, which stops its whole subtree |
//! | `JoinHandle::abort` | `Task::kill` or `terminate_child`, which also wait for descendants |
//! | `gen_server`, `call`, `cast` | an [actor](crate::actor), `call`, `send` |
//! | a registered name, `{via, …}` | `Registry::via` |
//! | `DynamicSupervisor`, `simple_one_for_one` | `DynamicSupervisor` |
//! | `Task.Supervisor` | `TaskSupervisor` |
//! | `proc_lib:init_ack` | `ChildSpec::acknowledged` and `context.ready()` |
//! | `process_flag(trap_exit, true)` | `ChildSpec::trap_exit(true)`, `context.trap_exit(true)` |
//! | `exit(Pid, Reason)`, `exit(Pid, kill)` | `context.exit`, `node.kill` |
//! | `observer` | `SupervisorRef::tree` |
//!
//! # Differences from OTP
//!
//! - The exit of a process is published only after all its descendants have exited.
//! - A child counts as started once it is spawned, unless its spec requires an acknowledgement.
//!   OTP always waits for `init`.
//! - Mailboxes are typed and bounded.
//! - An exit signal from any sender, not only the parent, shuts down a supervisor and
//!   interrupts its current operation.
//! - During a restart, read-only calls are served, and a child that hangs during startup
//!   can be stopped.
//! - If a child is stopped while it is being restarted, siblings that wait for its restart are
//!   started.
//! - A permanent child that exits normally while it is being stopped is not reported.
//! - Children of a dynamic supervisor start and stop concurrently.
//! - If a process calls a supervisor that is waiting for it, the call fails immediately.
//!   OTP would deadlock.
//! - [`SupervisorRef::ended`] returns the details when a supervisor exceeds its restart
//!   limit. Other observers see `shutdown`, as in OTP.
//!
//! # Files
//!
//! | file | content |
//! |---|---|
//! | `child_spec.rs`, `supervisor_spec.rs` | the specs that describe a tree |
//! | `supervisor.rs` | starting a supervisor from its spec |
//! | `handle.rs`, `child_info.rs`, `tree.rs`, `error.rs` | the handles of running supervisors, and their results |
//! | `client.rs`, `request.rs` | the path of a call from a handle to its supervisor |
//! | `driver.rs`, `acknowledgement.rs`, `bulk_stop.rs` | the process that runs a state machine and does all the waiting |
//! | `machine/` | the state machines, which make all decisions |
//! | `policy/` | settings as plain data: restart limits, backoff and validation |
//! | `tasks/` | task supervisors |

mod acknowledgement;
mod bulk_stop;
mod child_info;
mod child_spec;
mod client;
mod driver;
mod error;
mod handle;
mod machine;
mod policy;
mod request;
mod supervisor;
mod supervisor_spec;
pub mod tasks;
#[cfg(test)]
mod tests;
mod tree;

pub use crate::types::{AutoShutdown, Restart, ShutdownPolicy, Strategy};
pub use child_info::{ChildCount, ChildInfo, ChildStatus, StartedChild};
pub use child_spec::ChildSpec;
pub(crate) use driver::Listener;
pub use error::{
    CallError as SupervisorCallError, ChildFailed, DeleteChildError, ReconfigureError,
    RestartChildError, RestartGroupError, StartChildError, StartError, StopError,
    TerminateChildError, WhichChildError,
};
pub(crate) use handle::NestedRef;
pub use handle::{DynamicSupervisorRef, SupervisorRef};
pub(crate) use policy::RestartHints;
pub use policy::{
    Backoff, ChildKind, DynamicSupervisorFlags, RestartLimit, SpecError, SupervisorFlags,
};
pub use supervisor::{DynamicSupervisor, Supervisor};
pub use supervisor_spec::{DynamicSupervisorSpec, SupervisorInit, SupervisorSpec};
pub use tree::Tree;
