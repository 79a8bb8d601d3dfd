//! Model-based membership scenarios: `lifecycle` on a healthy network, and `faults` on a
//! faulty one. `cluster` is their driver.

mod cluster;
pub(crate) mod faults;
pub(crate) mod lifecycle;
