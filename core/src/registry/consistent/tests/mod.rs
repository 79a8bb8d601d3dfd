//! Tests of the consistent backend on one node and its store.

mod compaction;
mod failed_switch;
mod fixture;
mod full_store;
mod search;
mod sessions;
mod switch;
