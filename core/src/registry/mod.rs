//! The process registry: names for processes, in scopes, with metadata.
//!
//! A [`Registry`] registers processes under names, like Erlang's `global`, and in groups,
//! like `pg`. All operations are delegated to its [`Backend`](backend::Backend), which determines
//! where the
//! registrations are stored: on one node, replicated, or in a consistent store. When a
//! process exits, its names are removed before its links, monitors and supervisor are
//! notified, so that its successor can register them immediately.
//!
//! ```
//! use std::time::Duration;
//! use steadfast::process::{Context, FullPolicy, Node, Reply};
//! use steadfast::registry::{
//!     BackendConfig, Keys, Notice, Query, Registration, Registry, RegistryConfig, SwitchOptions,
//! };
//! use steadfast::runtime::{NodeId, tokio::TokioRuntime};
//! use steadfast::supervision::{ChildSpec, Strategy, Supervisor, SupervisorSpec};
//!
//! /// A request and its reply channel.
//! type Request = (u32, Reply<u32>);
//!
//! async fn double(context: Context, registry: Registry) {
//!     let (address, mut requests) = context.mailbox::<Request>(16, FullPolicy::Reject);
//!     let request = Registration::new("services", "doubler", context.id()).address(&address);
//!     if registry.register(request).await.is_ok() {
//!         while let Some((number, reply)) = requests.receive().await {
//!             reply.answer(number * 2);
//!         }
//!     }
//! }
//!
//! # let executor = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
//! # executor.block_on(async {
//! let node = Node::new(TokioRuntime::builder(NodeId(1)).build()?);
//! let config = RegistryConfig::new().scope("services", Keys::Unique);
//! let registry = Registry::start(&node, "names", config).await?;
//! let mut watch = registry.watch("services", Query::all())?;
//! assert!(matches!(watch.next().await, Some(Notice::Snapshot(found)) if found.entries.is_empty()));
//!
//! let own = registry.clone();
//! let doubler = ChildSpec::worker("doubler", move |context| double(context, own.clone()));
//! let spec = SupervisorSpec::new(Strategy::OneForOne).child(doubler);
//! let supervisor = Supervisor::start(&node, "top", spec).await?;
//!
//! let limit = Duration::from_secs(5);
//! registry.await_registered("services", "doubler", limit).await?;
//! let via = registry.via::<Request>("services", "doubler");
//! assert_eq!(via.call(limit, |reply| (21, reply)).await?, 42);
//! assert!(matches!(watch.next().await, Some(Notice::Changes(_))));
//!
//! // Replace the backend while it is in use.
//! let config = RegistryConfig::new().backend(BackendConfig::partitioned(4));
//! registry.switch_to(config.backend_spec()?, SwitchOptions::within(limit)).await?;
//! assert_eq!(via.call(limit, |reply| (4, reply)).await?, 8);
//!
//! supervisor.stop(limit).await?;
//! assert_eq!(registry.whereis("services", "doubler"), Ok(None));
//! # node.stop(limit).await;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! # })?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Operations
//!
//! | task | method |
//! |---|---|
//! | register a name, join a group | [`register`](Registry::register), [`register_all`](Registry::register_all) |
//! | find the holder of a name, the members of a group | [`whereis`](Registry::whereis), [`lookup`](Registry::lookup), [`members`](Registry::members) |
//! | find processes by metadata | [`select`](Registry::select), [`count`](Registry::count) with a [`Query`] |
//! | change metadata, also by compare-and-set | [`update`](Registry::update) with an [`Update`] |
//! | send to the holder of a name | [`address`](Registry::address); [`via`](Registry::via) looks it up at each use |
//! | send to all members of a group | [`dispatch`](Registry::dispatch) |
//! | subscribe to changes | [`watch`](Registry::watch) |
//! | wait until a name is registered | [`await_registered`](Registry::await_registered) |
//! | make a lookup and a change atomic on this node | [`lock`](Registry::lock) |
//! | stop all processes of a scope and remove it | [`clear_scope`](Registry::clear_scope) |
//! | take a node out of service | [`drain`](Registry::drain), then stop the registry and leave the membership |
//! | replace the backend while it is in use | [`switch_cluster`](Registry::switch_cluster), or [`switch_to`](Registry::switch_to) for one node |
//! | monitor the registry | [`health`](Registry::health), [`stats`](Registry::stats), [`operation_stats`](Registry::operation_stats), [`audit`](Registry::audit), [`MonitorConfig`] |
//!
//! # When registrations are removed
//!
//! | event | registrations removed | notified |
//! |---|---|---|
//! | the holder exits, for any reason | all of its entries, on all nodes | watchers, with [`Cause::Exited`], before the holder's monitors; with [`Cause::Unregistered`] on a node that missed the exit and catches up |
//! | `unregister` | the specified entry | watchers, with [`Cause::Unregistered`] |
//! | the scope is closed or cleared | all entries of the scope | watchers, with [`Cause::ScopeClosed`] |
//! | the registry's driver or monitor crashes | none | none |
//! | the registry's supervisor stops | none; with a `consistent` backend, all local entries | in that case watchers, with [`Cause::NodeGone`] |
//! | [`drain`](Registry::drain) | all local entries | watchers, with [`Cause::NodeGone`] |
//! | a backend switch | no local entries, unless the caller gives up names that are [taken](SwitchError::NamesTaken) in the new backend | in that case watchers and the losing processes, with [`Cause::Conflict`] |
//! | a `consistent` backend loses its session | all local entries | watchers, with [`Cause::NodeGone`]; the holders, unless configured otherwise |
//!
//! # Timeouts
//!
//! | backend | a change completes | on timeout |
//! |---|---|---|
//! | `memory`, `partitioned` | immediately | |
//! | one that contacts other nodes | within [`with_limit`](Registry::with_limit) or the configured `deadline_ms` | `DeadlineExceeded`; the change [may have happened](RegistryError::may_have_happened) |
//!
//! # Source layout
//!
//! | directory | contents |
//! |---|---|
//! | `data/` | keys, metadata, entries, queries, requests and errors |
//! | [`backend`] | the interface that every backend implements |
//! | `tables/` | data structures and access rules shared by all backends |
//! | `local/`, `replicated/`, `consistent/` | the backends `memory` and `partitioned`; the backend `replicated`; the backend `consistent` |
//! | `watch/` | delivery of changes to subscriptions |
//! | `config/` | the configuration, which selects a backend |
//! | `facade/` | the public API, backend switches and the health monitor |
//!
//! Each directory uses only those above it.

pub mod backend;
mod config;
pub mod consistent;
mod data;
mod facade;
mod local;
pub mod replicated;
mod tables;
#[cfg(test)]
mod tests;
mod watch;

#[doc(inline)]
pub use backend::{BackendHealth, BackendStats, PartitionStats, ScopeStats};
pub use config::{
    BackendConfig, FailOver, MonitorConfig, RegistryConfig, RegistryConfigError, StoreConfig,
};
pub use data::{
    Caller, Cause, Condition, Handle, Key as RegistryKey, Keys, Metadata, MetadataUpdate, Query,
    Registered, Registration, RegistryChange, RegistryEntry, RegistryError, Removal, Rule, Update,
    Updated, Validate, Value as MetadataValue,
};
pub use facade::{
    CallResult, Cleared, ClusterBackend, Dispatched, KeyGuard, OperationStats, Outcome,
    RegisterAllError, Registry, RegistryOperation, RegistrySubscription, StartRegistryError,
    SwitchError, SwitchOptions, Switched, Via, ViaCallError, ViaError,
};
pub(crate) use facade::{ClusterLiveness, Liveness, Peers, create};
pub use local::{Local, MemoryOptions};
pub use watch::{Notice, Snapshot};
