//! Processes: supervised tasks with an identity, exit reasons, links and monitors.
//!
//! A [`Node`] owns the processes of one incarnation. Each process runs a *body*: an async
//! function that takes a [`Context`]. When the body returns, panics or is terminated, the
//! process kills its remaining children, waits for them, and then publishes its
//! [`ExitReason`] to its links, monitors and parent.
//!
//! | file | contents |
//! |---|---|
//! | `node.rs` | spawning processes, publishing exits and stopping the node |
//! | `context.rs`, `signal.rs` | the API of a running process, and the signals that it receives |
//! | `mailbox/` | bounded, typed message queues |
//! | `task.rs` | the future that runs a body |
//! | `table.rs` | the parents, links and monitors of all processes |
//! | `control.rs` | the exit request and signal queue of one process |
//! | `stop.rs` | the state of a node's stop, and what it has lost |
//! | `outages.rs` | the exit reason of a process that has lost a name or a lock |
//! | `into_exit.rs` | the conversion of errors to exit reasons |
//! | `reply.rs` | a oneshot channel |
//! | `gate.rs`, `lanes.rs` | the outputs of a cluster actor that wait until its state is stored, and the order of its sends |
//! | `current.rs`, `panic_location.rs` | the process being polled on this thread, and the location of its panic |

mod context;
mod control;
mod current;
pub(crate) mod gate;
mod into_exit;
mod lanes;
mod mailbox;
mod node;
mod outages;
pub(crate) mod panic_location;
pub(crate) mod reply;
mod signal;
mod stop;
mod table;
mod task;

pub use crate::types::ProcessId;
pub use crate::types::{ErrorCause, ExitReason, IntoExit};
pub use context::{Context, ProcessSpec};
pub(crate) use control::Start;
pub use control::StartInfo;
pub(crate) use into_exit::impl_into_exit_reason;
pub use mailbox::{
    Address, CallError, DeliveryError, DurableMailbox, FullPolicy, LendError, Mailbox, Next, Reply,
    mailbox,
};
pub(crate) use mailbox::{QueueStatus, Unhandled, Waiting};
pub(crate) use node::ExitHook;
pub use node::{Node, SpawnError};
pub(crate) use outages::Held;
pub use signal::{MonitorRef, Signal};
pub(crate) use stop::{Completion, Extent, Loss, StopExtension, StopHook};
pub(crate) use table::{Descendant, Link};
