//! Runs the engine contract suite on the local store, in virtual and in real time.

use std::sync::Arc;
use std::time::Duration;

use super::fixture::Fixture;
use crate::process::Node;
use crate::runtime::NodeId;
use crate::runtime::tokio::TokioRuntime;
use crate::store::contract::{self, cases};
use crate::testing::{TestRuntime, run};

/// Number of interleavings per case.
const SEEDS: u64 = 10;

#[test]
fn contract_holds_under_any_interleaving() {
    let count = cases::<Fixture<TestRuntime>>().len();
    assert!(count >= 30, "only {count} cases");
    for index in 0..count {
        for seed in 0..SEEDS {
            run(seed, |node| async move {
                let fixture = Arc::new(Fixture::new(node.clone()).await);
                let case = &cases()[index];
                if let Err(broken) = case.run(fixture).await {
                    panic!("seed {seed}: {}: {} But: {broken}", case.id(), case.claim());
                }
                assert!(node.stop(Duration::from_secs(5)).await, "killed");
                node.runtime().assert_all_settled();
            });
        }
    }
}

#[test]
fn contract_holds_in_real_time() {
    let executor = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .unwrap();
    let report = executor.block_on(contract::run_all(async || {
        let runtime = TokioRuntime::builder(NodeId(1)).build().unwrap();
        Fixture::new(Node::new(runtime)).await
    }));
    assert_eq!(report.broken().count(), 0, "\n{report}");
}

#[test]
fn case_ids_are_unique() {
    let mut ids: Vec<_> = cases::<Fixture<TestRuntime>>()
        .iter()
        .map(contract::Case::id)
        .collect();
    let count = ids.len();
    ids.sort_unstable();
    ids.dedup();
    assert_eq!(ids.len(), count);
}
