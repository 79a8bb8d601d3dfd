//! The runtime abstraction: five traits for tasks, time, randomness, networking and
//! storage.
//!
//! The rest of the crate uses only these capabilities, so the same code runs on tokio in
//! production and on a simulator in tests. A single runtime value provides all capabilities
//! and the identity of its node. Functions are bounded only by the traits that they need.
//!
//! | capability | provides | file |
//! |---|---|---|
//! | [`Spawner`] | tasks whose outcome is always reported | `spawner.rs`, `task.rs` |
//! | [`Clock`] | node-local time and timers | `clock.rs` |
//! | [`Entropy`] | labelled streams of random numbers | `entropy.rs` |
//! | [`Network`] | messages between nodes, lossy and bounded | `network.rs`, `inbox.rs` |
//! | [`Storage`] | files of which only synced data survives a crash | `storage.rs` |
//!
//! A runtime also implements [`Identity`], which identifies its node, and [`Observer`],
//! which receives events. Neither is a capability.
//!
//! The module also contains:
//!
//! | contents | location |
//! |---|---|
//! | the conformance test suite for adapters | [`contract`] |
//! | the checksummed, versioned format of small files | `file_format.rs` |
//! | request-response messaging with timeouts | `request/` |
//! | the type-erased [`AnyRuntime`] | `any.rs` |
//! | the evidence that the simulator audits | `audit.rs` |
//! | the escaping of text in log lines | `log.rs`, `one_line.rs` |
//! | the paths of a node's TLS files | `tls_files.rs` |
//! | the members of the node's replicated store | `store_members.rs` |
//! | the production runtime (feature `tokio`) | [`tokio`] |

mod any;
#[doc(hidden)]
pub mod audit;
mod clock;
#[cfg(not(steadfast_minimal))]
pub mod contract;
mod entropy;
#[cfg(feature = "raft")]
pub(crate) mod file_format;
mod identity;
mod inbox;
mod log;
mod network;
mod one_line;
mod request;
mod result;
mod spawner;
mod storage;
mod store_members;
mod task;
mod tls_files;
#[cfg(feature = "tokio")]
pub mod tokio;

pub use any::{AnyRuntime, BoxFuture};
pub use clock::{Clock, Elapsed, Timestamp, timeout};
pub use entropy::{Entropy, EntropyStream};
pub use identity::{Identity, Incarnation, NodeId, Observer};
pub use inbox::{Inbox, InboxSender, Offer};
pub(crate) use log::{Field, is_logged, log_escaped, print_problem};
pub use network::{BindError, Message, Network, Port, SendError};
pub(crate) use one_line::OneLine;
pub use request::{Request, RequestCounts, RequestError, RequestLimits, Requester, Responder};
pub use spawner::Spawner;
pub use storage::{FileName, Storage, StorageError, StorageOperation};
#[cfg(any(feature = "tokio", not(steadfast_minimal)))]
pub(crate) use store_members::StoreMembers;
pub(crate) use task::panic_text;
pub use task::{TaskEnd, TaskHandle, supervised_boxed_task, supervised_task};
pub use tls_files::TlsFiles;
#[cfg(fuzzing)]
pub(crate) use {
    request::Header,
    tokio::{classify, read_header, read_hello, read_payload},
};

/// All the capabilities that a node needs.
///
/// Implemented automatically for every type that satisfies the bounds.
pub trait Runtime:
    Identity + Observer + Spawner + Clock + Entropy + Network + Storage + Clone + Send + Sync + 'static
{
}

impl<T> Runtime for T where
    T: Identity
        + Observer
        + Spawner
        + Clock
        + Entropy
        + Network
        + Storage
        + Clone
        + Send
        + Sync
        + 'static
{
}
