//! Delivery of a registry's changes to its subscriptions.
//!
//! | file | contents |
//! |---|---|
//! | `filter.rs` | matching of changes against filters |
//! | `queue.rs` | a subscriber's notices and their queue |
//! | `routes.rs` | routing of changes to candidate subscribers |
//! | `hub.rs` | all subscribers of a registry |

mod filter;
mod hub;
mod queue;
mod routes;

pub(super) use filter::Filter;
pub(super) use hub::Hub;
pub(super) use queue::{FILTERS_MAX, Polled, Queue, Slot, SlotSearch};
pub use queue::{Notice, Snapshot};
