//! The data structures in which all backends store registrations. They are independent of
//! backend locks and of replication.
//!
//! | file | contents |
//! |---|---|
//! | `table.rs`, `scope.rs`, `rows.rs`, `holdings.rs`, `index.rs`, `tree.rs` | registrations by name, by holder and by value, changed together |
//! | `rules.rs` | access rules |
//! | `candidates.rs` | the candidate set that a query scans |
//! | `readers.rs`, `names.rs`, `members.rs`, `visibility.rs` | lock-free single-name reads |
//! | `key_map.rs`, `hash.rs`, `image.rs`, `tombstones.rs` | the concurrent map that serves them |
//! | `reads.rs` | the reads of backends with one table |
//! | `audit.rs`, `size.rs` | consistency checks and memory estimates |

mod audit;
mod candidates;
mod hash;
mod holdings;
mod image;
mod index;
mod key_map;
mod members;
mod names;
mod readers;
mod reads;
mod rows;
mod rules;
mod scope;
mod size;
mod table;
mod tombstones;
mod tree;
mod visibility;

pub(crate) use candidates::{Candidates, keys_held};
pub(crate) use hash::KeyHash;
pub(crate) use key_map::{KeyMap, Probe};
pub(crate) use names::{Names, Seen};
pub(crate) use readers::Readers;
pub(crate) use reads::table_reads;
pub(crate) use rows::Rows;
pub(crate) use rules::{
    Batch, Held, NameClaim, Rules, already_registered, is_a_group, keys, unknown_scope,
};
pub(crate) use table::Table;
pub(crate) use visibility::{Hidden, Revealing};
