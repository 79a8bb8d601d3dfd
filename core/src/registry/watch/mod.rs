//! Subscriptions to the changes of a registry.
//!
//! | file | contents |
//! |---|---|
//! | `filter.rs` | matching of changes against filters |
//! | `notice.rs` | the messages to a subscriber |
//! | `queue.rs` | a subscriber's queue and its overflow handling |
//! | `routes.rs` | routing of changes to candidate subscribers |
//! | `hub.rs` | all subscribers of a registry |
//! | `subscription.rs` | the subscriber's handle |

mod filter;
mod hub;
mod notice;
mod queue;
mod routes;
mod subscription;

pub(super) use hub::Hub;
pub use notice::{Notice, Snapshot};
pub use subscription::Subscription;
