//! Tests of supervisors, over many task interleavings.

mod calls;
mod dependents;
mod descendant_calls;
mod dynamic;
mod fixture;
mod limits;
mod nested_handles;
mod shutdown;
mod starting;
