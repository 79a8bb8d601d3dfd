//! The data model shared by the facade and all backends.
//!
//! | file | contents |
//! |---|---|
//! | `key.rs`, `metadata.rs` | validation of keys and metadata |
//! | `entry.rs`, `query.rs` | registrations, and queries over them |
//! | `operation.rs`, `error.rs` | write requests, their results and errors |
//! | `change.rs` | changes, as delivered to subscriptions |
//! | `stamp.rs` | logical timestamps |

mod change;
mod entry;
mod error;
mod key;
mod metadata;
mod operation;
mod query;
mod stamp;

pub use change::{Cause, RegistryChange, Rule};
pub(super) use entry::WeakEntry;
pub use entry::{EntryParts, Handle, RegistryEntry};
pub use error::{Caller, RegistryError};
pub(super) use key::check_scope;
pub use key::{Key, Keys, Validate};
pub(super) use metadata::apply_update;
pub use metadata::{Metadata, Value};
pub use operation::{MetadataUpdate, Registered, Registration, Removal, Update, Updated};
pub use query::{Condition, Query};
pub use stamp::Stamp;
