//! Checkers for membership, and for messages, tasks and children across nodes.

mod children;
mod membership;
mod messages;
#[cfg(test)]
mod request_tests;
mod tasks;
#[cfg(test)]
mod tests;

pub use children::ClusterChildren;
pub use membership::Membership;
pub use messages::RemoteMessages;
pub use tasks::RemoteTasks;

use crate::check::framework::Names;

pub(super) const NAMES: &[Names] = &[
    Names::new("membership", "membership", &[membership::INVARIANTS]),
    Names::new(
        "remote_messages",
        "remote messages",
        &[messages::INVARIANTS],
    ),
    Names::new("remote_tasks", "remote tasks", &[tasks::INVARIANTS]),
    Names::new(
        "cluster_children",
        "cluster children",
        &[children::INVARIANTS],
    ),
];
