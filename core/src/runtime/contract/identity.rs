//! Guarantees of [`Identity`].

use std::sync::Arc;

use super::case::contract_cases;
use super::harness::{Harness, NODES};
use super::verdict::{Verdict, ensure, ensure_eq};
use crate::runtime::Identity;

contract_cases! {
    "identity.node" "A runtime returns the id of its node." node;
    "identity.constant" "Node and incarnation are the same on all clones of a value, also after \
        the next incarnation began." constant;
    "identity.grows" "The incarnation of a node grows with each start." grows;
}

async fn node<H: Harness>(harness: Arc<H>) -> Verdict {
    for node in NODES {
        let runtime = harness.runtime(node).await;
        ensure_eq!(runtime.node(), node, "the runtime of {node} returned");
    }
    Ok(())
}

async fn constant<H: Harness>(harness: Arc<H>) -> Verdict {
    let runtime = harness.runtime(NODES[0]).await;
    let clone = runtime.clone();
    let before = runtime.incarnation();
    harness.crash_and_restart(NODES[0]).await;
    for value in [&runtime, &clone] {
        ensure_eq!(
            value.node(),
            NODES[0],
            "after the crash the runtime returned"
        );
        ensure_eq!(
            value.incarnation(),
            before,
            "after the crash the runtime returned"
        );
    }
    Ok(())
}

async fn grows<H: Harness>(harness: Arc<H>) -> Verdict {
    let mut last = harness.runtime(NODES[0]).await.incarnation();
    for _ in 0..3 {
        let next = harness.crash_and_restart(NODES[0]).await.incarnation();
        ensure!(next > last, "incarnation {next} follows {last}");
        let again = harness.runtime(NODES[0]).await.incarnation();
        ensure_eq!(again, next, "the present incarnation");
        last = next;
    }
    Ok(())
}
