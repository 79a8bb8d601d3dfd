//! Store scenarios under faults, one per module.

pub(crate) mod contract;
pub(crate) mod corruption;
pub(crate) mod disk_loss;
pub(crate) mod lagging_node;
pub(crate) mod large_state;
pub(crate) mod lease_churn;
pub(crate) mod members;
pub(crate) mod operations;
pub(crate) mod outages;
pub(crate) mod power_loss;
pub(crate) mod registers;
pub(crate) mod rolling_restart;
pub(crate) mod slow_disk;
pub(crate) mod slow_link;
pub(crate) mod voters;
