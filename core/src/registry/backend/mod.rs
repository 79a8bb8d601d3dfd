//! The interface for authors of registry backends.
//!
//! A program that uses a built-in backend selects it with a
//! [`BackendConfig`](super::BackendConfig), and needs nothing from this module. To write another
//! one, implement [`Backend`] and describe its construction with a [`BackendSpec`].
//!
//! # Source layout
//!
//! | file | contents |
//! |---|---|
//! | `traits.rs` | the traits of a backend and of its host |
//! | `write_result.rs` | the immediate or deferred result of a write |
//! | `spec.rs` | construction of a backend and its driver |
//! | `takeover.rs` | the state transferred in a switch, and the reservation of names |
//! | `standby.rs`, `outlet.rs` | running beside the active backend, without notifying subscribers |
//! | `report.rs` | health and statistics |

mod outlet;
mod report;
mod spec;
mod standby;
mod takeover;
mod traits;
mod write_result;

pub use super::data::EntryParts;
pub(super) use outlet::{Exits, Notification, Outlet};
pub use report::{BackendHealth, BackendStats, PartitionStats, ScopeStats};
pub use spec::BackendSpec;
pub(crate) use spec::DefaultStore;
pub(super) use spec::{BackendParts, Inherited, MissingStore};
pub(super) use standby::{Position, Revisions, Standby, Visible};
pub use takeover::{BackendSnapshot, NameConflict, PrepareTakeover, TransferEntry};
pub use traits::{Backend, Host, SharedHost};
pub use write_result::Answer;
