//! Runs the workspace's coordination cases against a real etcd, one server per case.
//! Mutexes, elections and counters are tested in sibling modules.

#[path = "../../../../tests/suite/conformance/coordination/agreements.rs"]
mod agreements;
#[path = "../../../../tests/suite/conformance/coordination/barriers.rs"]
mod barriers;
#[path = "../../../../tests/suite/conformance/coordination/double_barriers.rs"]
mod double_barriers;
mod engines;
#[allow(dead_code, reason = "the cases that are not run here use the rest")]
#[path = "../../../../tests/suite/conformance/coordination/fixture.rs"]
mod fixture;
#[path = "../../../../tests/suite/conformance/harness/matching.rs"]
mod matching;
#[path = "../../../../tests/suite/conformance/coordination/semaphores.rs"]
mod semaphores;
#[path = "../../../../tests/suite/conformance/coordination/sharing.rs"]
mod sharing;

use engines::coordination_cases;
use matching::assert_matches;
