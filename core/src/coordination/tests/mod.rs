//! Tests of sessions and recipes, over the local store.

mod agreements;
mod barriers;
mod broken;
mod cancel;
mod contention;
mod counters;
mod double_barriers;
mod double_barriers_far;
mod elections;
mod faulty_store;
mod fixture;
mod ledger;
mod locks;
mod participants;
mod revoked;
mod sessions;
