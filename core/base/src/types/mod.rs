//! Plain types used in events: ids, reasons and policies. Each is re-exported by the module
//! that it belongs to.

mod coordination;
mod exit;
mod failure;
mod identity;
mod metadata;
mod outage;
mod policy;
mod registry;
mod store;

pub use coordination::{FencingToken, LockKind, LossCause, SessionEnd};
pub(crate) use exit::impl_into_exit_reason;
pub use exit::{ErrorCause, ExitReason, IntoExit};
pub use failure::{FailureId, Settlement, Severity};
pub use identity::{Incarnation, Member, NodeId, ProcessId};
pub use metadata::{Metadata, Value};
pub(crate) use outage::Outage;
pub use policy::{AutoShutdown, Restart, ShutdownPolicy, Strategy};
pub use registry::{Cause, Key, Keys, Rule};
pub use store::{LeaseId, Revision};
