//! This node's member of the store during one run: its state, and the path from a proposal to
//! the state machine.
//!
//! | file | contents |
//! |---|---|
//! | `run.rs` | [`Replica`], which the processes of a run share |
//! | `proposals.rs` | writing proposals into the log, in batches |
//! | `read_rounds.rs` | sharing the confirmation of the leadership between reads |
//! | `heartbeats.rs` | the timing of heartbeats |
//! | `first_write.rs` | delaying the first write of a new cluster until its voters have data |
//! | `state_machine.rs` | openraft's state machine trait |
//! | `snapshot_receiver.rs` | receiving a snapshot |
//! | `compaction.rs` | taking snapshots and purging the log |
//! | `lease_expiry.rs` | expiring leases, and checkpoints of their TTLs |
//! | `health.rs` | the conditions under which a node stops voting or serving |
//! | `founding.rs` | the reasons why a voter does not bootstrap a cluster |
//! | `joining.rs` | the state of joins |

pub(super) mod compaction;
pub(super) mod first_write;
mod founding;
pub(super) mod health;
pub(super) mod heartbeats;
mod joining;
pub(super) mod lease_expiry;
pub(super) mod proposals;
pub(super) mod read_rounds;
mod run;
pub(super) mod snapshot_receiver;
mod state_machine;

pub(super) use compaction::Policy;
pub(super) use founding::FoundingProblem;
pub(super) use health::{Health, Problem};
pub(super) use joining::{Candidates, JoinProblem, Joining};
pub(super) use proposals::{Outcome, PendingProposal, Proposals};
pub(super) use read_rounds::ReadRounds;
pub(super) use run::{Changes, Handover, Replica};
pub(super) use snapshot_receiver::Incoming;
pub(super) use state_machine::StateMachine;
