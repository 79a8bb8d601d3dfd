//! Tests of the store against a real etcd, which they start, kill and restart.
//!
//! Unless a test needs an open server, it runs as a user who is restricted to a prefix.
//!
//! If `etcd` is not on the path, the tests print a notice and are skipped, unless
//! `STEADFAST_REQUIRE_ETCD` is set. To test another release, put its directory first on the path.

#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

mod contract;
#[cfg(all(unix, feature = "control"))]
mod control;
mod coordination;
mod defaults;
#[path = "../../examples/etcd_lock.rs"]
#[expect(dead_code, reason = "the test does not call its `main`")]
mod etcd_lock;
mod names;
mod outages;
mod progress;
mod recipes;
mod refusals;
mod restarts;
mod secured;
mod server;
mod sharing;
