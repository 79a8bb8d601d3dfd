//! Tests of the consistent backend on one node and its store.

mod failed_switch;
mod fixture;
mod sessions;
mod switch;
