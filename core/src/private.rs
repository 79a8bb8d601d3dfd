//! The interface for Steadfast's other packages, which require this exact version. It is not
//! public API, and can change in any release.
//!
//! | item | user | purpose |
//! |---|---|---|
//! | `audit` | `steadfast-scenarios` | the evidence that checkers read beside the trace |
//! | `stop_in_time` | `steadfast-sim`, `steadfast-scenarios` | tells a stop that times out from one that loses work |
//! | `replay`, `replayed`, `values_of`, `with_reply` | `steadfast-sim` | runs an actor's handler as a sequential model |
//! | `system` | `steadfast-sim`, `steadfast-scenarios` | runs, inspects and stops systems on simulated nodes |
//! | `machine` | `steadfast-scenarios` | tests the store's state machine directly |
//! | `recover`, `Recovery` | `steadfast-scenarios` | checks that a Raft store would recover from a power failure |
//! | `control` | `steadfast-ctl` | the protocol of the control socket, and cluster secrets in the format that nodes read |
//! | `BackupFile` | `steadfast-ctl` | writes a backup as `System::backup` does |
//! | `few_or_all`, `seeds_or` | the tests of all packages | select the number of seeds |
//!
//! Methods of traits cannot be moved here, so `Engine`, `Wire` and `Message` have hidden methods
//! with defaults.

use std::ops::Range;
use std::time::Duration;

pub use steadfast_base::__private::audit;

use crate::process::Node;

pub use crate::actor::model::{replay, replayed, with_reply};
pub use crate::cluster::encoding::values_of;
#[cfg(all(unix, feature = "control"))]
pub use crate::control;
#[cfg(feature = "raft")]
pub use crate::store::dry_run::{Recovery, recover};
pub use crate::store::machine;
#[cfg(feature = "raft")]
pub use crate::system::backup_file::BackupFile;

pub fn stop_in_time(node: &Node, limit: Duration) -> impl Future<Output = bool> {
    node.stop_in_time(limit)
}

const SEEDS_VARIABLE: &str = "STEADFAST_ALL_SEEDS";

/// Returns `few`, or `all` if `STEADFAST_ALL_SEEDS` is set.
pub fn few_or_all<T>(few: T, all: T) -> T {
    match std::env::var_os(SEEDS_VARIABLE) {
        Some(_) => all,
        None => few,
    }
}

/// Returns the seeds that `STEADFAST_ALL_SEEDS` selects with a number or a range, or `default` if it
/// is unset or `1`. Panics on any other value.
pub fn seeds_or(default: Range<u64>) -> Range<u64> {
    let Some(value) = std::env::var_os(SEEDS_VARIABLE).filter(|value| value != "1") else {
        return default;
    };
    value.to_str().and_then(parse_seeds).unwrap_or_else(|| {
        panic!("{SEEDS_VARIABLE} is {value:?}: set it to 1, a number of seeds, or a range such as 100..200")
    })
}

fn parse_seeds(text: &str) -> Option<Range<u64>> {
    let (start, end) = text.split_once("..").unwrap_or(("0", text));
    let seeds = start.parse().ok()?..end.parse().ok()?;
    // A test without seeds would pass.
    (!seeds.is_empty()).then_some(seeds)
}

/// Each function calls the method of the same name, which documents it.
pub mod system {
    use std::time::Duration;

    use crate::cluster::{Cluster, Rejection};
    use crate::registry::RegistryKey;
    use crate::runtime::BoxFuture;
    use crate::{Label, Node, System, SystemBuilder, SystemError};

    /// For the simulator, whose nodes need no data directory.
    pub fn with_own_disk(builder: SystemBuilder) -> SystemBuilder {
        builder.with_own_disk()
    }

    pub const fn has_actors(builder: &SystemBuilder) -> bool {
        builder.has_actors()
    }

    pub fn run_on(
        builder: SystemBuilder,
        node: &Node,
        termination: BoxFuture<'_, Duration>,
        on_start: &(dyn Fn(&System) + Sync),
    ) -> impl Future<Output = (bool, Result<(), SystemError>)> {
        builder.run_on(node, termination, on_start)
    }

    pub fn stop_within(
        system: &System,
        limit: Duration,
    ) -> impl Future<Output = (bool, Result<(), SystemError>)> {
        system.stop_within(limit)
    }

    #[cfg(feature = "raft")]
    pub fn raft_of(node: &Node) -> Option<crate::store::RaftStore> {
        System::raft_of(node)
    }

    pub fn actor_types(cluster: &Cluster) -> Vec<Label> {
        cluster.actor_types()
    }

    pub fn activate(cluster: &Cluster, actor: &RegistryKey) -> Option<Rejection> {
        cluster.activate(actor)
    }

    #[cfg(all(unix, feature = "control"))]
    pub fn delete_state(
        cluster: &Cluster,
        actor: &RegistryKey,
        limit: Duration,
    ) -> impl Future<Output = Result<(), Box<dyn std::error::Error + Send + Sync>>> {
        cluster.delete_state(actor, limit)
    }
}

#[cfg(test)]
mod tests {
    use super::parse_seeds;

    #[test]
    fn seeds_are_a_number_or_a_range_that_is_not_empty() {
        assert_eq!(parse_seeds("500"), Some(0..500));
        assert_eq!(parse_seeds("7..9"), Some(7..9));
        for invalid in ["", "0", "yes", "7..7", "7..", "7..=9"] {
            assert_eq!(parse_seeds(invalid), None, "{invalid}");
        }
    }
}
