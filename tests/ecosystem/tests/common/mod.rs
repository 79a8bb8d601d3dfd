//! The settings that all tests share.

use std::time::Duration;

use steadfast_sim::Test;
use steadfast_sim::fault::{FaultKind, Swarm};

/// Returns a test with message faults, node faults and resets, which fails on leaked tasks, lost errors
/// and real I/O. `ECOSYSTEM_SEEDS` overrides the number of seeds, and `ECOSYSTEM_DETERMINISM` runs each
/// seed twice.
#[track_caller]
pub fn test(seeds: u64) -> Test {
    let seeds = std::env::var("ECOSYSTEM_SEEDS").map_or(seeds, |text| text.parse().unwrap());
    let faults = Swarm::of(FaultKind::MESSAGES).and(FaultKind::NODES);
    let test = steadfast_sim::this_test()
        .seeds(0..seeds)
        .duration(Duration::from_secs(300))
        .swarm(faults.extended(1.0, &[FaultKind::Reset]));
    match std::env::var_os("ECOSYSTEM_DETERMINISM") {
        Some(_) => test.check_determinism(),
        None => test,
    }
}
