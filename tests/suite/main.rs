//! The tests of Steadfast as a whole; one binary, a module a subject.

mod conformance;
mod coordination_traces;
mod damaged_files;
mod public_items;
mod registry_traces;
mod seeds;
mod snapshots;
mod stable_traces;
mod tidy;
