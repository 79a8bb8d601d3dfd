//! Checkers for messages, tasks and children across nodes.

mod children;
mod messages;
mod tasks;

pub use children::ClusterChildren;
pub use messages::RemoteMessages;
pub use tasks::RemoteTasks;
