//! The data structures in which all backends store registrations. They are independent of
//! backend locks and of replication.
//!
//! | file | contents |
//! |---|---|
//! | `table.rs`, `rows.rs`, `indexes.rs`, `btree.rs` | registrations by name, by holder and by value, changed together |
//! | `rules.rs` | access rules |
//! | `candidates.rs` | the candidate set that a query scans |
//! | `readers.rs`, `names.rs`, `members.rs`, `visibility.rs` | lock-free single-name reads |
//! | `key_map.rs`, `inline_key.rs`, `tombstones.rs` | the concurrent map that serves them |
//! | `audit.rs`, `size.rs` | consistency checks and memory estimates |

mod audit;
mod btree;
mod candidates;
mod indexes;
mod inline_key;
mod key_map;
mod members;
mod names;
mod readers;
mod rows;
mod rules;
mod size;
mod table;
mod tombstones;
mod visibility;

pub(crate) use candidates::{Candidates, sorted_keys};
pub(crate) use key_map::{KeyHash, Probe};
pub(crate) use names::{Lookup, Names};
pub(crate) use readers::{Readers, ScopeKinds, table_reads};
pub(crate) use rows::Rows;
pub(crate) use rules::{
    Admits, Batch, Held, NameClaim, Rules, already_registered, keys, unknown_scope,
};
pub(crate) use table::Table;
pub(crate) use visibility::{Hidden, RevealGuard};
