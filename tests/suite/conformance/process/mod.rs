//! Processes without a supervisor: signals, mailboxes and requests between nodes.

mod messages;
mod requests;
mod signals;
