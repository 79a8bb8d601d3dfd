//! Steadfast's integration tests: one binary, with one module per subject.

mod behavior_snapshots;
mod conformance;
mod coordination_traces;
mod damaged_files;
mod determinism;
mod event_names;
mod features;
mod generated_operations;
mod handles;
mod models;
mod own_thread;
mod public_items;
mod registry_traces;
mod released_files;
mod released_runs;
mod seeds;
mod stable_traces;
mod standard_error;
mod supervision_traces;
mod tidy;
mod tidy_documents;
