//! Processes: supervised tasks with an identity, exit reasons, links and monitors.

mod claim;
mod context;
mod control;
mod current;
mod exit_hook;
mod mailbox;
mod node;
pub(crate) mod panic_place;
pub(crate) mod reply;
mod signal;
mod table;
mod task;

pub use crate::types::ProcessId;
pub(crate) use crate::types::ends_a_process;
pub use crate::types::{ErrorCause, ExitReason, IntoExit};
pub use context::{Context, ProcessSpec};
pub(crate) use control::Start;
pub use control::StartInfo;
pub(crate) use exit_hook::ExitHook;
pub(crate) use mailbox::remote_reply::{self, EncodedReply};
pub use mailbox::{
    Address, CallError, DeliveryError, DurableMailbox, FullPolicy, LendError, Mailbox, Next, Reply,
    mailbox,
};
pub use node::{Node, SpawnError};
pub use signal::{MonitorRef, Signal};
pub(crate) use table::{Below, Link};
