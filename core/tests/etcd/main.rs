//! Tests of the store against a real etcd, which they start, kill and restart.
//!
//! If `etcd` is not on the path, the tests print a notice and are skipped, unless
//! `STEADFAST_REQUIRE_ETCD` is set.

#![expect(
    clippy::unwrap_used,
    reason = "a test that cannot do what it needs fails"
)]

mod coordination;
#[path = "../../examples/etcd_lock.rs"]
#[expect(dead_code, reason = "the test calls what its `main` does")]
mod etcd_lock;
mod promises;
mod recipes;
mod refusals;
mod restarts;
mod secured;
mod server;
