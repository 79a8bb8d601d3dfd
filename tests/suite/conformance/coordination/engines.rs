//! The engines under test, and macros that run each case on each engine and runtime.

use std::sync::Arc;

use steadfast::runtime::{AnyRuntime, Identity as _, NodeId, Port};
use steadfast::store::etcd::{EtcdOptions, EtcdStore};
use steadfast::store::{LocalOptions, LocalStore, RaftOptions, RaftStore, Store};
use steadfast::supervision::{ChildSpec, Strategy, SupervisorSpec};
use steadfast_sim::etcd::{Member, MemberWire};

use super::fixture::Fixture;
pub(super) use crate::conformance::harness::Bench;
use crate::conformance::harness::{Case, boxed};

/// A store engine under test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Engine {
    Local,
    /// A single-node Raft group with its log on disk. Scenarios cover more nodes and
    /// faults.
    Raft,
    /// A simulated single-member etcd on the same node. The core crate's tests check a real
    /// etcd against the same contract.
    Etcd,
}

impl Engine {
    /// Wraps `case` so that it runs on a fixture with this engine.
    pub(crate) fn case(self, case: Case<Fixture>) -> Case {
        boxed(move |bench| {
            let case = case.clone();
            async move { case(Fixture::open(bench, self).await).await }
        })
    }

    /// Returns a store on the node of `bench`, and the child that runs it.
    pub(super) fn store(self, bench: &Bench) -> (ChildSpec, Store) {
        let runtime = bench.node().runtime();
        match self {
            Self::Local => LocalStore::child_spec(runtime, "store", LocalOptions::default()),
            Self::Raft => {
                let (spec, store) =
                    RaftStore::child_spec(runtime, "store", RaftOptions::new([NodeId(1)]));
                (spec, store.store())
            }
            Self::Etcd => over_etcd(runtime),
        }
    }
}

const MEMBER: Port = Port(2_379);
const RESPONSES: Port = Port(2_378);

/// Returns a simulated etcd member with its backing store, and a client store.
fn over_etcd(runtime: &AnyRuntime) -> (ChildSpec, Store) {
    let (backing_spec, backing_store) =
        LocalStore::child_spec(runtime, "held", LocalOptions::default());
    let member = Member::child_spec(runtime, "member", backing_store, MEMBER);
    let both = SupervisorSpec::new(Strategy::RestForOne)
        .child(backing_spec)
        .child(member);
    let wire = MemberWire::open(runtime, [runtime.node()], MEMBER, RESPONSES);
    let wire = Arc::new(wire.expect("the response port is free"));
    let store = EtcdStore::over(runtime.clone(), wire, EtcdOptions::default());
    (ChildSpec::supervisor("store", both), store)
}

/// Generates tests of the named cases for every engine and runtime.
macro_rules! coordination_cases {
    ($($case:ident),+ $(,)?) => {
        $crate::conformance::harness::cases_on! {
            local, $crate::conformance::coordination::engines::Engine::Local, 10; $($case),+
        }
        $crate::conformance::harness::cases_on! {
            raft, $crate::conformance::coordination::engines::Engine::Raft, 2; $($case),+
        }
        $crate::conformance::harness::cases_on! {
            etcd, $crate::conformance::coordination::engines::Engine::Etcd, 2; $($case),+
        }
    };
}
pub(super) use coordination_cases;
