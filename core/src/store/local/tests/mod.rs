//! Tests of the local store.

mod fixture;
mod planted;
mod stories;
mod suite;
