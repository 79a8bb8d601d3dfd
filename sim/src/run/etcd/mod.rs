//! A simulated etcd cluster: members that serve a store, and a transport that connects the
//! etcd engine to them.
//!
//! A [`Member`] is a process that behaves like an etcd server, backed by a given store: an
//! in-memory one for tests that never crash it, or one node's replica of a replicated
//! store, which persists acknowledged writes. [`MemberWire`] sends requests to members from
//! another node. Both use only the runtime, so all simulated faults affect them.
//!
//! As with a real server, requests use connections. A connection closes when its member
//! exits, and its outstanding requests can no longer be executed. A request is executed at
//! most once per connection, even if the network duplicates it. TTLs are whole seconds.
//! [`Restrictions`] simulates the other errors of a real cluster: an exceeded quota,
//! missing permissions, user changes, learner members, members that hang, and a restore
//! from a snapshot.
//!
//! ```
//! use std::sync::Arc;
//! use steadfast::runtime::{NodeId, Port};
//! use steadfast::store::etcd::{EtcdOptions, EtcdStore};
//! use steadfast::store::{LocalStore, Store};
//! use steadfast_sim::etcd::{Member, MemberWire};
//!
//! # fn main() {
//! steadfast_sim::test("a_store_over_etcd").nodes(2).seeds(0..3).no_faults().run(|world| async move {
//!     let server = world.node(NodeId(1)).ok_or("n1 is down")?;
//!     let behind = LocalStore::start(&server, "store", Default::default())?;
//!     Member::start(&server, "etcd", behind, Port(2_379))?;
//!
//!     let client = world.node(NodeId(2)).ok_or("n2 is down")?;
//!     let runtime = client.runtime().clone();
//!     let wire = MemberWire::open(&runtime, [NodeId(1)], Port(2_379), Port(2_378))?;
//!     let store: Store = EtcdStore::over(runtime, Arc::new(wire), EtcdOptions::default());
//!     store.put("a", "1").await?;
//!     Ok(())
//! });
//! # }
//! ```
//!
//! | file | contents |
//! |---|---|
//! | `rpc.rs` | requests and responses |
//! | `connections.rs` | a member's client state, without I/O |
//! | `member.rs` | the process |
//! | `service.rs` | request handlers |
//! | `restrictions.rs` | conditions under which requests are rejected |
//! | `wire.rs` | the client side |

mod connections;
mod member;
mod restrictions;
mod rpc;
mod service;
mod wire;

pub use member::Member;
pub use restrictions::Restrictions;
pub use wire::MemberWire;
