//! Tests of supervisors, over many task interleavings.

mod calls;
mod dependents;
mod descendant_calls;
mod dynamic;
mod fixture;
mod limits;
mod runtimes;
mod shutdown;
mod starting;
