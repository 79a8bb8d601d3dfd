//! Tests of the consistent backend on one node and its store.

mod refused_switches;
mod scene;
mod stories;
mod switching;
