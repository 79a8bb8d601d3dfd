//! Actors: state in a struct that handles one message at a time, on one node or across a cluster.
//!
//! ```
//! use steadfast::System;
//! use steadfast::actor::{Actor, ActorContext, ActorResult};
//!
//! struct Counter(u64);
//!
//! impl Actor for Counter {
//!     type Message = u64;
//!     type Reply = u64;
//!
//!     async fn handle(&mut self, amount: u64, _: &mut ActorContext<Self>) -> ActorResult<u64> {
//!         self.0 += amount;
//!         Ok(self.0)
//!     }
//! }
//!
//! #[tokio::main]
//! async fn main() -> ActorResult {
//!     let system = System::builder().start().await?;
//!     let counter = system.spawn(|| Counter(0)).await?;
//!     assert_eq!(counter.call(2).await?, 2);
//!     system.stop().await?;
//!     Ok(())
//! }
//! ```
//!
//! | task | API |
//! |---|---|
//! | start a supervised actor on this node | [`System::spawn`](crate::System::spawn), or [`child_spec`] for your own supervisor |
//! | give each request its own reply type, or reply later | [`ActorRef::ask`], [`ActorContext::reply`] |
//! | call a supervised actor from other nodes | [`ActorContext::publish`], [`System::actor_named`](crate::System::actor_named) |
//! | handle the exit of another process | [`ActorContext::watch`] |
//! | address actors by key across a cluster | [`ClusterActor`], [`SystemBuilder::actors`](crate::SystemBuilder::actors), [`System::actor`](crate::System::actor) |
//! | store a change before a call or an external effect | [`ActorContext::checkpoint_now`] |
//! | read a state without encoding it | [`Actor::handle_read`] |
//! | reply without storing, as a cache does | [`ClusterActor::durability`] |
//! | keep a timer through a crash | [`ActorContext::remind`] |
//! | change the type of a state | [`ClusterActor::migrate_state`], [`Cluster::convert_states`](crate::cluster::Cluster::convert_states) |
//! | keep states in your own database | [`CheckpointStore`] |
//!
//! # Design
//!
//! A cluster actor is a cluster child whose record the sender's node creates, and which exists only
//! while the actor is active. Its state has its own key outside the watched prefix, so neither
//! checkpoints nor inactive actors affect the nodes' views. There are no fixed shards, because a
//! shard that moves makes unrelated actors wait for each other, and cannot leave one undecodable
//! state to another node.
//!
//! # Source layout
//!
//! Each file uses only those that are listed before it.
//!
//! | file | contents |
//! |---|---|
//! | `error.rs`, `evidence.rs` | errors, and the facts that the simulator checks and reports |
//! | `overload.rs`, `watch.rs`, `intake.rs` | the calls that an instance rejects, the busiest and the stuck actors of a node, and the order of inputs |
//! | `timers.rs`, `reply.rs`, `reminders.rs` | the pending timers, typed replies and reminders of an instance |
//! | `stored.rs`, `checkpoint.rs`, `saver.rs`, `slot.rs`, `storage.rs` | a state as bytes: a user's database, the batching of saves, and the stored value of one instance |
//! | `definition.rs`, `context.rs`, `address.rs`, `envelope.rs` | the traits, a handler's context, addresses and their messages. The signatures of these four refer to each other. |
//! | `remote.rs` | the addresses of cluster actors and published actors |
//! | `format/`, `saving.rs`, `reminding.rs`, `idleness.rs` | the stored format of a state, checkpoints, the firing of reminders, and the time of a passivation |
//! | `request.rs`, `inheritance.rs`, `runner.rs` | the inputs of an instance, on one node or in a cluster |
//! | `local.rs`, `spawned.rs`, `tether.rs` | an actor as the child of a supervisor, and the stop of spawned actors |
//! | `instance/` | an actor as a cluster child that a message starts, and the driver of its output gate |
//! | `survey.rs`, `repair.rs` | the check and conversion of all states of a type, and an operator's access to one |
//! | `settings.rs`, `model.rs` | the settings of a type, and an actor as its own sequential model |

mod address;
mod checkpoint;
mod context;
mod definition;
mod envelope;
mod error;
mod evidence;
mod format;
mod idleness;
mod inheritance;
mod instance;
mod intake;
mod local;
pub(crate) mod model;
mod overload;
mod reminders;
mod reminding;
mod remote;
#[cfg(all(unix, feature = "control"))]
mod repair;
mod reply;
mod request;
mod runner;
mod saver;
mod saving;
mod settings;
mod slot;
mod spawned;
mod storage;
mod stored;
mod survey;
mod tether;
mod timers;
mod watch;

pub use address::ActorRef;
pub use checkpoint::{Checkpoint, CheckpointStore};
pub use context::{ActorContext, Resumed};
pub use definition::{Actor, ClusterActor, Durability, MailboxLimit, ReadOutcome};
pub use error::{ActorError, ActorResult};
#[cfg(fuzzing)]
pub(crate) use format::{convert, edit::accept};
pub use local::child_spec;
pub(crate) use local::supervisor_spec;
pub use reminders::ReminderError;
pub use reply::ReplyTo;
pub use settings::ActorType;
pub(crate) use settings::AddActorType;
pub(crate) use spawned::Spawned;
pub use stored::StoredState;
pub use timers::{TimerId, TooManyTimers};
pub(crate) use watch::Watch;
pub use watch::{ActorStatus, ActorTypeStatus, ActorsStatus};
#[cfg(all(unix, feature = "control"))]
pub(crate) use {
    format::edit::{COMPACT, Replacement},
    repair::{Actors, Edit, Repair, RepairError},
};
