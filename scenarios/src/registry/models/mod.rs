//! Model-based registry scenarios, one per module.

pub(crate) mod backends;
pub(crate) mod churn;
pub(crate) mod consistent;
pub(crate) mod replication;
pub(crate) mod subscriptions;
