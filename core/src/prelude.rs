//! Re-exports of commonly used items: `use steadfast::prelude::*;`.
//!
//! Names that clash with the standard library, such as `Mutex`, are not included. Neither are the
//! items of [`actor`](crate::actor), whose names clash with the preludes of other actor libraries.

pub use crate::coordination::{Election, LockGuard, Session};
pub use crate::process::{Address, Context, ExitReason, FullPolicy, Mailbox, Node, ProcessId};
pub use crate::registry::{Keys, Query, Registration, Registry};
pub use crate::runtime::{AnyRuntime, Clock, NodeId, Runtime};
pub use crate::store::Store;
pub use crate::supervision::{
    ChildSpec, Restart, Strategy, Supervisor, SupervisorRef, SupervisorSpec,
};
pub use crate::system::{System, SystemBuilder, SystemConfig, SystemError};
