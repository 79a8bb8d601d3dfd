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
