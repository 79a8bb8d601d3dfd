//! Tests of sessions and recipes, over the local store.

mod barriers;
mod cancel;
mod consensus;
mod contention;
mod counters;
mod double_barriers;
mod double_barriers_remote;
mod elections;
mod faulty_store;
mod fixture;
mod holders;
mod participants;
mod revoked;
mod sessions;
mod store_errors;
