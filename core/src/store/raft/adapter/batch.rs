//! The contents of a log entry, and their application to the state machine.

use std::sync::Arc;

use serde::{Deserialize, Serialize, Serializer};

use super::types::LogId;
use crate::store::machine::{
    Command, Control, LeaseChange, Machine, Proposal, Refusal, Response, Stamp,
};

/// A placeholder that the proposer ignores. It keeps a local case out of the wire format.
const CONTROL_APPLIED: Response = Response::Expired(0);

/// The proposals of one log entry, in order. They are shared, because openraft clones an entry for
/// each follower and to apply it.
#[derive(Debug, Clone, Deserialize)]
#[serde(from = "Vec<Step>")]
pub(crate) struct Batch(pub(crate) Arc<[Step]>);

impl From<Vec<Step>> for Batch {
    fn from(steps: Vec<Step>) -> Self {
        Self(steps.into())
    }
}

impl Serialize for Batch {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0[..].serialize(serializer)
    }
}

/// A proposal or a control command. The first two variants are encoded like a [`Proposal`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Step {
    Plain(Command),
    Stamped(Stamp, Command),
    Control(Control),
}

impl Step {
    pub(crate) const fn command(&self) -> Option<&Command> {
        match self {
            Self::Plain(command) | Self::Stamped(_, command) => Some(command),
            Self::Control(_) => None,
        }
    }
}

impl From<Proposal> for Step {
    fn from(Proposal { stamp, command }: Proposal) -> Self {
        match stamp {
            Some(stamp) => Self::Stamped(stamp, command),
            None => Self::Plain(command),
        }
    }
}

impl Batch {
    /// Applies the steps of the entry `at`. Returns their responses and the lease changes.
    pub(crate) fn apply(self, at: LogId, machine: &mut Machine) -> (Reply, Vec<LeaseChange>) {
        let mut changes = Vec::new();
        let responses = self.0.iter().map(|step| {
            let (stamp, command) = match step {
                Step::Plain(command) => (None, command),
                Step::Stamped(stamp, command) => (Some(*stamp), command),
                Step::Control(control) => {
                    machine.control(control.clone(), at.leader_id.term);
                    return Ok(CONTROL_APPLIED);
                }
            };
            let applied = machine.apply_command(stamp, command);
            changes.extend(applied.leases);
            applied.answer
        });
        (Reply(responses.collect()), changes)
    }
}

/// The result of applying one entry: a response to each of its proposals.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Reply(pub(crate) Vec<Result<Response, Refusal>>);
