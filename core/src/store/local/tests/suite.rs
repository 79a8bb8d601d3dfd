//! Runs the engine contract suite on the local store, in real time.

use super::fixture::Fixture;
use crate::process::Node;
use crate::runtime::NodeId;
use crate::runtime::tokio::TokioRuntime;
use crate::store::contract;

#[test]
fn contract_holds_in_real_time() {
    let executor = crate::runtime::tokio::tests::executor(2);
    let report = executor.block_on(contract::run_all(async || {
        let runtime = TokioRuntime::builder(NodeId(1)).build().unwrap();
        Fixture::new(Node::new(runtime)).await
    }));
    assert_eq!(report.broken().count(), 0, "\n{report}");
}
