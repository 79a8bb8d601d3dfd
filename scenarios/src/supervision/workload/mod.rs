//! Code that the supervision scenarios share.
//!
//! - `worker` is a child that fails on command.
//! - `supervisor_client` records calls to supervisors, and `invalid_specs` checks their
//!   validation.
//! - `checked_mailbox` and `discards` check mailboxes.

mod checked_mailbox;
pub(crate) mod discards;
pub(crate) mod invalid_specs;
mod supervisor_client;
mod worker;

pub(crate) use checked_mailbox::{
    CheckedAddress, CheckedDurableMailbox, CheckedMailbox, Envelope, SendMethod,
};
pub(crate) use supervisor_client::{SupervisorClient, limit_rules};
pub(crate) use worker::{
    Command, StopBehavior, WorkerAction, Workers, call_own_supervisor, execute_commands,
    run_worker, send_commands,
};

#[cfg(test)]
use crate::manual::{Names, claims};

#[cfg(test)]
pub(crate) const INVARIANT_NAMES: &[Names] = &[
    Names::new("discards", "discarded messages", &[discards::INVARIANTS]),
    claims(&[
        checked_mailbox::INVARIANTS,
        supervisor_client::INVARIANTS,
        worker::INVARIANTS,
    ]),
];
