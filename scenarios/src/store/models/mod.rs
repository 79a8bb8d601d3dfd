//! Model-based store scenarios, one per module.

pub(crate) mod etcd;
pub(crate) mod raft;
pub(crate) mod raft_faults;
pub(crate) mod raft_start;
pub(crate) mod restarts;
pub(crate) mod state_machine;
