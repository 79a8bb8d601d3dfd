//! Tests of sessions and recipes, over the local store.

mod agreements;
mod barriers;
mod cancel;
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
