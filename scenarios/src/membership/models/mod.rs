//! Model-based membership scenarios: `lifecycle` on a healthy network, and `faults` on a
//! faulty one.

pub(crate) mod faults;
pub(crate) mod lifecycle;
