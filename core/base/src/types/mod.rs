//! Plain types used in events: ids, reasons and policies. `steadfast` re-exports each from
//! the module that it belongs to.

mod coordination;
mod exit;
mod failure;
mod identity;
mod metadata;
pub(crate) mod outage;
mod permits;
mod policy;
mod registry;
mod store;

pub use coordination::{FencingToken, LockKind, LossCause, SessionEnd};
pub use exit::{ErrorCause, ExitReason, IntoExit};
pub use failure::{FailureId, Settlement, Severity};
pub use identity::{Incarnation, Member, NodeId, ProcessId};
pub use metadata::{Metadata, Value};
pub use permits::PermitRequest;
pub use policy::{AutoShutdown, Restart, ShutdownPolicy, Strategy};
pub use registry::{Cause, Key, Keys, Rule};
pub use store::{LeaseId, Revision};
