//! Runs `steadfastctl` against real nodes.

#![allow(clippy::unwrap_used, reason = "everything here is part of a test")]

mod actors;
mod commands;
mod harness;
mod repair;
mod runbook;
