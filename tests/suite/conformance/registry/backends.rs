//! The backends under test, and macros that run each case on each backend and runtime.

use steadfast::membership::MembershipConfig;
use steadfast::registry::consistent::ConsistentConfig;
use steadfast::registry::replicated::ReplicatedConfig;
use steadfast::registry::{BackendConfig, Keys, Registry, RegistryConfig};
use steadfast::runtime::Port;

use super::fixture::{Fixture, GROUPS, NAMES};
use crate::conformance::harness::{Bench, Case, boxed};

/// A registry backend under test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Backend {
    Memory,
    Partitioned,
    /// On a cluster of one node, with a membership of its own.
    Replicated,
    /// On a local store of its own.
    Consistent,
}

impl Backend {
    /// Wraps `case` so that it runs on a fixture with this backend.
    pub(crate) fn case(self, case: Case<Fixture>) -> Case {
        boxed(move |bench| {
            let case = case.clone();
            async move { case(Fixture::new(bench, self).await).await }
        })
    }

    /// Starts a registry with this backend, with both scopes open and some fields indexed.
    pub(super) async fn start(self, bench: &Bench, owner_only: bool) -> Registry {
        let backend_config = match self {
            Self::Memory => BackendConfig::memory(),
            Self::Partitioned => BackendConfig::partitioned(8),
            Self::Replicated => {
                // Each of the two registries of a node forms its own cluster.
                let (name, port) = if owner_only {
                    ("strict", 8_000)
                } else {
                    ("plain", 7_000)
                };
                let membership = MembershipConfig::lan(name).port(Port(port));
                BackendConfig::replicated(membership, ReplicatedConfig::on(Port(port + 1)))
            }
            Self::Consistent => BackendConfig::consistent(ConsistentConfig::default()),
        };
        let config = RegistryConfig::new()
            .backend(backend_config)
            .index("tier")
            .index("roles")
            .scope(NAMES, Keys::Unique)
            .scope(GROUPS, Keys::Duplicate);
        let (name, config) = if owner_only {
            ("strict", config.owner_only())
        } else {
            ("registry", config)
        };
        Registry::start(bench.node(), name, config).await.unwrap()
    }
}

/// Generates tests of the named cases for every backend and runtime.
macro_rules! registry_cases {
    ($($case:ident),+ $(,)?) => {
        $crate::conformance::harness::cases_on! {
            memory, $crate::conformance::registry::backends::Backend::Memory,
            $crate::conformance::harness::SCHEDULES; $($case),+
        }
        $crate::conformance::harness::cases_on! {
            partitioned, $crate::conformance::registry::backends::Backend::Partitioned,
            $crate::conformance::harness::SCHEDULES; $($case),+
        }
        $crate::conformance::harness::cases_on! {
            replicated, $crate::conformance::registry::backends::Backend::Replicated,
            $crate::conformance::harness::SCHEDULES; $($case),+
        }
        $crate::conformance::harness::cases_on! {
            consistent, $crate::conformance::registry::backends::Backend::Consistent,
            $crate::conformance::harness::SCHEDULES; $($case),+
        }
    };
}
pub(super) use registry_cases;
