//! Tests of supervisors, over many task interleavings.

mod callers_below;
mod calls;
mod chaos;
mod dependents;
mod dynamic;
mod fixture;
mod limits;
mod machines;
mod runtimes;
mod shutdown;
mod starting;
