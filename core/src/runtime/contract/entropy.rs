//! Guarantees of [`Entropy`].

use std::collections::BTreeSet;
use std::sync::Arc;

use super::case::contract_cases;
use super::harness::{Harness, NODES};
use super::verdict::{Verdict, ensure};
use crate::runtime::Entropy;

contract_cases! {
    "entropy.varies" "The numbers of a stream differ from each other." varies;
    "entropy.labels" "Streams under different labels are different." labels;
    "entropy.nodes" "Streams of different nodes are different." nodes;
    "entropy.incarnations" "Streams of different incarnations are different." incarnations;
}

/// The number of samples per stream. The chance of a collision is about 1 in 10^15.
const SAMPLES: usize = 64;

fn sample(entropy: &impl Entropy, label: &str) -> Vec<u64> {
    let mut stream = entropy.stream(label);
    (0..SAMPLES).map(|_| stream.next_u64()).collect()
}

/// Fails if any number occurs twice.
fn ensure_distinct(streams: &[Vec<u64>]) -> Verdict {
    let all: Vec<u64> = streams.concat();
    let distinct: BTreeSet<u64> = all.iter().copied().collect();
    let total = all.len();
    let seen = distinct.len();
    ensure!(seen == total, "{total} numbers, but {seen} different ones");
    Ok(())
}

async fn varies<H: Harness>(harness: Arc<H>) -> Verdict {
    let runtime = harness.runtime(NODES[0]).await;
    ensure_distinct(&[sample(&runtime, "contract")])
}

async fn labels<H: Harness>(harness: Arc<H>) -> Verdict {
    let runtime = harness.runtime(NODES[0]).await;
    let streams = ["", "a", "b", "ab", "jitter"].map(|label| sample(&runtime, label));
    ensure_distinct(&streams)
}

async fn nodes<H: Harness>(harness: Arc<H>) -> Verdict {
    let mut streams = Vec::new();
    for node in NODES {
        streams.push(sample(&harness.runtime(node).await, "contract"));
    }
    ensure_distinct(&streams)
}

async fn incarnations<H: Harness>(harness: Arc<H>) -> Verdict {
    let mut streams = vec![sample(&harness.runtime(NODES[0]).await, "contract")];
    for _ in 0..2 {
        let runtime = harness.crash_and_restart(NODES[0]).await;
        streams.push(sample(&runtime, "contract"));
    }
    ensure_distinct(&streams)
}
