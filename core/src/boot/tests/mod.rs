//! Tests of booting, over many interleavings.

mod fixture;
mod health;
mod restarting;
mod starting;
