//! Tests of sessions and recipes, over the local store.

mod agreements;
mod barriers;
mod broken;
mod cancel;
mod contention;
mod counters;
mod distant;
mod double_barriers;
mod double_barriers_far;
mod elections;
mod faulty;
mod fixture;
mod flaky;
mod ledger;
mod locks;
mod participants;
mod revoked;
mod sessions;
