//! The list of the built-in checkers' names.

use super::framework::Names;
#[cfg(feature = "library")]
use super::{cluster, coordination, raft, registry, supervision};
use super::{linearizability, process, run};

/// Returns the names of the built-in checkers and their invariants.
pub fn names() -> impl Iterator<Item = &'static Names> {
    let domains = [
        run::NAMES,
        linearizability::NAMES,
        process::NAMES,
        #[cfg(feature = "library")]
        supervision::NAMES,
        #[cfg(feature = "library")]
        supervision::restart::NAMES,
        #[cfg(feature = "library")]
        supervision::spec::NAMES,
        #[cfg(feature = "library")]
        cluster::NAMES,
        #[cfg(feature = "library")]
        registry::NAMES,
        #[cfg(feature = "library")]
        raft::NAMES,
        #[cfg(feature = "library")]
        coordination::NAMES,
    ];
    domains.into_iter().flatten()
}
