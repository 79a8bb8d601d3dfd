//! The runtime abstraction: five traits for tasks, time, randomness, networking and
//! storage.
//!
//! The rest of the crate uses only these capabilities, so the same code runs on tokio in
//! production and on a simulator in tests. A single runtime value provides all capabilities
//! and the identity of its node. Functions are bounded only by the traits that they need.
//!
//! | capability | provides |
//! |---|---|
//! | [`Spawner`] | tasks whose outcome is always reported |
//! | [`Clock`] | node-local time and timers |
//! | [`Entropy`] | labelled streams of random numbers |
//! | [`Network`] | messages between nodes, lossy and bounded |
//! | [`Storage`] | files of which only synced data survives a crash |
//!
//! A runtime also implements [`Identity`], which identifies its node, and [`Observer`],
//! which receives events. Neither is a capability. These traits and the type-erased
//! [`AnyRuntime`] are defined in `steadfast-base`, which the simulator shares.
//!
//! The module also contains:
//!
//! | contents | location |
//! |---|---|
//! | the conformance test suite for adapters | [`contract`] |
//! | the checksummed, versioned format of small files | `file_format.rs` |
//! | request-response messaging with timeouts | `request/` |
//! | the escaping of text in log lines | `log.rs`, `one_line.rs` |
//! | the paths of a node's TLS files | `tls_files.rs` |
//! | the members of the node's replicated store | `store_members.rs` |
//! | the production runtime (feature `tokio`) | [`tokio`] |

pub mod contract;
#[cfg(feature = "raft")]
pub(crate) mod file_format;
mod log;
mod one_line;
mod request;
mod store_members;
mod tls_files;
#[cfg(feature = "tokio")]
pub mod tokio;

pub(crate) use log::{Field, is_logged, log_escaped, print_problem};
pub(crate) use one_line::OneLine;
pub use request::{Request, RequestCounts, RequestError, RequestLimits, Requester, Responder};
pub(crate) use steadfast_base::__private::{audit, panic_text};
pub use steadfast_base::runtime::{
    AnyRuntime, BindError, BoxFuture, Clock, Elapsed, Entropy, EntropyStream, FileName, Identity,
    Inbox, InboxSender, Incarnation, Message, Network, NodeId, Observer, Offer, Port, Runtime,
    SendError, Spawner, Storage, StorageError, StorageOperation, TaskEnd, TaskHandle, Timestamp,
    supervised_boxed_task, supervised_task, timeout,
};
pub(crate) use store_members::StoreMembers;
pub use tls_files::TlsFiles;
#[cfg(fuzzing)]
pub(crate) use {
    request::Header,
    tokio::{classify, read_header, read_hello, read_payload},
};
