//! Tests of the local store.

mod fixture;
mod lifecycle;
mod planted;
mod suite;
