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
        let started = Registry::start(bench.node(), name, config).await;
        started.unwrap()
    }
}

/// Generates tests of the named cases for every backend and runtime.
macro_rules! registry_cases {
    ($($case:ident),+ $(,)?) => {
        $crate::conformance::registry::backends::registry_cases_on! {
            memory Memory;
            $($case),+
        }
        $crate::conformance::registry::backends::registry_cases_on! {
            partitioned Partitioned;
            $($case),+
        }
        $crate::conformance::registry::backends::registry_cases_on! {
            replicated Replicated;
            $($case),+
        }
        $crate::conformance::registry::backends::registry_cases_on! {
            consistent Consistent;
            $($case),+
        }
    };
}
pub(super) use registry_cases;

/// Makes the tests of the named cases on one backend.
macro_rules! registry_cases_on {
    ($module:ident $backend:ident; $($case:ident),+) => {
        mod $module {
            use $crate::conformance::registry::backends::Backend;
            use $crate::conformance::harness;

            mod tokio {
                use super::*;

                $(
                    #[test]
                    fn $case() {
                        let case = harness::boxed(super::super::$case);
                        harness::on_tokio(&Backend::$backend.case(case));
                    }
                )+
            }

            mod simulation {
                use super::*;

                $(
                    #[test]
                    fn $case() {
                        let case = harness::boxed(super::super::$case);
                        harness::in_simulation(&Backend::$backend.case(case));
                    }
                )+
            }
        }
    };
}
pub(super) use registry_cases_on;
