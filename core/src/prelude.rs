//! Re-exports of commonly used items: `use steadfast::prelude::*;`.
//!
//! Names that clash with the standard library, such as `Mutex`, are not included. If another glob
//! import also has an `Actor`, import the one that you mean by name.

pub use crate::actor::{
    Actor, ActorContext, ActorError, ActorRef, ActorResult, ActorType, ClusterActor, Durability,
    ReadOutcome, ReplyTo,
};
pub use crate::coordination::{Election, LockGuard, Session};
pub use crate::process::{Address, Context, ExitReason, FullPolicy, Mailbox, Node, ProcessId};
pub use crate::registry::{Keys, Query, Registration, Registry};
pub use crate::runtime::{AnyRuntime, Clock, NodeId, Runtime};
pub use crate::store::Store;
pub use crate::supervision::{
    ChildSpec, Restart, Strategy, Supervisor, SupervisorRef, SupervisorSpec,
};
pub use crate::system::{System, SystemBuilder, SystemConfig, SystemError};
