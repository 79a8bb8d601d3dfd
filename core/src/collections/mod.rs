//! Ordered maps and sets, and sorting, that compile to little code.
//!
//! The compiler generates about 80 functions for each type of `BTreeMap`, and about 20 for each
//! call of `sort`. With the hundreds of tables in the library and the simulator, that would be
//! over a third of their build time. The types here have the order, the `Debug` output and the
//! serialized form of the standard ones. Use the standard ones in the public API, and for
//! hot tables with more than 100,000 entries, where a B-tree is two to four times as fast.
//!
//! The module is public for the simulator. It is not part of the stable API.

mod entry;
mod iter;
mod map;
mod set;
#[cfg(test)]
mod tests;

pub use entry::Entry;
pub use map::SortedMap;
pub use set::SortedSet;
